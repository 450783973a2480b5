//! The text of `renew --help`. The help of each command is in that command's file.

use super::command::Command;

/// Lists the commands and the global options.
pub fn overview(commands: &[Command]) -> String {
    let mut text = format!(
        "renew {}: keeps the docker compose stacks of this host in step with git\n\n\
         Usage: renew [--config PATH] COMMAND [OPTIONS]\n\nCommands:\n",
        env!("CARGO_PKG_VERSION")
    );
    for Command { name, summary, .. } in commands {
        text.push_str(&format!("  {name:<10} {summary}\n"));
    }
    text.push_str(OVERVIEW_END);
    text
}

const OVERVIEW_END: &str = "  help       help on renew or one of these

Options:
  -c, --config PATH  the configuration; else renew.json here or in a folder
                     above, else /etc/renew/renew.json
  -h, --help         this text; `renew COMMAND --help` shows more
  -V, --version      the version

Environment: RUST_LOG filters logs (error, warn, info, debug);
DOCKER_HOST and DOCKER_CONFIG say where docker is, if renew.json does not.

Begin with `renew validate`, look at `renew plan`, then `renew sync`.
";
