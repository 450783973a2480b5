//! Secrets that renew does not know, found in the output of a program by the name before them, as in
//! `password: hunter2`. A sentence about a secret, such as "password authentication failed", stays readable.

use std::ops::Range;

use super::setting::{is_setting, is_worded, names_secret};

/// Names that mark a secret only in output.
const HEADERS: &[&str] = &["authorization", "cookie", "bearer"];
/// Endings of a name whose value a person has chosen, and which may thus be any words.
const PASSWORDS: &[&str] =
    &["password", "passwd", "passphrase", "pass", "pwd", "pw", "pin", "secret", "seed"];
/// Endings of a name that is the type of an error.
const ERRORS: &[&str] = &["error", "exception", "warning"];
/// Words with which a program complains of a secret instead of showing it.
const COMPLAINTS: &str = "bad cannot empty error expired failed incorrect invalid is mismatch missing must \
                          no not parameter permission required too unbound undefined unset wrong";
/// Words that may stand between a name and its value in a sentence.
const VERBS: &[&str] = &["is", "was", "set", "changed", "reset", "to", "now", "-", "->", "|"];
/// Words that a sentence has, and a phrase that somebody has chosen rarely does.
const FILLERS: &[&str] = &["a", "an", "the", "has", "is", "was", "for", "from", "in", "of", "to"];
/// The most words between a name and its colon, as in "password for user admin: …".
const WORDS_BETWEEN_MAX: usize = 8;
/// So many ordinary words make a sentence.
const SENTENCE_WORDS_MIN: usize = 3;
/// A longer value is no sentence. This bounds the work for a line that is full of names.
const SENTENCE_BYTES_MAX: usize = 200;
/// The shortest word that counts as generated.
const GENERATED_CHARS_MIN: usize = 6;
/// The clients of MySQL and MariaDB that take a password as `-pPASSWORD`.
const MYSQL_CLIENTS: &str = "mysql mysqladmin mysqlbinlog mysqlcheck mysqldump mysqlimport mysqlpump \
    mysqlsh mysqlshow mysql_upgrade mariabackup mariadb mariadb-admin mariadb-backup mariadb-binlog \
    mariadb-check mariadb-dump mariadb-import mariadb-show mariadb-upgrade";
/// The clients of Redis and its forks, which take one as `-a PASSWORD`.
const REDIS_CLIENTS: &str = "redis-cli redis-benchmark valkey-cli valkey-benchmark keydb-cli";

/// Returns the byte ranges of all that follows the name of a secret, of private keys, and of passwords in logins.
pub(super) fn places(text: &str) -> Vec<Range<usize>> {
    let mut places = private_keys(text);
    places.extend(logins(text));
    places.extend(client_passwords(text));
    let mut at = 0;
    while let Some(start) = text[at..].find(is_of_name).map(|found| at + found) {
        at = text[start..].find(|c| !is_of_name(c)).map_or(text.len(), |end| start + end);
        let name = Name { before: &text[..start], word: &text[start..at], after: &text[at..] };
        if let Some(value) = name.is_secret().then(|| name.value()).flatten() {
            let range = range_of(value, text);
            at = range.end;
            places.push(range);
        }
    }
    places
}

/// A word of a text, with all that surrounds it.
struct Name<'t> {
    before: &'t str,
    word: &'t str,
    after: &'t str,
}

impl<'t> Name<'t> {
    fn is_secret(&self) -> bool {
        (names_secret(self.word) || self.ends_with(HEADERS)) && !self.ends_with(ERRORS)
    }

    fn is_password(&self) -> bool {
        self.ends_with(PASSWORDS)
    }

    fn ends_with(&self, endings: &[&str]) -> bool {
        let word = self.word.to_ascii_lowercase();
        endings.iter().any(|ending| word.ends_with(ending))
    }

