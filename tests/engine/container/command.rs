//! The command that `init` writes for the host, the advice that names it, and an older compose file.

use serde_json::json;

use super::nas::{Nas, quoted};
use crate::support::wait_for;

#[test]
fn the_command_passes_input_a_terminal_and_the_exit_code_with_and_without_the_daemon() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.link_command();
    for state in ["true", "docker stop $NAME", "docker compose down"] {
        nas.types(state).expect(0);
        let echo = r"cd /; printf 'a\nb\0c' | renew compose shop -- exec -T db cat";
        assert_eq!(nas.types(echo).expect(0).stdout, "a\nb\0c", "{state}");
        nas.types("renew compose shop -- exec -T db sh -c 'exit 7'").expect(7);
        let asks =
            "renew compose shop -- exec db sh -c '[ -t 0 ] && echo Name? && read a && echo got $a'";
        nas.types_on_terminal(asks, &[("Name?", "plum")]).expect(0).shows(&["got plum"]);
        nas.types("renew").expect(0).shows(&["Usage"]);
        nas.types("renew nonsense 2>&1").expect(64).shows(&["`renew --help`"]);
    }
    nas.types(quoted(&nas.renew("reload"), " up -d")).expect(0);
    nas.await_idle();
    let of_another = nas.types("sed 's|^folder=.*|folder=/other|' renew | sh -s status 2>&1");
    of_another.expect(1).shows(&["not to /other"]);
    nas.types("rm ROOT/linked/renew");
    assert_eq!(quoted(&nas.renew("nonsense"), "--help"), nas.fill("ROOT/renew/renew --help"));
}

#[test]
fn a_sync_beside_the_daemon_answers_and_waits_if_it_is_told_to() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    let bare = |words: &str| nas.types(&format!("docker exec $NAME renew {words} 2>&1"));
    bare("sync").expect(0).shows(&["shop: ok"]);
    nas.push("bad");
    nas.sync().expect(2);
    for _ in ["a first time", "again"] {
        bare("sync shop").expect(2).shows(&["quarantined"]);
    }

    nas.push("slow");
    nas.types("docker restart $NAME").expect(0);
    wait_for("the new version", 600, || {
        nas.sandbox.root().join("tank/db/slow").exists().then_some(())
    });
    let busy = nas.types("docker exec $NAME renew sync 2>&1 | grep -c skipped");
    assert_ne!(busy.stdout.trim(), "0");
    let finish = "(sleep 3; docker exec SANDBOX-db-1 sh -c ': >/go') &";
    nas.types(&format!("{finish} ./renew sync --wait; wait")).expect(0).shows(&["shop: ok"]);
}

#[test]
fn notices_of_typed_commands_and_the_advice_for_a_login_and_a_key_fit_the_host() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.types("printf '#!/bin/sh\\nsleep 2; cat >>ROOT/renew/notices\\n' >notify; chmod +x notify");
    nas.amend(|config| {
        config["notify"] =
            json!([{ "command": [nas.fill("ROOT/renew/notify")], "template": "{remedy}" }])
    });
    nas.types("docker stop $NAME").expect(0);
    nas.push("bad");
    nas.renew("sync").expect(2);
    nas.types("cat notices").shows(&[&nas.fill("ROOT/renew/renew why shop")]);

    nas.amend(|config| {
        config["notify"] = json!([]);
        config["services"][0]["env_command"] =
            json!(["age", "-d", "-i", "/etc/renew/age.key", "/dev/null"]);
    });
    nas.up();
    nas.sync().expect(1).shows(&["cannot see /etc/renew/age.key", "beside renew.json"]);
}

#[test]
fn doctor_names_what_an_older_compose_file_lacks_and_its_advice_works() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    assert!(!nas.renew("doctor").stdout.contains("_missing"));
    nas.edit("/cap_add/d; /security_opt/d; /Written by/d");
    nas.types("rm renew").expect(0);
    let doctor = nas.types("docker exec $NAME renew doctor").shows(&["`cap_add: [SYS_PTRACE]`"]);
    nas.types(quoted(&doctor, "init --command")).expect(0);
    nas.edit(&format!(r"/uts:/a\    {}", quoted(&doctor, "cap_add")));
    let doctor = nas.renew("doctor").stdout;
    assert!(!doctor.contains("SYS_PTRACE") && !doctor.contains("command_missing"), "{doctor}");
}

#[test]
fn a_program_named_git_elsewhere_keeps_no_stale_lock_alive() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.push("2");
    let told = nas.types(
        "cp /bin/sleep ROOT/gitea; (cd /; exec ROOT/gitea 600) >/dev/null 2>&1 & trap \"kill $!\" EXIT
         touch -d '1 hour ago' remote/.git/index.lock; ./renew sync --wait 2>&1",
    );
    told.expect(0);
    assert_eq!(nas.shop(), "2, 1 2, 1 2");
}
