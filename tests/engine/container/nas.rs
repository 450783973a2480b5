//! A host with nothing but docker, on which renew runs from its real image.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use serde_json::{Value, json};

use crate::support::prerequisites::{fetched_tools, installed_compose};
use crate::support::{Output, Sandbox, binary, needs, project, run, wait_for};

/// The steps that build the image as `make image` does, with the binary under test.
const BUILD: [&str; 3] = [
    r#"mkdir -p context/here/bin; strip -o context/here/bin/renew "$BINARY"
       if [ "$TOOLS" ]; then cp -r "$TOOLS/." context/here
       else install -D "$COMPOSE" context/here/libexec/docker/cli-plugins/docker-compose; fi"#,
    r#"docker import "$PROJECT/target/image/base.tar" $IMAGE-base"#,
    r#"docker build --quiet --force-rm --file "$PROJECT/packaging/image/Dockerfile" --network none --tag $IMAGE \
           --build-arg BASE=$IMAGE-base --build-arg TARGETARCH=here context
       docker rmi $IMAGE-base; rm -r context"#,
];

/// The names of the image that tests use now, each with the socket of its engine. A build is slow, so tests
/// that run together share one, which goes with its last name.
static IN_USE: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// A database that notes each version in a folder and in a volume. A `bad` one then exits, and a `slow`
/// one waits for `/go`.
const SHOP: &str = r#"name: SANDBOX
x-renew:
  snapshot: [ROOT/tank/db, index]
services:
  db:
    image: IMAGES/db:TAG
    network_mode: none
    restart: unless-stopped
    volumes: ["ROOT/tank/db:/data", "index:/index", "./db.conf:/db.conf:ro"]
    command:
      - sh
      - -c
      - |
        trap 'exit 0' TERM; echo TAG >/data/TAG; echo TAG >/index/TAG
        case TAG in slow*) until [ -e /go ]; do sleep 0.2; done ;; esac
        case TAG in *bad) echo "cannot migrate"; exit 1 ;; esac
        : >/ready; sleep 100000 & wait
    healthcheck: { test: "[ -e /ready ]", interval: 1s, start_period: 10m }
volumes:
  index:
"#;

/// What a failed test shows.
const LAST_WORDS: &str = "set +e; exec 2>&1; cat compose.yaml renew.json .renew/helper.*
    for one in $NAME $NAME-helper; do echo == $one; docker logs $one; done";

pub struct Nas {
    pub sandbox: Sandbox,
    /// The name of renew's container and of its project.
    pub name: String,
    /// The folder with renew.json and the compose file.
    pub folder: PathBuf,
}

impl Nas {
    /// A host that has the image, and a repository with version 1 of the shop.
    pub fn open() -> Option<Nas> {
        Nas::within(Sandbox::open()?)
    }

    pub fn within(sandbox: Sandbox) -> Option<Nas> {
        let base = project().join("target/image/base.tar");
        needs::has("the base of the image: make setup", base.exists()).then_some(())?;
        let nas = Nas {
            name: sandbox.fill("SANDBOX-renew"),
            folder: sandbox.root().join("renew"),
            sandbox,
        };
        fs::create_dir(&nas.folder).expect("a folder");
        nas.provide_image();
        nas.push("1");
        Some(nas)
    }

    fn provide_image(&self) {
        let (mut in_use, socket) =
            (IN_USE.lock().unwrap_or_else(PoisonError::into_inner), self.sandbox.engine_socket());
        if let Some((other, _)) = in_use.iter().find(|(_, engine)| **engine == socket) {
            self.types(&format!("docker tag {other}:1 $IMAGE")).expect(0);
        } else {
            for mut step in BUILD.map(|step| self.shell(step)) {
                step.env("PROJECT", project())
                    .env("BINARY", binary())
                    .env("TOOLS", fetched_tools().unwrap_or_default())
                    .env("COMPOSE", installed_compose().unwrap_or_default());
                run(step).expect(0);
            }
        }
        in_use.insert(self.name.clone(), socket);
    }