    /// The secret that follows, unless that is a setting such as `true`.
    fn value(&self) -> Option<&'t str> {
        let value = self.assigned().unwrap_or_else(|| self.in_sentence())?.trim_end();
        let bare = value.trim_end_matches([')', '.', ',']);
        // A header is no secret by the rule for variables.
        let name = if self.ends_with(HEADERS) { "SECRET" } else { self.word };
        (!is_setting(name, bare)).then_some(value)
    }

    /// The value of an assignment, a field or an option; `None` if the name begins none of these.
    fn assigned(&self) -> Option<Option<&'t str>> {
        let closed = self.after.trim_start_matches(['\\', '"', '\'', '`', '*', ']']);
        let (is_quoted, rest) = (closed.len() < self.after.len(), without_blanks(closed));
        if let Some(element) = self.after.strip_prefix('>').filter(|_| self.before.ends_with('<')) {
            return Some(Some(up_to(element, |c| c == '<')));
        }
        let signs = ["=>", ":=", "=", ":"];
        let Some(value) = signs.iter().find_map(|sign| rest.strip_prefix(sign)) else {
            let argument =
                without_blanks(rest.strip_prefix(',').filter(|_| is_quoted).unwrap_or(rest));
            let is_option = self.word.starts_with('-') && argument.len() < self.after.len();
            return is_option.then(|| word_at(argument).filter(|it| !it.starts_with('-')));
        };
        let (is_colon, is_spaced) = (rest.starts_with(':'), value.starts_with(char::is_whitespace));
        let value = without_blanks(value);
        if let Some(enclosed) = enclosed(value) {
            return Some(Some(enclosed));
        }
        // A path with its error, a module of a program, or a host with its port.
        let is_number =
            up_to(value, |c| !c.is_alphanumeric()).parse::<u16>().is_ok() && !self.is_password();
        let is_place = self.before.ends_with('/')
            || !is_spaced && (value.starts_with([':', '/']) || is_number && !is_quoted);
        let is_unset = is_spaced && (begins_field(value) || value.starts_with(char::is_whitespace));
        if is_colon && is_place || !is_colon && is_unset {
            return Some(None);
        }
        if let Some(below) = below(value) {
            return Some(Some(below));
        }
        // The value of a variable may have blanks in it.
        let is_variable = !self.word.contains(char::is_lowercase);
        let value = match (is_quoted && is_colon, is_spaced || is_variable || self.begins_line()) {
            (true, _) => up_to(value, |c| ",}\n".contains(c)),
            (false, true) => up_to_field(value, |c| c == '\n'),
            (false, false) => up_to_field(value, char::is_whitespace),
        };
        Some((!is_colon || !is_spaced || !self.is_told_of(value)).then_some(value))
    }

    fn begins_line(&self) -> bool {
        let before = self.before.trim_end_matches([' ', '\t', '+', '-']);
        let before = before.strip_suffix("export").unwrap_or(before);
        before.is_empty() || before.ends_with('\n')
    }

    /// Returns true if the text after a colon is about the secret, as in "token: signature has expired".
    fn is_told_of(&self, value: &str) -> bool {
        if value.len() > SENTENCE_BYTES_MAX || !is_worded(value) {
            return false;
        }
        let words = Vec::from_iter(value.split_whitespace());
        let is_sentence = words.len() >= SENTENCE_WORDS_MIN
            && words.iter().any(|word| FILLERS.contains(word) || is_complaint(word));
        words.first().is_some_and(|first| is_complaint(first))
            || value.starts_with("open /")
            || is_sentence && !self.is_password()
    }

    /// The value in a sentence, as in "the password is sesame" and "password for admin: sesame".
    fn in_sentence(&self) -> Option<&'t str> {
        let mut rest = self.after.strip_prefix([' ', '\t'])?;
        let (mut has_verb, mut only_verbs) = (false, true);
        for _ in 0..WORDS_BETWEEN_MAX {
            rest = without_blanks(rest);
            let word = up_to(rest, char::is_whitespace);
            let after = &rest[word.len()..];
            let is_verb = VERBS.contains(&word);
            if word.is_empty() || word.len() > SENTENCE_BYTES_MAX && !only_verbs {
                return None;
            }
            if !is_verb && is_complaint(word) {
                return None;
            }
            if word.ends_with(':') {
                let value = without_blanks(after);
                let value = enclosed(value).or_else(|| below(value)).or_else(|| word_at(value))?;
                let is_shown = self.is_password() && !is_complaint(value) || is_generated(value);
                return is_shown.then_some(value);
            }
            if (only_verbs || has_verb) && !is_verb {
                let is_last =
                    without_blanks(after).chars().next().is_none_or(|c| "\r\n|".contains(c));
                // Compose names its `secrets:` in quotes.
                let is_quoted = enclosed(rest).is_some() && !self.ends_with(&["secret"]);
                // A participle tells what has happened, as in "password accepted".
                let is_given = is_last && (has_verb || self.begins_line()) && !word.ends_with("ed");
                let is_chosen = self.is_password() && (is_quoted || is_given);
                if is_chosen || is_generated(word) && !word.contains('=') {
                    return word_at(rest);
                }
            }
            (has_verb, only_verbs, rest) = (is_verb, only_verbs && is_verb, after);
        }
        None
    }
}

fn is_of_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || "_-.".contains(c)
}

