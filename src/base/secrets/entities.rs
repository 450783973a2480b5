//! Decodes the character references of HTML, such as `&amp;` and `&#x27;`.

/// The longest reference that is decoded, with its `&` and `;`.
const BYTES_MAX: usize = 12;
const MARKUP: &[(&str, char)] =
    &[("amp", '&'), ("lt", '<'), ("gt", '>'), ("quot", '"'), ("apos", '\''), ("euro", '€')];
/// The names of U+00A0 to U+00FF (HTML 4.01, section 24.2), which PHP's `htmlentities` writes.
const LATIN_1: &str = "nbsp iexcl cent pound curren yen brvbar sect uml copy ordf laquo not shy reg macr \
    deg plusmn sup2 sup3 acute micro para middot cedil sup1 ordm raquo frac14 frac12 frac34 iquest \
    Agrave Aacute Acirc Atilde Auml Aring AElig Ccedil Egrave Eacute Ecirc Euml Igrave Iacute Icirc Iuml \
    ETH Ntilde Ograve Oacute Ocirc Otilde Ouml times Oslash Ugrave Uacute Ucirc Uuml Yacute THORN szlig \
    agrave aacute acirc atilde auml aring aelig ccedil egrave eacute ecirc euml igrave iacute icirc iuml \
    eth ntilde ograve oacute ocirc otilde ouml divide oslash ugrave uacute ucirc uuml yacute thorn yuml";

/// Decodes the reference with which a text begins, and returns its character and its length.
pub(super) fn decode(text: &[u8]) -> Option<(char, usize)> {
    let end = text.iter().take(BYTES_MAX).position(|byte| *byte == b';')?;
    let name = std::str::from_utf8(text.get(1..end)?).ok()?;
    let character = match name.strip_prefix('#') {
        Some(number) => numbered(number),
        None => named(name),
    };
    Some((character?, end + 1))
}

fn numbered(number: &str) -> Option<char> {
    let (digits, radix) = number.strip_prefix(['x', 'X']).map_or((number, 10), |hex| (hex, 16));
    char::from_u32(u32::from_str_radix(digits, radix).ok()?)
}

fn named(name: &str) -> Option<char> {
    let latin_1 = LATIN_1.split(' ').zip('\u{a0}'..='\u{ff}');
    let mut all = MARKUP.iter().copied().chain(latin_1);
    all.find(|(known, _)| *known == name).map(|(_, character)| character)
}
