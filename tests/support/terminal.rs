//! Runs renew on a pseudo-terminal, as a person would.

use std::process::Command;

use super::{Output, Sandbox, run};

impl Sandbox {
    /// Runs renew on a terminal of so many columns and rows. `words` is the rest of a shell line.
    /// Both of its streams end up in `stdout`, and at once in the file that the variable `SCREEN` names.
    pub fn on_terminal(&self, size: (u16, u16), words: &str, env: &[(&str, &str)]) -> Output {
        let ((columns, rows), renew) = (size, self.renew_command(&[], env));
        let program = renew.get_program().display();
        let line = format!(
            "stty cols {columns} rows {rows} -onlcr; '{program}' --config renew.json {words}"
        );
        let log =
            env.iter().find(|(name, _)| *name == "SCREEN").map_or("/dev/null", |(_, file)| file);
        let mut script = Command::new("script");
        script.args(["-qefc", &line, log]).current_dir(self.root()).env_clear();
        script.envs(renew.get_envs().filter_map(|(name, value)| Some((name, value?))));
        run(script)
    }
}
