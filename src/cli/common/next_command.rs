//! Whoever types one of the five commands hears which of the others the service needs: from the sync that ends
//! `retry` and `follow`, and otherwise from here.

use super::command::{Args, JSON};
use super::load;
use crate::cli::printing::output;
use crate::cli::printing::screen::Screen;
use crate::status::HostScan;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::ConfigFile;
use renew_core::decide::next_command::NextCommand;

/// Follows up on the `typed` command, which has this exit `code`. Returns the exit code.
pub fn name_others(file: Option<&ConfigFile>, args: &Args, typed: NextCommand, code: u8) -> u8 {
    if code != 0 || args.has(JSON) {
        return code;
    }
    let Ok(usable) = load::load(file) else { return code };
    let host = HostScan::read(&usable.config, SystemClock::default().now(), None).overview();
    let mut lines = Vec::new();
    for name in &args.operands {
        let others = host.conditions.about(name).filter_map(|it| it.next_command);
        for command in others.filter(|command| *command != typed) {
            lines.push(format!("  -> {name} {}: {}", command.standstill(), command.advice(name)));
        }
    }
    output::print_text(&Screen::unwrapped_in_pipes().say(&lines), Vec::new())
}
