//! The steps in which a host runs something that git never has, and then returns to git.

use std::fs;

use serde_json::json;

use super::repository::Settings;
use super::world::{Start, Wait, World};
use crate::crossings::generator::Checked;

/// No commit reaches this token.
const TOKEN: u32 = 1000;

impl World {
    /// Returns true if a stack runs its target, and nothing waits.
    pub fn is_at_rest(&self, index: usize) -> bool {
        let is_clean = self.sandbox.git(&self.sandbox.host, &["status", "--porcelain"]).is_empty();
        let known = &self.known[index];
        let may_change =
            known.waits.is_empty() && known.relapsed.is_none() && !self.is_held_back(index);
        is_clean && may_change && self.has_target(index) && self.answers().is_some()
    }

    pub fn leave_unpushed(&mut self, index: usize) -> Checked {
        let name = self.git.stacks[index].name;
        self.toggle(index, Wait::Pause);
        self.write_override(index);
        let start = self.compose(index, "up -d");
        self.check(start.code == 0, "compose by hand must succeed")?;
        self.remove_override(index);
        self.check_starts()?;
        self.check_colour()?;
        self.renew(&format!("compose {name} -- up -d"));
        self.toggle(index, Wait::Pause);
        self.check_starts()
    }

    pub fn override_setting(&mut self, index: usize) -> Checked {
        let name = self.git.stacks[index].name;
        let files = ["compose.yaml", "compose.override.yaml"].map(|file| format!("{name}/{file}"));
        self.write_override(index);
        self.sandbox.amend_config(|it| it["services"][index]["compose_files"] = json!([files]));
        self.renew(&format!("sync {name}"));
        self.check_starts()?;
        self.check_colour()?;
        self.sandbox.amend_config(|it| it["services"][index]["compose_files"] = json!(files[..1]));
        self.remove_override(index);
        self.renew(&format!("sync {name}"));
        self.check_starts()
    }

    fn write_override(&mut self, index: usize) {
        let target = self.target(index);
        let settings = Settings { token: TOKEN, ..target.settings };
        let known = &mut self.known[index];
        known.declared.extend([(None, settings), (Some(target.version), settings)]);
        known.started.insert(Start { settings, ..target });
        let file = json!({ "services": { "app": { "environment": { "TOKEN": TOKEN } } } });
        fs::write(self.override_of(index), file.to_string()).expect("a file");
    }

    fn remove_override(&self, index: usize) {
        fs::remove_file(self.override_of(index)).expect("the override");
    }

    pub fn override_of(&self, index: usize) -> std::path::PathBuf {
        self.sandbox.host.join(self.git.stacks[index].name).join("compose.override.yaml")
    }
}
