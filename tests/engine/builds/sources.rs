//! The keys of a `build:` section mean what they mean by hand.

use std::process::Command;

use serde_json::json;

use super::shop::{self, Builder, DOCKERFILE, image_id, inside, n_builds};
use crate::support::{LABEL, Sandbox, run};

const KINDS: &str = r#"
x-plain: &plain {network_mode: none, restart: always}
services:
  web:
    <<: *plain
    image: IMAGES/shop:own
    build:
      context: .
      dockerfile: docker/web.dockerfile
      target: serve
      args: {TAG: "1", PRICE: "$$5 ${UNIT}"}
      tags: ["SANDBOX-extra:1"]
  worker: {<<: *plain, image: "IMAGES/shop:own"}
  inline:
    <<: *plain
    build:
      context: link
      dockerfile_inline: |
        ARG TAG=1
        FROM IMAGES/base:$${TAG}
        COPY version /version
"#;

const STAGES: &str = "ARG TAG\nFROM IMAGES/base:$TAG AS serve\nARG PRICE\nCOPY web/version /version\n\
                      RUN echo \"$PRICE\" >/price\nFROM IMAGES/absent:1\n";

fn arguments_targets_and_shared_images(builder: Builder) {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    std::os::unix::fs::symlink("web", sandbox.root().join("author/link")).expect("a link");
    sandbox.commit(&[("compose.yaml", KINDS), ("docker/web.dockerfile", STAGES)], "Of each kind");
    sandbox.host_pull();
    for (version, unit, builds) in [("1", "each", 2), ("1", "a dozen", 1), ("2", "a dozen", 2)] {
        std::fs::write(sandbox.host.join(".env"), format!("UNIT={unit}")).expect("a file");
        if version == "2" {
            sandbox.commit(&[("web/version", version)], "New code");
        }
        sandbox.renew(["plan"]).expect(0).shows(&["web is built without .env"]);
        sandbox.forget_started();
        sandbox.renew_with(["sync"], &[builder.variable()]).expect(0);
        assert_eq!(n_builds(&sandbox), builds, "each image that changed is built once");
        for name in ["web", "worker"] {
            assert_eq!(
                inside(&sandbox, name, "cat /version /price"),
                format!("{version}$5 {unit}")
            );
        }
        assert_eq!(inside(&sandbox, "inline", "cat /version"), version);
        assert_eq!(image_id(&sandbox, "SANDBOX-extra:1"), image_id(&sandbox, "IMAGES/shop:own"));
        sandbox.assert_up_and_sync_change_nothing();
    }
}

#[test]
fn arguments_targets_and_shared_images_work_with_buildkit() {
    arguments_targets_and_shared_images(Builder::BuildKit);
}

#[test]
fn arguments_targets_and_shared_images_work_with_the_classic_builder() {
    arguments_targets_and_shared_images(Builder::Classic);
}

#[test]
fn secrets_and_additional_contexts_reach_the_builder() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    // The frontend that is built into engine 20.10 knows no additional contexts.
    let has_contexts = !sandbox.docker(["version", "-f", "{{.Server.Version}}"]).starts_with("20.");
    let (contexts, copy) = match has_contexts {
        true => (", additional_contexts: {lib: ./lib}", "COPY --from=lib part /part"),
        false => ("", "RUN echo lib >/part"),
    };
    let stack = format!(
        "services:\n  web:\n    network_mode: none\n    restart: always\n    \
         build: {{context: web, secrets: [tracked, untracked, variable]{contexts}}}\n\
         secrets:\n  tracked: {{file: ./keys/a}}\n  untracked: {{file: ./b}}\n  variable: {{environment: C}}\n"
    );
    let mounts =
        ["tracked", "untracked", "variable"].map(|id| format!("--mount=type=secret,id={id}"));
    let dockerfile =
        format!("{DOCKERFILE}RUN {} cat /run/secrets/* >/seen\n{copy}\n", mounts.join(" "));
    let files = [
        ("compose.yaml", stack.as_str()),
        ("web/Dockerfile", &dockerfile),
        ("keys/a", "first-key "),
        ("lib/part", "lib"),
    ];
    sandbox.commit(&files, "Secrets");
    std::fs::write(sandbox.host.join("b"), "second-key ").expect("a file");
    std::fs::write(sandbox.host.join(".env"), "C=third-key").expect("a file");
    sandbox.plan_then_sync(0);
    assert_eq!(inside(&sandbox, "web", "cat /seen /part"), "first-key second-key third-keylib");
    if has_contexts {
        sandbox.commit(&[("lib/part", "new")], "Another context changes");
        sandbox.plan_then_sync(0).assert_actions("web recreate build");
    }

    let leaks = format!("{DOCKERFILE}RUN {} cat /run/secrets/*; false\n", mounts.join(" "));
    sandbox.commit(&[("web/Dockerfile", &leaks), ("keys/a", "newer-key ")], "Prints them");
    let output = sandbox.renew(["sync"]).expect(2);
    assert!(output.stderr.contains("***") && !output.stderr.contains("-key"), "{output}");
}

