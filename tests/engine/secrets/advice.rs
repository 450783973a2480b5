//! Advice shows the names and paths that a person has to type, though a variable supplies them.

use std::fs;

use crate::support::Sandbox;

#[test]
fn a_name_or_a_path_from_a_variable_is_shown_unless_that_is_called_a_secret() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let bind = |source: &str| {
        format!(
            "volumes: [{{type: bind, source: '{source}', target: /a, bind: {{create_host_path: false}}}}]"
        )
    };
    let stack = format!(
        "networks: {{shared: {{external: true, name: '${{NET}}'}}}}
configs: {{routes: {{content: \"providers:\\n  file:\\n    watch: true\"}}}}
services:
  net: {{image: 'IMAGES/web:1', networks: [shared]}}
  disk: {{image: 'IMAGES/web:1', {}}}
  share: {{image: 'IMAGES/web:1', {}}}
  keyed: {{image: 'IMAGES/web:1', {}}}
  unset: {{image: 'IMAGES/web:1', configs: [routes], environment: {{A: '${{UNSET}}'}}}}
",
        bind("${DATA}/films"),
        bind("/mnt/${SHARE}/films"),
        bind("/mnt/${API_TOKEN}")
    );
    sandbox.commit(&[("compose.yaml", &stack)], "Variables in names");
    let disk = "/srv/dev-disk-by-uuid-3f2a91c0-77ab/appdata";
    let env =
        format!("NET=edge_net-4k2x\nDATA={disk}\nSHARE=media_7h3q\nAPI_TOKEN=canary-9z8y7x\n");
    fs::write(sandbox.host.join(".env"), &env).expect("a file");
    for _ in ["resolved", "from the cache"] {
        let said = sandbox.renew(["sync", "--json"]).shows(&["external network edge_net-4k2x"]);
        let said = said.shows(&[&format!("{disk}/films"), "/mnt/media_7h3q/films", "/mnt/***"]);
        assert!(!said.stdout.contains("canary"), "{said}");
        sandbox.renew(["plan", "--verbose"]).shows(&["env_file"]);
    }

    let reads = "services: {web: {image: 'IMAGES/web:1', env_file: '${DATA}/web.env'}}";
    sandbox.commit(&[("compose.yaml", reads)], "An env file on that disk");
    sandbox.renew(["sync", "--json"]).expect(1).shows(&[&format!("make {disk}/web.env")]);
}