fn is_complaint(word: &str) -> bool {
    let word = word.trim_end_matches(['.', ',', ':', '!']);
    COMPLAINTS.split(' ').any(|complaint| word.eq_ignore_ascii_case(complaint))
}

/// Returns true for a word that no language has.
fn is_generated(word: &str) -> bool {
    let word = word.trim_matches(|c: char| !c.is_alphanumeric());
    word.len() >= GENERATED_CHARS_MIN
        && word.contains(|c: char| c.is_ascii_digit())
        && !is_setting("", word)
}

fn without_blanks(text: &str) -> &str {
    text.trim_start_matches([' ', '\t'])
}

fn up_to(text: &str, is_end: impl Fn(char) -> bool) -> &str {
    &text[..text.find(is_end).unwrap_or(text.len())]
}

/// The first word of a text, or all that its first quotes enclose.
fn word_at(text: &str) -> Option<&str> {
    enclosed(text).or(Some(up_to(text, char::is_whitespace))).filter(|it| !it.is_empty())
}

/// The beginning of a text, up to its end or the next field, such as `;Host=` and `, user: `.
fn up_to_field(text: &str, is_end: impl Fn(char) -> bool) -> &str {
    for (at, c) in text.char_indices() {
        let rest = &text[at + c.len_utf8()..];
        if is_end(c) || " \t,;&".contains(c) && at > 0 && begins_field(rest) {
            return &text[..at];
        }
    }
    text
}

fn begins_field(text: &str) -> bool {
    let text = text.strip_prefix(' ').unwrap_or(text);
    let name = up_to(text, |c| !c.is_ascii_alphabetic() && c != '_');
    let rest = &text[name.len()..];
    // Base64 ends in `=`.
    let has_value = |value: &str| value.starts_with(|c: char| c != '=' && !c.is_whitespace());
    name.len() > 1 && (rest.starts_with(": ") || rest.strip_prefix('=').is_some_and(has_value))
}

/// The content of the quotes or brackets with which a text begins. Without their end it is the rest of the line.
fn enclosed(text: &str) -> Option<&str> {
    // Python marks bytes so.
    let text = text.strip_prefix('b').filter(|it| it.starts_with(['"', '\''])).unwrap_or(text);
    let bare = text.trim_start_matches('\\');
    let (n_escapes, open) = (text.len() - bare.len(), bare.chars().next()?);
    let close = match open {
        '"' | '\'' | '`' => open,
        '[' => ']',
        '{' => '}',
        _ => return None,
    };
    let (content, mut n_backslashes, mut depth) = (&bare[1..], 0, 0_usize);
    for (at, c) in content.char_indices() {
        // JSON in a JSON string has `\"` for a quote, and `\\\"` for one within its own strings.
        let closes = c == close && n_backslashes % (2 * n_escapes + 2) == n_escapes;
        // A password may have a quote or a bracket in it.
        let is_inner = |next: char| !next.is_whitespace() && !r#",;.)]}>"\"#.contains(next);
        let goes_on = content[at + c.len_utf8()..].starts_with(is_inner);
        if c == '\n' {
            return Some(&content[..at]);
        }
        if closes && depth == 0 && !goes_on {
            return Some(&content[..at - n_escapes]);
        }
        if open != close {
            depth = (depth + usize::from(c == open)).saturating_sub(usize::from(closes));
        }
        n_backslashes = if c == '\\' { n_backslashes + 1 } else { 0 };
    }
    Some(content)
}

/// The value on the lines below a name that ends its own line: a block of YAML, or a word on its own.
fn below(text: &str) -> Option<&str> {
    let rest = without_blanks(text.trim_start_matches(['|', '>', '-']));
    let lines = rest.strip_prefix("\r\n").or_else(|| rest.strip_prefix('\n'))?;
    if rest.len() < text.len() {
        let indent = up_to(lines, |c| c != ' ');
        let block = lines.split_inclusive('\n').take_while(|line| line.starts_with(indent));
        return (!indent.is_empty()).then(|| lines[..block.map(str::len).sum()].trim());
    }
    let line = up_to(lines.trim_start(), |c| c == '\n').trim_end();
    let is_word = !line.contains(' ') && !line.ends_with(':') && !begins_field(line);
    Some(if is_word { line } else { &line[..0] })
}

