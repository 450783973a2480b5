//! Change windows in the configuration. [`crate::decide::timing::window`] parses them; this adds the hint.

pub use crate::decide::timing::window::Window;

use crate::config::value::ValueError;

/// Parses `DAYS HH:MM-HH:MM`, see [`Window::parse`].
///
/// # Errors
/// Any other text, and a window of no length.
pub fn parse(text: &str) -> Result<Window, ValueError> {
    Window::parse(text).map_err(|why| {
        let hint = "write days and times, like \"Mon-Fri 19:00-07:00\" or \"daily 02:00-04:00\"";
        ValueError::new(format!("{text:?} is not a window: {why}"), hint)
    })
}
