//! The stacks of a history as git declares them.

use serde_json::{Value, json};

use crate::crossings::host::compose_service;
use crate::support::Random;

/// The stand-in serves the customer's page and notes its start. It exits if the ledger's folder calls its image
/// broken, and on USR1. With a mounted file that does not fit its definition it notes the level 0, which nothing
/// declares.
const PROGRAM: &str = r#"trap 'exit 0' TERM; trap 'exit 1' USR1
image=$(cat /VERSION); image=${image##* }
[ ! -e /level ] || [ "$(cat /level)" = $LEVEL ] || LEVEL=0
[ -e /ledger/broken-$image ] || busybox httpd -h /ledger
echo "$(busybox hostname) $STACK $image $LEVEL $TOKEN $CACHED $SPOOL" >>/ledger/starts
[ -e /ledger/broken-$image ] && exit 1
sleep 9999 & wait"#;

/// What git has in the live file while it tracks that.
pub const SEED_OF_LIVE_FILE: &str = "seed\n";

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
    /// `app` has a port, on a network with a declared subnet. Other stacks may join that of the first.
    Network,
    /// `cache` keeps rows in one.
    AnonymousVolume,
    /// `app` keeps rows in a file of the repository, once git has given that up.
    LiveFile,
    HealthCheck,
}

#[derive(Debug, Clone)]
pub struct Repository {
    pub stacks: Vec<Stack>,
    /// A number in the names of the variable and of the base file.
    pub n_renames: u32,
    /// The first three octets of all subnets.
    pub subnets: String,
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
    /// The number of the subnet of its network.
    pub subnet: u8,
    /// True if `app` is on the network of the first stack too.
    pub is_guest: bool,
    pub tracks_live_file: bool,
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
    /// The first commit of up to three stacks, each with these parts.
    pub fn of(parts: impl IntoIterator<Item = Vec<Part>>) -> Repository {
        let stack = |((subnet, name), parts)| Stack {
            name,
            parts,
            version: Version { major: 1, minor: 0 },
            settings: Settings { level: 1, token: 1, has_cache: true },
            destination: 1,
            spool: 0,
            subnet,
            is_guest: false,
            tracks_live_file: true,
            accepted: Vec::new(),
        };
        let stacks = (0..).zip(["shop", "blog", "wiki"]).zip(parts).map(stack).collect();
        Repository { stacks, n_renames: 0, subnets: String::new() }
    }