    /// Removes this test's names of the image. The last test removes it by its id, and the
    /// steps of its build too: the containerd store keeps those, and renew's own names for it.
    fn release_image(&self) {
        let mut in_use = IN_USE.lock().unwrap_or_else(PoisonError::into_inner);
        in_use.remove(&self.name);
        let socket = self.sandbox.engine_socket();
        if in_use.values().any(|engine| *engine == socket) {
            // What a test has built on the shared image is tagged `moved`.
            self.types("docker images --quiet $NAME:moved | xargs -r docker rmi --force");
            self.types("docker rmi $(docker images --format '{{.Repository}}:{{.Tag}}' $NAME)");
        } else {
            self.types(
                "docker rmi --force $(docker images --quiet $NAME |
                     xargs -n 1 docker history --quiet | grep -v '<missing>')",
            );
        }
    }

    /// As [`Sandbox::fill`], with `ROOT` for the folder of the sandbox.
    pub fn fill(&self, text: &str) -> String {
        self.sandbox.fill(text).replace("ROOT", &self.sandbox.root().to_string_lossy())
    }

    fn shell(&self, script: &str) -> Command {
        let mut shell = Command::new("sh");
        shell.args(["-ec", &self.fill(script)]).current_dir(&self.folder);
        // A shell keeps the links in the path of its folder.
        shell
            .env("PWD", &self.folder)
            .env("IMAGE", self.fill("SANDBOX-renew:1"))
            .env("NAME", &self.name)
            .env("SOCKET", self.sandbox.engine_socket());
        let path = std::env::var("PATH").expect("a PATH");
        shell.env("PATH", format!("{}:{path}", self.fill("ROOT/linked")));
        shell.env("DOCKER_HOST", format!("unix://{}", self.sandbox.engine_socket()));
        shell
    }

    /// Types a command on the host, in renew's folder. An event of the engine may start a run of the daemon at
    /// any time, and then the command is typed again, as it advises.
    #[track_caller]
    pub fn types(&self, command: &str) -> Output {
        let has_begun = |it: &Output| {
            [&it.stdout, &it.stderr].iter().all(|it| !it.contains("-> wait for that run to end"))
        };
        wait_for("a free service", 600, || Some(run(self.shell(command))).filter(has_begun))
    }

    #[track_caller]
    pub fn renew(&self, arguments: &str) -> Output {
        let output = self.types(&format!("./renew {arguments} 2>&1"));
        assert!(!output.stdout.contains("`renew "), "the host has no such command: {output}");
        output
    }

    /// The first of the two commands. Only the mount of the remote is not in the manual.
    #[track_caller]
    pub fn init(&self, options: &str, arguments: &str) -> Output {
        self.types(&format!(
            r#"docker run --rm --network host --pid host -v $SOCKET:/var/run/docker.sock -v "$PWD:$PWD" -w "$PWD" \
               -v ROOT/remote.git:ROOT/remote.git:ro {options} $IMAGE init {arguments} 2>&1"#
        ))
    }

    /// Gives the container a name of the sandbox, and leaves it to the test when a sync happens.
    pub fn adapt(&self) {
        self.types(r#"sed -i "s/name: renew.*/name: $NAME/" compose.yaml"#).expect(0);
        self.types(r#"sed -i "s/^container=.*/container=$NAME/" renew"#).expect(0);
        self.amend(|config| {
            config["disk_floor"] = "1MB".into();
            config["defaults"]["schedule"] = "0 0 29 2 *".into();
            config["defaults"]["verify"] = json!({ "ports": true, "soak": "0s", "timeout": "5m" });
        });
    }

    /// Makes `renew` a command in any folder, as `init` advises.
    pub fn link_command(&self) {
        self.types(r#"mkdir ROOT/linked; ln -s "$PWD/renew" ROOT/linked/renew"#).expect(0);
    }

    /// Types a command on a terminal, on which somebody then enters some `lines`.
    pub fn types_on_terminal(&self, command: &str, lines: &[(&str, &str)]) -> Output {
        self.sandbox.write("typed", command);
        let mut answers = String::new();
        for (prompt, line) in lines {
            answers += &format!(
                "until grep -qs '{prompt}' ROOT/screen; do sleep 0.1; done; echo '{line}'; "
            );
        }
        // The input stays open until the command has ended.
        self.types(&format!(
            "rm -f ROOT/screen; {{ {answers} until grep -qs 'Script done' ROOT/screen; do sleep 0.1; done; }} |
             script -efc 'sh -e ROOT/typed' ROOT/screen"
        ))
    }

    pub fn amend(&self, change: impl FnOnce(&mut Value)) {
        let path = self.folder.join("renew.json");
        let mut config = serde_json::from_slice(&fs::read(&path).expect("a file")).expect("JSON");
        change(&mut config);
        fs::write(path, config.to_string()).expect("a file");
    }

    /// Both commands, on an empty host.
    #[track_caller]
    pub fn install(&self) {
        let told = self.init("", "ROOT/remote.git").expect(0);
        assert_eq!(quoted(&told, "docker compose"), "docker compose up -d");
        self.adapt();
        self.up();
        self.sandbox.comes_up_as("db", "db:1");
    }

    /// Starts the daemon, and waits for the end of its first runs.
    #[track_caller]
    pub fn up(&self) {
        self.types("docker compose up -d").expect(0);
        self.await_idle();
    }

    #[track_caller]
    pub fn await_idle(&self) {
        wait_for("an idle daemon", 600, || {
            // docker can hang if the container is replaced meanwhile.
            let look = self.types("timeout 60 docker exec $NAME renew status --json");
            let status: Value = serde_json::from_str(&look.stdout).ok()?;
            let services = status["daemon"]["services"].as_array()?;
            services
                .iter()
                .all(|it| it["running"].is_null() && it["wanted"].is_null())
                .then_some(())
        });
    }

    /// Syncs by hand once the daemon has nothing to do.
    #[track_caller]
    pub fn sync(&self) -> Output {
        self.await_idle();
        let output = self.renew("sync");
        self.await_idle();
        output
    }

    /// Edits the compose file with a script of sed, and applies it.
    #[track_caller]
    pub fn edit(&self, script: &str) {
        self.types(&format!("sed -i '{script}' compose.yaml")).expect(0);
        self.up();
    }

    /// Pushes a version of the shop, with a mounted file that names it.
    pub fn push(&self, tag: &str) {
        self.sandbox.publish(&format!("db:{tag}"));
        let shop = self.fill(&SHOP.replace("TAG", tag));
        self.sandbox
            .commit(&[("stacks/shop/compose.yaml", &shop), ("stacks/shop/db.conf", tag)], tag);
    }

    /// The mounted file of the database, and the versions that have written its folder and its volume.
    #[track_caller]
    pub fn shop(&self) -> String {
        let look = "docker exec SANDBOX-db-1 sh -c 'echo $(cat /db.conf), $(cat /data/*), $(cat /index/*)'";
        self.types(look).expect(0).stdout.trim().to_owned()
    }

    /// A fact about renew's container, by a template of docker.
    pub fn own(&self, template: &str) -> String {
        self.sandbox.docker(["inspect", "--format", template, &self.name]).trim().to_owned()
    }
}

impl Drop for Nas {
    /// The daemon would heal what the sandbox removes.
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.types(LAST_WORDS).stdout);
        }
        let log = self.sandbox.root().join("daemon.log").display().to_string();
        self.types(&format!(
            "docker logs $NAME >'{log}' 2>&1; docker rm --force $NAME-helper $NAME
             docker ps --all --quiet --filter name=$NAME- | xargs -r docker rm --force"
        ));
        self.release_image();
        // A panic in the log fails the test, so this comes after the clean-up.
        self.types(&format!("cat '{log}'"));
    }
}

/// The first text in backquotes that has some `words`.
#[track_caller]
pub fn quoted<'o>(output: &'o Output, words: &str) -> &'o str {
    let found = output.stdout.split('`').skip(1).step_by(2).find(|it| it.contains(words));
    found.unwrap_or_else(|| panic!("no `{words}` in {}", output.stdout))
}
