//! The two stacks of a history as git declares them.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::crossings::host::compose_service;
use crate::support::Random;

pub const STACKS: [&str; 2] = ["shop", "blog"];

/// The first two roles are the `web` of each stack, which has no data and stays where it is. The others move.
pub const ROLES: [&str; 5] = ["front", "pages", "db", "queue", "files"];
pub const FIRST_MOVER: usize = STACKS.len();

/// The stand-in. As it starts and as it is asked to stop, it writes a row to each store and then confirms that
/// in the ledger. It exits if it is broken, and on USR1.
const PROGRAM: &str = r#"life=$(cat /proc/sys/kernel/random/uuid)
note() {
    for store in $STORES; do echo $1-$life >>/stores/$store/rows; done
    echo $1 $life $ROLE $STORES >>/ledger/lives
}
trap 'note stop; exit 0' TERM; trap 'note stop; exit 1' USR1
note start
[ $QUALITY = Good ] || { note stop; exit 1; }
sleep 9999 & wait"#;

/// A place for rows. Each role may begin with one, which has the same index and name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Store {
    /// A folder outside the working tree, at an absolute path.
    Folder,
    /// An external volume.
    Volume,
    /// A tracked file that is mounted alone.
    File(Placeholder),
    /// A tracked file whose folder is mounted.
    FileInFolder(Placeholder),
}

/// What git has of a file that a program writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placeholder {
    pub edition: u32,
    pub is_tracked: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quality {
    Good,
    Broken,
}

/// The compose service that has a role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub is_declared: bool,
    pub stack: usize,
    pub n_renames: u32,
    pub version: u32,
    pub quality: Quality,
    /// The indexes of the stores that it mounts.
    pub stores: BTreeSet<usize>,
    pub has_anonymous_volume: bool,
    pub restart: &'static str,
    /// True if the `web` of its stack depends on it.
    pub is_needed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Repository {
    /// By role.
    pub members: Vec<Member>,
    pub stores: Vec<Option<Store>>,
    pub heal: &'static str,
    /// True if compose by hand has started the stacks before renew's first run.
    pub is_taken_over: bool,
}

/// A role that moves, as the first commit has it.
#[derive(Debug, Clone, Copy)]
pub struct Mover {
    pub store: Option<Store>,
    pub has_anonymous_volume: bool,
    pub restart: &'static str,
    pub is_needed: bool,
}

impl Mover {
    /// One without data, on which nothing depends.
    pub const PLAIN: Mover =
        Mover { store: None, has_anonymous_volume: false, restart: "no", is_needed: false };
}

impl Placeholder {
    pub const FIRST: Placeholder = Placeholder { edition: 1, is_tracked: true };
}

impl Repository {
    /// The first commit, with the `web` of each stack and these `movers`, for a host on which nothing runs.
    pub fn of(movers: &[Mover], heal: &'static str) -> Repository {
        let roles = [&[Mover::PLAIN; FIRST_MOVER], movers].concat();
        let member = |(role, mover): (usize, &Mover)| Member {
            is_declared: true,
            stack: role % STACKS.len(),
            n_renames: 0,
            version: 1,
            quality: Quality::Good,
            stores: BTreeSet::from_iter(mover.store.map(|_| role)),
            has_anonymous_volume: mover.has_anonymous_volume,
            restart: mover.restart,
            is_needed: mover.is_needed,
        };
        let members = roles.iter().enumerate().map(member).collect();
        let stores = roles.iter().map(|it| it.store).collect();
        Repository { members, stores, heal, is_taken_over: false }
    }

    pub fn draw(random: &mut Random) -> Repository {
        let outside = [None, Some(Store::Folder), Some(Store::Folder), Some(Store::Volume)];
        let tracked = [Store::File, Store::FileInFolder].map(|kind| Some(kind(Placeholder::FIRST)));
        let kinds = [outside.to_vec(), tracked.to_vec(), [&outside[..], &tracked].concat()];
        let kinds = &kinds[random.of(&[0, 1, 2, 2])];
        let mut movers = Vec::new();
        for role in 0..FIRST_MOVER + random.of(&[2, 2, 3]) {
            let store = random.of(kinds);
            movers.extend((role >= FIRST_MOVER).then(|| Mover {
                store,
                has_anonymous_volume: random.below(10) < 6,
                restart: random.of(&["no", "always", "unless-stopped"]),
                is_needed: random.below(10) < 4,
            }));
        }
        let repository = Repository::of(&movers, random.of(&["all", "all", "crashed"]));
        Repository { is_taken_over: random.below(4) == 0, ..repository }
    }

    /// The roles that git declares, with their members.
    pub fn declared(&self) -> impl Iterator<Item = (usize, &Member)> {
        self.members.iter().enumerate().filter(|(_, member)| member.is_declared)
    }

    /// The roles that git declares as writers of a store.
    pub fn writers(&self, store: usize) -> Vec<usize> {
        let writers = self.declared().filter(|(_, member)| member.stores.contains(&store));
        writers.map(|(role, _)| role).collect()
    }

    /// The name of the compose service of a role.
    pub fn name(&self, role: usize) -> String {
        format!("{}{}", ROLES[role], self.members[role].n_renames)
    }

