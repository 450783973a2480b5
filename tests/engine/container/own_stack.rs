//! A NAS whose renew has its own compose file in git, and updates its container through the helper.

use std::ops::Deref;

use serde_json::json;

use super::nas::Nas;
use crate::support::{Output, Sandbox, wait_for};

/// A version that ends at once.
pub const CRASHES: &str = "entrypoint: [sh, -c, 'echo cannot begin; exit 1']";

pub struct OwnStack {
    nas: Nas,
    /// The compose file of `init`, with a quick health check.
    pub file: String,
}

impl Deref for OwnStack {
    type Target = Nas;

    fn deref(&self) -> &Nas {
        &self.nas
    }
}

impl OwnStack {
    pub fn open(probation: &str) -> Option<OwnStack> {
        OwnStack::within(Sandbox::open()?, probation)
    }

    /// Follows the guide: the stack goes into git, is started from there, and gets the setting.
    pub fn within(sandbox: Sandbox, probation: &str) -> Option<OwnStack> {
        let nas = Nas::within(sandbox)?;
        nas.install();
        let file = nas.types("cat compose.yaml").stdout.replace("period: 2m", "period: 20s")
            + "    pull_policy: never\n    healthcheck: { interval: 2s, start_period: 10m }\n";
        let own = OwnStack { nas, file };
        own.commit("1", "");
        own.sync().expect(0);
        own.types("docker compose -f remote/stacks/renew/compose.yaml up -d; rm compose.yaml")
            .expect(0);
        own.await_idle();
        own.types(
            "printf '#!/bin/sh\\n{ cat; echo; } >>ROOT/renew/notices\\n' >notify; chmod +x notify",
        );
        own.amend(|config| {
            config["self_update"] = json!({ "own_stack": true });
            config["defaults"]["verify"]["probation"] = probation.into();
            config["notify"] =
                json!([{ "command": [own.fill("ROOT/renew/notify")], "template": "{title}: {detail}" }]);
        });
        own.renew("reload").expect(0);
        own.sync().expect(0);
        own.await_rest();
        own.types(": >notices");
        Some(own)
    }

    /// Pushes the compose file with a label that names its `version`, and one more `line`.
    pub fn commit(&self, version: &str, line: &str) {
        self.commit_as(version, &format!("{}    {line}\n", self.file));
    }

    pub fn commit_as(&self, version: &str, file: &str) {
        let file = format!("{file}    labels: {{ version: '{version}' }}\n");
        self.sandbox.commit(&[("stacks/renew/compose.yaml", &file)], version);
    }

    /// Types a sync, which has to leave the stack to the helper.
    #[track_caller]
    pub fn hand_over(&self) -> Output {
        self.await_idle();
        self.renew("sync renew").expect(0).shows(&["-helper works on it"])
    }

    pub fn has_helper(&self) -> bool {
        !self.types("docker ps -aq --filter name=$NAME-helper").stdout.is_empty()
    }

    /// Waits until the helper is gone and the daemon has nothing to do.
    #[track_caller]
    pub fn await_rest(&self) {
        wait_for("the end of the helper", 600, || (!self.has_helper()).then_some(()));
        self.await_idle();
    }

    /// The version that renew's container has, if that runs.
    pub fn version(&self) -> String {
        let look = "docker inspect --format '{{if .State.Running}}{{.Config.Labels.version}}{{end}}' $NAME";
        self.types(look).stdout.trim().to_owned()
    }

    /// The notices since the last call.
    pub fn notices(&self) -> Vec<String> {
        let all = self.types("cat notices; : >notices").stdout;
        all.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
    }

    /// The container of the shop with its start, and its record.
    pub fn shop_life(&self) -> String {
        let look = "docker inspect --format '{{.Id}} {{.State.StartedAt}}' SANDBOX-db-1";
        self.types(&format!("{look}; cat .renew/services/shop.json")).expect(0).stdout
    }

    /// Checks that the version before runs again, and returns the one notice of that.
    #[track_caller]
    pub fn is_undone_to(&self, version: &str) -> String {
        self.await_rest();
        assert_eq!(self.version(), version);
        self.renew("sync renew").expect(2).shows(&["quarantined"]);
        assert!(!self.has_helper());
        let mut notices = self.notices();
        notices.retain(|notice| !notice.contains("reconfigured") && !notice.contains("recovered"));
        assert!(matches!(&notices[..], [one] if one.contains("rolled back")), "{notices:#?}");
        notices.remove(0)
    }
}
