//! The stacks of a history as git declares them.

use serde_json::{Value, json};

use crate::crossings::host::compose_service;
use crate::support::Random;

/// The stand-in notes its start, and exits if the ledger's folder calls its image broken. With a mounted file
/// that does not fit its definition it notes the level 0, which nothing declares.
const PROGRAM: &str = r#"trap 'exit 0' TERM
image=$(cat /VERSION); image=${image##* }
[ ! -e /level ] || [ "$(cat /level)" = $LEVEL ] || LEVEL=0
echo "$(busybox hostname) $STACK $image $LEVEL $TOKEN $CACHED" >>/ledger/starts
[ -e /ledger/broken-$image ] && exit 1
sleep 9999 & wait"#;

/// What a stack may have beside `app`, its `cache`, and a `job` under an inactive profile.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Part {
    /// `app` has the tag `latest`. Otherwise git names its version.
    MovingTag,
    /// It has that tag together with other stacks.
    SharedTag,
    /// `web` makes the same steps of version as `app`, and has no other tie to it.
    Twin,
    /// Its `.env` is a link to that of the repository.
    SharedVariables,
    /// `app` extends a file of the repository.
    SharedBase,
    /// It reads the data of the first stack.
    SharedData,
    /// `app` mounts a file, which has another name for each level.
    MountedFile,
    Approval,
    Snapshot,
}

#[derive(Debug, Clone)]
pub struct Repository {
    pub stacks: Vec<Stack>,
    /// A number in the names of the variable and of the base file.
    pub n_renames: u32,
}

#[derive(Debug, Clone)]
pub struct Stack {
    pub name: &'static str,
    parts: Vec<Part>,
    pub version: Version,
    pub settings: Settings,
    /// A variable of `job`.
    pub destination: u32,
    /// The folder that `app` mounts beside its data: 0 or 1.
    pub spool: u8,
    /// The IDs under `accepted`. Nobody removes an old one.
    pub accepted: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    pub major: u32,
    pub minor: u32,
}

/// What `app` gets beside its image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Settings {
    /// A label, and so no mere value of a variable.
    pub level: u32,
    pub token: u32,
    pub has_cache: bool,
}

impl Repository {
    pub fn draw(random: &mut Random) -> Repository {
        use Part::*;
        let names = &["shop", "blog", "wiki"][..random.of(&[2, 2, 2, 3])];
        let mut draw = |chances: &[(Part, usize)]| {
            let drawn = chances.iter().filter(|(_, tenths)| random.below(10) < *tenths);
            Vec::from_iter(drawn.map(|(part, _)| *part))
        };
        let shared =
            draw(&[(SharedTag, 3), (SharedVariables, 5), (SharedBase, 3), (SharedData, 3)]);
        let mut stacks = Vec::new();
        for name in names {
            let mut parts =
                draw(&[(MovingTag, 3), (Twin, 4), (Approval, 5), (Snapshot, 2), (MountedFile, 3)]);
            parts.extend(&shared);
            if shared.contains(&SharedTag) {
                parts.push(MovingTag);
            }
            if parts.contains(&MovingTag) {
                parts.retain(|part| *part != Twin);
            }
            let settings = Settings { level: 1, token: 1, has_cache: true };
            stacks.push(Stack {
                name,
                parts,
                version: Version { major: 1, minor: 0 },
                settings,
                destination: 1,
                spool: 0,
                accepted: Vec::new(),
            });
        }
        Repository { stacks, n_renames: 0 }
    }

    /// The stack at `index`, or all of them if they share this `part`.
    pub fn sharing(&mut self, index: usize, part: Part) -> &mut [Stack] {
        if self.stacks[index].has(part) {
            &mut self.stacks
        } else {
            &mut self.stacks[index..=index]
        }
    }