    /// The stores that are files of the repository.
    pub fn placeholders(&self) -> impl Iterator<Item = (usize, Placeholder)> {
        (0..self.stores.len()).filter_map(|store| Some((store, self.placeholder(store)?)))
    }

    pub fn placeholder(&self, store: usize) -> Option<Placeholder> {
        match self.stores[store]? {
            Store::File(placeholder) | Store::FileInFolder(placeholder) => Some(placeholder),
            Store::Folder | Store::Volume => None,
        }
    }

    pub fn change_placeholder(&mut self, store: usize, change: impl FnOnce(&mut Placeholder)) {
        if let Some(Store::File(it) | Store::FileInFolder(it)) = &mut self.stores[store] {
            change(it);
        }
    }

    /// The files of a commit, by path. `ROOT` stands for the folder of the sandbox.
    pub fn files(&self, accepted: &[Vec<String>; 2]) -> Vec<(String, String)> {
        let mut files = Vec::new();
        for (stack, name) in STACKS.iter().enumerate() {
            files
                .push((format!("{name}/compose.yaml"), self.compose_file(stack, &accepted[stack])));
        }
        for (store, placeholder) in self.placeholders() {
            files.push((format!("{}/README", folder_of(store)), "Rows.\n".to_owned()));
            files.extend(placeholder.is_tracked.then(|| (path_of(store), placeholder.content())));
        }
        files
    }

    fn compose_file(&self, stack: usize, accepted: &[String]) -> String {
        let mut file = json!({ "name": format!("SANDBOX-{}", STACKS[stack]) });
        for (role, member) in self.declared().filter(|(_, member)| member.stack == stack) {
            file["services"][self.name(role)] = self.compose_service(role);
            for &store in member.stores.iter().filter(|it| self.stores[**it] == Some(Store::Volume))
            {
                let name = format!("SANDBOX-{}", ROLES[store]);
                file["volumes"][ROLES[store]] = json!({ "name": name, "external": true });
            }
        }
        if !accepted.is_empty() {
            file["x-renew"] = json!({ "accepted": accepted });
        }
        format!("{file:#}")
    }

    fn compose_service(&self, role: usize) -> Value {
        let member = &self.members[role];
        let mut volumes = vec!["../../ledger:/ledger:ro".to_owned()];
        volumes.extend(member.stores.iter().filter_map(|store| self.mount(*store)));
        volumes.extend(member.has_anonymous_volume.then(|| "/own".to_owned()));
        let stores = Vec::from_iter(member.stores.iter().map(usize::to_string));
        let mut service = compose_service(PROGRAM);
        service["image"] = json!(format!("IMAGES/side:{}", 2 - member.version % 2));
        service["volumes"] = json!(volumes);
        // The stand-in needs the time to note its stop.
        service["stop_grace_period"] = json!("5s");
        service["restart"] = json!(member.restart_policy());
        service["labels"] = json!({ "role": role.to_string(), "edition": member.edition() });
        service["environment"] = json!({
            "ROLE": role.to_string(),
            "STORES": stores.join(" "),
            "QUALITY": format!("{:?}", member.quality),
        });
        let needed = self.declared().filter(|(_, it)| it.is_needed && it.stack == role);
        let needed = Vec::from_iter(needed.map(|(role, _)| self.name(role)));
        if !needed.is_empty() {
            service["labels"]["needs"] = json!(needed.join(" "));
            service["depends_on"] = json!(needed);
        }
        service
    }

    fn mount(&self, store: usize) -> Option<String> {
        Some(match self.stores[store]? {
            Store::Folder => format!("ROOT/data/{}:/stores/{store}", ROLES[store]),
            Store::Volume => format!("{}:/stores/{store}", ROLES[store]),
            Store::File(_) => format!("../{}:/stores/{store}/rows", path_of(store)),
            Store::FileInFolder(_) => format!("../{}:/stores/{store}", folder_of(store)),
        })
    }

    /// The entries of renew.json.
    pub fn entries(&self) -> Value {
        let entry = |name| {
            json!({
                "name": name,
                "compose_files": [format!("{name}/compose.yaml")],

                "approval_by_commit": true,
                "heal": self.heal,
                // The rows of a broken version count too, and a restore would set them aside.
                "snapshot": false,
                "verify": { "timeout": "2m", "soak": "0s" },
            })
        };
        json!(STACKS.map(entry))
    }
}

impl Member {
    /// What tells its containers from those of other commits.
    pub fn edition(&self) -> String {
        format!("{} {:?} {:?}", self.version, self.quality, self.stores)
    }

    /// A broken one stays down, which is the quickest way to fail.
    pub fn restart_policy(&self) -> &'static str {
        if self.quality == Quality::Good { self.restart } else { "no" }
    }
}

impl Placeholder {
    pub fn content(self) -> String {
        format!("placeholder-{}\n", self.edition)
    }
}

/// The path of a tracked store in the repository. It stays in its first stack when its writer moves.
pub fn path_of(store: usize) -> String {
    format!("{}/rows", folder_of(store))
}

fn folder_of(store: usize) -> String {
    format!("{}/{}", STACKS[store % STACKS.len()], ROLES[store])
}
