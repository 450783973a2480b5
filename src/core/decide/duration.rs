//! Parses durations as Go writes them (`1h30m`, `1.5s`, `300ms`) and as people do (`5min`, `30 s`,
//! `2 days`). An error has a position and a kind; the caller words the message.

/// The spellings of each unit, with its nanoseconds. Two signs for micro are in use.
const UNITS_NS: &[(&str, u128)] = &[
    ("ns", 1),
    ("us \u{b5}s \u{3bc}s", 1_000),
    ("ms msec msecs millisecond milliseconds", 1_000_000),
    ("s sec secs second seconds", 1_000_000_000),
    ("m min mins minute minutes", 60_000_000_000),
    ("h hr hrs hour hours", 3_600_000_000_000),
    ("d day days", 86_400_000_000_000),
    ("w wk week weeks", 604_800_000_000_000),
];

/// A syntax error in a duration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BadDuration {
    /// Byte offset into the text.
    pub offset: usize,
    /// The kind of error.
    pub fault: DurationFault,
}

/// The kinds of [`BadDuration`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DurationFault {
    /// The text is empty.
    Empty,
    /// This part has no number that can be read.
    NotANumber(String),
    /// This number has no unit.
    NoUnit(String),
    /// This is no unit of time.
    UnknownUnit(String),
}

impl DurationFault {
    /// Says what to write instead.
    pub fn hint(&self) -> String {
        match self {
            DurationFault::NoUnit(number) => {
                format!(
                    "the unit is missing: write `{number}s` for seconds or `{number}m` for minutes"
                )
            }
            DurationFault::UnknownUnit(unit) if unit == "M" => {
                "`M` could be minutes or months: write `m` for minutes, or count days with `d`"
                    .to_owned()
            }
            _ => "write a number and a unit, like `90s` or `1h30m`; units are ms, s, m, h, d and w"
                .to_owned(),
        }
    }
}

/// Parses a sequence of numbers with units into their saturating sum in nanoseconds.
///
/// # Errors
/// The first place where the text is not a duration.
pub fn parse_ns(text: &str) -> Result<u128, BadDuration> {
    let bad = |offset: usize, fault: DurationFault| BadDuration { offset, fault };
    let mut rest = text.trim_start();
    if rest.is_empty() {
        return Err(bad(0, DurationFault::Empty));
    }
    let mut sum_ns: u128 = 0;
    while !rest.is_empty() {
        let here = text.len() - rest.len();
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        let (number, tail) = rest.split_at(digits);
        let letters = tail.find(|c: char| c.is_ascii_digit() || c == '.').unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(letters);
        let at_unit = here + number.len();
        let unit = unit.trim();
        let unit_ns = match nanoseconds_of(unit) {
            Some(unit_ns) => unit_ns,
            None if unit.is_empty() => {
                return Err(bad(at_unit, DurationFault::NoUnit(number.to_owned())));
            }
            None => return Err(bad(at_unit, DurationFault::UnknownUnit(unit.to_owned()))),
        };
        let part_ns = scaled(number, unit_ns)
            .ok_or_else(|| bad(here, DurationFault::NotANumber(format!("{number}{unit}"))))?;
        sum_ns = sum_ns.saturating_add(part_ns);
        rest = tail;
    }
    Ok(sum_ns)
}

/// The length of a unit, in any letter case. `M` is none, since it also stands for months.
fn nanoseconds_of(unit: &str) -> Option<u128> {
    let is_this_unit = |name: &str| name.eq_ignore_ascii_case(unit) && unit != "M";
    UNITS_NS
        .iter()
        .find(|(names, _)| names.split(' ').any(is_this_unit))
        .map(|(_, unit_ns)| *unit_ns)
}

/// `number` (digits with at most one point) times `unit`, rounded down; overflow saturates.
pub fn scaled(number: &str, unit: u128) -> Option<u128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && fraction.is_empty() || fraction.contains('.') {
        return None;
    }
    let whole = digits(whole)?;
    // More digits than this are below a nanosecond, or a byte, of any unit.
    let fraction = &fraction[..fraction.len().min(15)];
    let scale = 10_u128.pow(u32::try_from(fraction.len()).ok()?);
    Some(whole.saturating_mul(unit).saturating_add(digits(fraction)? * unit / scale))
}

fn digits(text: &str) -> Option<u128> {
    text.bytes().try_fold(0_u128, |sum, byte| match byte {
        b'0'..=b'9' => Some(sum.saturating_mul(10).saturating_add(u128::from(byte - b'0'))),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::{BadDuration, DurationFault, parse_ns};

    #[test]
    fn sums_of_numbers_with_units() {
        let cases: &[(&str, u128)] = &[
            ("0s", 0),
            ("1h30m", 5_400_000_000_000),
            (".5s", 500_000_000),
            ("1.s", 1_000_000_000),
            ("1500\u{b5}s", 1_500_000),
            ("0.0000000001s", 0),
        ];
        for (text, expected) in cases {
            assert_eq!(parse_ns(text), Ok(*expected), "{text}");
        }
        assert_eq!(parse_ns(&format!("{}h", "9".repeat(60))), Ok(u128::MAX));
    }

    #[test]
    fn errors_give_their_position() {
        let cases = [
            ("", 0, DurationFault::Empty),
            ("1h30", 4, DurationFault::NoUnit("30".into())),
            ("5x", 1, DurationFault::UnknownUnit("x".into())),
            ("1M", 1, DurationFault::UnknownUnit("M".into())),
            (" 1 30m", 2, DurationFault::NoUnit("1".into())),
            ("1s1..2s", 2, DurationFault::NotANumber("1..2s".into())),
            ("m", 0, DurationFault::NotANumber("m".into())),
            ("\u{663}s", 0, DurationFault::UnknownUnit("\u{663}s".into())),
        ];
        for (text, offset, fault) in cases {
            assert_eq!(parse_ns(text), Err(BadDuration { offset, fault }), "{text:?}");
        }
    }
}
