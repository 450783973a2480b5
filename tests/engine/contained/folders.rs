//! `contained` with `discover`, where a commit chooses the name of the project.

use serde_json::json;

use crate::folders::repository::{VOLUME, discovering, entry, stack};

#[test]
fn a_contained_folder_takes_neither_a_project_nor_a_volume_of_others() {
    let settings = json!({ "contained": { "allow": [] }, "on_removed": "down" });
    let Some(sandbox) = discovering(&settings) else { return };
    let database = json!({ "name": "database", "compose_files": ["db"], "compose_project_name": "SANDBOX-bank" });
    sandbox.config(json!([database, entry(&settings)]));
    sandbox.commit(&[("db/compose.yaml", &stack("db", VOLUME))], "A database");
    let label = sandbox.fill("com.docker.compose.project=SANDBOX-attic");
    sandbox.docker(["volume", "create", "--label", &label, &sandbox.fill("SANDBOX-attic_data")]);
    sandbox.push_stacks(&[("attic", ""), ("wiki", VOLUME)]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.push_after("rm -r apps/wiki");
    sandbox.renew(["sync"]).expect(0);

    let before = sandbox.ids();
    sandbox.push_stacks(&[("attic", VOLUME), ("bank", ""), ("wiki", VOLUME)]);
    for _ in 0..2 {
        let asked =
            ["project:SANDBOX-bank", "volume:SANDBOX-attic_data"].map(|it| sandbox.fill(it));
        sandbox.renew(["sync", "--json"]).expect(3).shows(&[&asked[0], &asked[1]]);
        sandbox.only_changed(&before, &["wiki"]);
    }
}