/// The bodies of keys in PEM, also of one whose beginning or end is cut off.
fn private_keys(text: &str) -> Vec<Range<usize>> {
    const MARK: &str = "PRIVATE KEY-----";
    let (mut keys, mut start) = (Vec::new(), None);
    for (index, (at, _)) in text.match_indices(MARK).enumerate() {
        let kind = text[..at].trim_end_matches(|c: char| c.is_ascii_uppercase() || c == ' ');
        match (text[kind.len()..].starts_with("BEGIN"), start.take()) {
            (true, open) => start = open.or(Some(at + MARK.len())),
            (false, open) => {
                let end = kind.trim_end_matches('-').len();
                let open = open.or((index == 0).then_some(0));
                keys.extend(open.filter(|start| *start < end).map(|start| start..end));
            }
        }
    }
    keys.extend(start.filter(|start| *start < text.len()).map(|start| start..text.len()));
    keys
}

/// The logins that are no proper URL: one with `/` or `#` in it, and Go's `user:password@tcp(…)`.
fn logins(text: &str) -> Vec<Range<usize>> {
    let mut places = Vec::new();
    for word in text.split(|c: char| c.is_whitespace() || c == '"') {
        let Some((login, host)) = word.rsplit_once('@') else { continue };
        let is_go = host.starts_with("tcp(") || host.starts_with("unix(");
        let login = login.split_once("://").map(|(_, it)| it).or(is_go.then_some(login));
        let Some(login) = login else { continue };
        let Some((user, password)) = login.split_once(':') else { continue };
        let is_port = password.split_once('/').is_some_and(|(it, _)| it.parse::<u16>().is_ok());
        if !user.contains('/') && !is_port && !password.is_empty() {
            places.push(range_of(login, text));
        }
    }
    places
}

/// The passwords in `mysql -psesame` and `redis-cli -a sesame`, also in a list of arguments as JSON has it.
fn client_passwords(text: &str) -> Vec<Range<usize>> {
    let (mut places, mut read_to) = (Vec::new(), 0);
    for program in text.split(|c| !is_of_name(c)).filter(|word| !word.is_empty()) {
        let is_in = |clients: &str| clients.split(' ').any(|client| client == program);
        let start = range_of(program, text).end;
        if !program.starts_with(['m', 'r', 'v', 'k']) || start <= read_to {
            continue;
        }
        if is_in(MYSQL_CLIENTS) || is_in(REDIS_CLIENTS) {
            let arguments = arguments(&text[start..]);
            read_to = start + arguments.len();
            // The word may only name a container, as in `docker exec mariadb redis-cli -a sesame`.
            let command = &text[start - program.len()..read_to];
            places.extend(passwords_of(command).into_iter().map(|it| range_of(it, text)));
        }
    }
    places
}

/// The text after the name of a program, up to the end of its command.
fn arguments(text: &str) -> &str {
    let mut n_quotes = 0_usize;
    for (at, c) in text.char_indices() {
        // A quote right after the name closes it, as in `["mysql", …]`.
        n_quotes += usize::from("\"'".contains(c) && !matches!(&text[..at], "" | "\\"));
        let is_operator = ["&& ", "|| ", "| ", "; "].iter().any(|it| text[at..].starts_with(it));
        if c == '\n' && !text[..at].ends_with('\\') || is_operator && n_quotes.is_multiple_of(2) {
            return &text[..at];
        }
    }
    text
}

/// The passwords in one command.
fn passwords_of(command: &str) -> Vec<&str> {
    let has_any = |clients: &str| {
        command.split(|c| !is_of_name(c)).any(|word| clients.split(' ').any(|it| it == word))
    };
    let (is_mysql, is_redis) = (has_any(MYSQL_CLIENTS), has_any(REDIS_CLIENTS));
    let (mut passwords, mut read_to) = (Vec::new(), 0);
    for (at, _) in command.match_indices('-') {
        let (before, option) = command.split_at(at);
        let quote = before.chars().next_back().filter(|c| "\"'".contains(*c));
        if at < read_to || quote.is_none() && !before.ends_with(char::is_whitespace) {
            continue;
        }
        let password = if let Some(rest) = option.strip_prefix("-p").filter(|_| is_mysql) {
            match quote {
                Some(quote) => Some(up_to(rest, |c| c == quote)),
                None => word_at(rest),
            }
        } else if let Some(rest) = option.strip_prefix("-a").filter(|_| is_redis) {
            let rest = rest.trim_start_matches(['\\', '"', '\'']);
            rest.strip_prefix([',', ' ', '\t']).map(without_blanks).and_then(word_at)
        } else {
            None
        };
        if let Some(password) = password.filter(|it| !it.is_empty()) {
            read_to = range_of(password, command).end;
            passwords.push(password);
        }
    }
    passwords
}

/// The place of a `part` in the `text` from which it was cut.
pub(super) fn range_of(part: &str, text: &str) -> Range<usize> {
    let start = part.as_ptr().addr() - text.as_ptr().addr();
    start..start + part.len()
}