#[test]
fn an_image_is_built_after_the_one_that_it_is_based_on() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    let stack = "services:\n  app: {build: app, network_mode: none, restart: always}\n  \
                 web: {build: web, image: SANDBOX-tools, scale: 0}\n";
    let app = "FROM SANDBOX-tools:latest\nRUN cat /app/version >/seen\n";
    sandbox.commit(&[("compose.yaml", stack), ("app/Dockerfile", app)], "A base of our own");
    for version in ["one", "two"] {
        sandbox.commit(&[("web/version", version)], "Another base");
        sandbox.plan_then_sync(0);
        assert_eq!(inside(&sandbox, "app", "cat /seen"), version);
        sandbox.settled();
    }
    sandbox.publish("base:1");
    sandbox.plan_then_sync(0).assert_actions("app recreate build\nweb none settled");
    assert_eq!(sandbox.version("app"), "base:1 push 3");
    assert_eq!(shop::private_names(&sandbox), [""; 0]);
}

/// Imports this machine's C compiler as the image `SANDBOX-gcc`.
fn import_compiler(sandbox: &Sandbox) {
    let script = r#"
        programs="/usr/bin/gcc /usr/bin/as /usr/bin/ld $(gcc -print-prog-name=cc1) $(gcc -print-prog-name=collect2)"
        for name in libc.a libgcc.a libgcc_eh.a crt1.o crti.o crtn.o crtbeginT.o crtend.o; do
            realpath -s "$(gcc -print-file-name=$name)"
        done >files
        { printf '%s\n' $programs; ldd $programs | grep -o '/[^ :]* '; } | tr -d ' ' | sort -u >>files
        tar -ch --hard-dereference -T files | docker import -c "LABEL $1=$2" - "$2-gcc""#;
    let mut shell = Command::new("sh");
    shell.args(["-ec", script, "sh", LABEL, &sandbox.id]).current_dir(sandbox.root());
    run(shell).expect(0);
}

#[test]
fn a_program_is_compiled_in_one_stage_and_runs_in_another() {
    let Some(sandbox) = shop::pushed(json!({ "build": true })) else { return };
    import_compiler(&sandbox);
    let dockerfile = "FROM SANDBOX-gcc AS compile\nCOPY sum.c /\nENV TMPDIR=/\n\
        RUN [\"/usr/bin/gcc\", \"-static\", \"-nostdinc\", \"-fno-use-linker-plugin\", \"-o\", \"/sum\", \"/sum.c\"]\n\
        FROM IMAGES/base:1\nCOPY --from=compile /sum /bin/sum\n";
    let program = |sum: &str| {
        format!("int printf(const char *, ...);\nint main() {{ printf(\"%d\", {sum}); }}")
    };
    for (builder, sum, expected) in
        [(Builder::BuildKit, "1 + 1", "2"), (Builder::Classic, "6 * 7", "42")]
    {
        sandbox.commit(&[("web/Dockerfile", dockerfile), ("web/sum.c", &program(sum))], "A sum");
        sandbox.renew_with(["sync"], &[builder.variable()]).expect(0);
        assert_eq!(inside(&sandbox, "web", "/bin/sum"), expected);
    }
    sandbox.commit(&[("web/sum.c", &program("seven"))], "Does not compile");
    sandbox.plan_then_sync(2).trouble().says(
        "build_failed",
        &["sum.c:2", "undeclared"],
        "push a fix",
    );
    assert_eq!(inside(&sandbox, "web", "/bin/sum"), "42");
}