    pub fn draw(random: &mut Random) -> Repository {
        use Part::*;
        let n_stacks = random.of(&[2, 2, 2, 3]);
        let mut draw = |chances: &[(Part, usize)]| {
            let drawn = chances.iter().filter(|(_, tenths)| random.below(10) < *tenths);
            Vec::from_iter(drawn.map(|(part, _)| *part))
        };
        let shared =
            draw(&[(SharedTag, 3), (SharedVariables, 5), (SharedBase, 3), (SharedData, 3)]);
        let mut stacks = Vec::new();
        for _ in 0..n_stacks {
            let mut parts =
                draw(&[(MovingTag, 3), (Twin, 4), (Approval, 5), (Snapshot, 2), (MountedFile, 3)]);
            parts.extend(&shared);
            if shared.contains(&SharedTag) {
                parts.push(MovingTag);
            }
            if parts.contains(&MovingTag) {
                parts.retain(|part| *part != Twin);
            }
            stacks.push(parts);
        }
        let networks = draw(&[(Network, 6)]);
        for parts in &mut stacks {
            parts.extend(draw(&[(AnonymousVolume, 5), (LiveFile, 5), (HealthCheck, 2)]));
            parts.extend(&networks);
            // A snapshot takes no folder with tracked files.
            if parts.contains(&Snapshot) {
                parts.retain(|part| *part != LiveFile);
            }
        }
        Repository::of(stacks)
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
            if stack.has(Part::LiveFile) {
                let ignored = if stack.tracks_live_file { "" } else { "rows" };
                files.push((format!("{}/live/.gitignore", stack.name), ignored.to_owned()));
                let seed = (stack.live_file(), SEED_OF_LIVE_FILE.to_owned());
                files.extend(stack.tracks_live_file.then_some(seed));
            }
        }
        files
    }

    /// The `nth` address of a subnet. There are sixteen, of sixteen addresses each.
    pub fn address(&self, subnet: u8, nth: u8) -> String {
        format!("{}.{}", self.subnets, subnet * 16 + nth)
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
        volumes.extend(stack.has(Part::LiveFile).then(|| "./live:/live".to_owned()));
        let mut app = with_image(PROGRAM, &stack.image());
        app["volumes"] = json!(volumes);
        app["labels"] = json!({ "level": settings.level.to_string() });
        app["environment"] = json!({
            "STACK": name,
            "LEVEL": settings.level.to_string(),
            "TOKEN": format!("${{TOKEN_{}:-0}}", self.n_renames),
            "CACHED": settings.has_cache.to_string(),
            "SPOOL": stack.spool.to_string(),
        });
        if stack.has(Part::HealthCheck) {
            let test = ["CMD", "busybox", "wget", "-qO-", "http://127.0.0.1/cgi-bin/rows"];
            app["healthcheck"] = json!({ "test": test, "interval": "2s", "timeout": "1m" });
        }
        if stack.has(Part::SharedBase) {
            app["extends"] =
                json!({ "file": format!("../{}", self.base_file()), "service": "base" });
        }
        let mut job = with_image("echo $DESTINATION $(cat /VERSION)", &stack.image());
        job["profiles"] = json!(["tools"]);
        job["environment"] = json!({ "DESTINATION": stack.destination.to_string() });
        let mut services = json!({ "app": app, "job": job });
        if settings.has_cache {
            services["cache"] = stack.cache();
            services["app"]["depends_on"] = json!(["cache"]);
        }
        if stack.has(Part::Twin) {
            services["web"] = with_image("exec sleep 9999", &stack.twin_image());
        }
        let mut file = json!({ "name": format!("SANDBOX-{name}"), "services": services });
        if stack.has(Part::Network) {
            self.add_networks(stack, &mut file);
        }
        if !stack.accepted.is_empty() {
            file["x-renew"] = json!({ "accepted": stack.accepted });
        }
        format!("{file:#}")
    }

    fn add_networks(&self, stack: &Stack, file: &mut Value) {
        let subnet = format!("{}/28", self.address(stack.subnet, 0));
        file["networks"]["default"] = json!({ "ipam": { "config": [{ "subnet": subnet }] } });
        for name in ["app", "web"] {
            if let Some(Value::Object(service)) = file["services"].get_mut(name) {
                service.remove("network_mode");
            }
        }
        file["services"]["app"]["ports"] = json!(["127.0.0.1::80"]);
        if stack.is_guest {
            file["networks"]["shop"] = json!({ "name": "SANDBOX-shop_default", "external": true });
            file["services"]["app"]["networks"] = json!(["default", "shop"]);
        }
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

    pub fn live_file(&self) -> String {
        format!("{}/live/rows", self.name)
    }

    fn cache(&self) -> Value {
        if !self.has(Part::AnonymousVolume) {
            return compose_service("exec sleep 9999");
        }
        let mut cache = compose_service("trap exit TERM; busybox httpd -f -h /ledger & wait");
        cache["volumes"] = json!(["../../ledger:/ledger:ro", "/cache"]);
        cache
    }

    pub fn twin_image(&self) -> String {
        format!("{}-twin/web:{}", self.name, self.version)
    }

    /// Its entry in renew.json.
    pub fn entry(&self) -> Value {
        json!({
            "name": self.name,
            "compose_files": [format!("{}/compose.yaml", self.name)],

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
