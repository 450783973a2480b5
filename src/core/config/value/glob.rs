//! Host name patterns: `*` stands for any characters, `?` for one. Letter case does not matter, as
//! in host names.

use crate::config::value::ValueError;
use renew_base::text::glob::wildcard;

/// A checked pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostGlob(String);

impl HostGlob {
    /// Checks a pattern.
    ///
    /// # Errors
    /// Any character that is neither one of host names nor `*` nor `?`.
    pub fn parse(text: &str) -> Result<HostGlob, ValueError> {
        let is_valid = text.bytes().all(|b| b.is_ascii_alphanumeric() || b".-_*?".contains(&b));
        if text.is_empty() || !is_valid {
            let hint = "letters, digits, \".\", \"-\", \"_\", and \"*\" or \"?\" as wildcards";
            return Err(ValueError::new(format!("{text:?} is not a host name pattern"), hint));
        }
        Ok(HostGlob(text.to_ascii_lowercase()))
    }

    /// Returns true if the pattern has no wildcard.
    pub fn is_literal(&self) -> bool {
        !self.0.contains(['*', '?'])
    }

    /// The pattern, lower case.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns true if the pattern matches `host`.
    pub fn matches(&self, host: &str) -> bool {
        wildcard(&self.0, &host.to_ascii_lowercase())
    }
}

#[cfg(test)]
mod tests {
    use super::HostGlob;

    #[test]
    fn patterns() {
        for (pattern, host, expected) in [
            ("web1", "web1", true),
            ("web1", "WEB1", true),
            ("Web1", "web1", true),
            ("web1", "web10", false),
            ("web?", "web1", true),
            ("web?", "web", false),
            ("web*", "web", true),
            ("*.example.org", "a.b.example.org", true),
            ("*.example.org", "example.org", false),
            ("*a*b", "xaxxbab", true),
            ("*a*b", "xaxxba", false),
            ("*", "", true),
        ] {
            assert_eq!(
                HostGlob::parse(pattern).unwrap().matches(host),
                expected,
                "{pattern} {host}"
            );
        }
        for pattern in ["", "a b", "!web1", "[ab]", "a/b"] {
            assert!(HostGlob::parse(pattern).is_err(), "{pattern:?}");
        }
    }
}
