//! The kinds of text a configuration holds, one file each: text in, validated value or a problem
//! out. Nothing here knows the file, the machine or another field.

pub mod choice;
pub mod duration;
pub mod folder_pattern;
pub mod git;
pub mod glob;
pub mod lease;
pub mod name;
pub(crate) mod number;
pub mod path;
pub mod privilege;
pub mod size;
pub mod url;
pub mod warning;
pub mod window;

/// The error in a configuration value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ValueError {
    /// Description of the fault.
    pub message: String,
    /// Advice on fixing it.
    pub hint: Option<String>,
    /// Byte offset of the fault in the value; `None` for the value as a whole.
    pub within: Option<usize>,
}

impl ValueError {
    /// An error with a hint.
    pub fn new(message: impl Into<String>, hint: impl Into<String>) -> ValueError {
        ValueError { message: message.into(), hint: Some(hint.into()), within: None }
    }
}

impl From<&str> for ValueError {
    fn from(message: &str) -> ValueError {
        ValueError { message: message.to_owned(), hint: None, within: None }
    }
}

impl From<String> for ValueError {
    fn from(message: String) -> ValueError {
        ValueError { message, hint: None, within: None }
    }
}

/// Applies the checks that every text of a configuration must pass.
///
/// # Errors
/// Empty text, or a control character in it.
pub fn plain(text: &str) -> Result<&str, ValueError> {
    if text.is_empty() {
        Err(ValueError::new("is empty", "leave the key out if it is not needed"))
    } else if text.chars().any(char::is_control) {
        Err("holds a control character".into())
    } else {
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use super::plain;

    #[test]
    fn plain_text_is_neither_empty_nor_binary() {
        assert_eq!(plain("ok"), Ok("ok"));
        assert!(plain("").is_err());
        assert!(plain("a\u{7}b").is_err());
        assert!(plain("a\nb").is_err());
    }
}