    /// The regular files of a commit, by path.
    pub fn files(&self) -> Vec<(String, String)> {
        let base = json!({ "services": { "base": { "labels": { "based": "yes" } } } });
        let mut files = vec![(self.base_file(), base.to_string())];
        for stack in &self.stacks {
            let folder = if stack.has(Part::SharedVariables) { "." } else { stack.name };
            let variable = format!("TOKEN_{}={}\n", self.n_renames, stack.settings.token);
            files.push((format!("{folder}/.env"), variable));
            files.push((format!("{}/compose.yaml", stack.name), self.compose_file(stack)));
            files.extend(stack.mounted_file());
        }
        files
    }

    pub fn base_file(&self) -> String {
        format!("base-{}.yaml", self.n_renames)
    }

    pub fn compose_file(&self, stack: &Stack) -> String {
        let Stack { name, settings, .. } = stack;
        let mut volumes =
            vec!["../../ledger:/ledger:ro".to_owned(), format!("../../data/{name}:/data")];
        volumes.push(format!("../../data/{name}-spool-{}:/spool", stack.spool));
        if stack.has(Part::SharedData) && *name != "shop" {
            volumes.push("../../data/shop:/shop:ro".to_owned());
        }
        volumes.extend(stack.mounted_file().map(|(path, _)| format!("../{path}:/level:ro")));
        let mut app = with_image(PROGRAM, &stack.image());
        app["volumes"] = json!(volumes);
        app["labels"] = json!({ "level": settings.level.to_string() });
        app["environment"] = json!({
            "STACK": name,
            "LEVEL": settings.level.to_string(),
            "TOKEN": format!("${{TOKEN_{}:-0}}", self.n_renames),
            "CACHED": settings.has_cache.to_string(),
        });
        if stack.has(Part::SharedBase) {
            app["extends"] =
                json!({ "file": format!("../{}", self.base_file()), "service": "base" });
        }
        let mut job = with_image("echo $DESTINATION $(cat /VERSION)", &stack.image());
        job["profiles"] = json!(["tools"]);
        job["environment"] = json!({ "DESTINATION": stack.destination.to_string() });
        let mut services = json!({ "app": app, "job": job });
        if settings.has_cache {
            services["cache"] = compose_service("exec sleep 9999");
            services["app"]["depends_on"] = json!(["cache"]);
        }
        if stack.has(Part::Twin) {
            services["web"] = with_image("exec sleep 9999", &stack.twin_image());
        }
        let mut file = json!({ "name": format!("SANDBOX-{name}"), "services": services });
        if !stack.accepted.is_empty() {
            file["x-renew"] = json!({ "accepted": stack.accepted });
        }
        format!("{file:#}")
    }
}

impl Stack {
    pub fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    /// The name and tag of the image of `app`.
    pub fn image(&self) -> String {
        match (self.has(Part::SharedTag), self.has(Part::MovingTag)) {
            (true, _) => "common/web:latest".to_owned(),
            (false, true) => format!("{}/web:latest", self.name),
            (false, false) => format!("{}/web:{}", self.name, self.version),
        }
    }

    /// The path and the text of the file that `app` mounts.
    pub fn mounted_file(&self) -> Option<(String, String)> {
        let level = self.settings.level;
        self.has(Part::MountedFile)
            .then(|| (format!("{}/level-{level}", self.name), level.to_string()))
    }

    pub fn twin_image(&self) -> String {
        format!("{}-twin/web:{}", self.name, self.version)
    }

    /// Its entry in renew.json.
    pub fn entry(&self) -> Value {
        json!({
            "name": self.name,
            "compose_files": [format!("{}/compose.yaml", self.name)],
            "remove_orphans": true,
            "approval_by_commit": true,
            "approval": if self.has(Part::Approval) { "major" } else { "never" },
            "snapshot": if self.has(Part::Snapshot) { json!(true) } else { json!([]) },
            "verify": { "timeout": "2m", "soak": "0s" },
        })
    }
}

impl std::fmt::Display for Version {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}.{}", self.major, self.minor)
    }
}

fn with_image(script: &str, image: &str) -> Value {
    let mut service = compose_service(script);
    service["image"] = json!(format!("IMAGES/{image}"));
    service
}
