//! The one table of configuration fields. The parser, the unknown-key check, the JSON Schema and
//! the documentation are all made from it; a field that is not here does not exist.

use std::collections::HashMap;
use std::sync::LazyLock;

use self::CommitMay::{Set, Tighten};

use super::field_type::{DefaultValue, FieldType};
use crate::config::value::{choice, warning};

/// What `x-renew` in a compose file may do with a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitMay {
    /// It is the host's alone.
    NotSet,
    Set,
    /// The stricter of the two values holds.
    Tighten,
}

/// One field of renew.json.
#[derive(Debug, Clone)]
pub struct ConfigField {
    /// Its key path: `[]` is an item of a list, `*` any key.
    pub path: &'static str,
    /// Its type.
    pub kind: FieldType,
    /// Its value when it is left out.
    pub default_value: DefaultValue,
    /// Its description, in one line.
    pub doc: &'static str,
    /// True if `per_service` may override it for one compose service.
    overridable: bool,
    pub commit_may: CommitMay,
}

impl ConfigField {
    const fn commit_may(self, commit_may: CommitMay) -> ConfigField {
        ConfigField { commit_may, ..self }
    }

    const fn overridable(self) -> ConfigField {
        ConfigField { overridable: true, ..self }
    }
}

/// A key that only `x-renew` has.
pub(super) static APPROVED: ConfigField = field(
    "services[].approved",
    FieldType::List(&FieldType::Text),
    DefaultValue::Nothing,
    "the IDs of waiting changes that this commit approves",
)
.commit_may(Set);

/// The second.
pub(super) static ACCEPTED: ConfigField = field(
    "services[].accepted",
    FieldType::List(&FieldType::Text),
    DefaultValue::Nothing,
    "the IDs of refused changes that this commit accepts; has no effect under `contained`",
)
.commit_may(Set);

/// The third.
pub(super) static SITES: ConfigField = field(
    "services[].sites",
    FieldType::List(&FieldType::Text),
    DefaultValue::Described("those in the labels for a proxy"),
    "the addresses that `verify.sites` asks at this host's proxy, such as `https://shop.example.org/health`",
)
.commit_may(Set);

/// The fourth.
pub(super) static GIT_WINS: ConfigField = field(
    "services[].git_wins",
    FieldType::List(&FieldType::Text),
    DefaultValue::Nothing,
    "tracked files that a container writes, and that are configuration and no data: a commit replaces them without a consent, and a rollback brings the host's content back",
)
.commit_may(Set);

/// The fifth.
pub(super) static OUTDATED_EXCLUDE: ConfigField = field(
    "services[].outdated.exclude",
    FieldType::List(&FieldType::Text),
    DefaultValue::Nothing,
    "compose services that `renew outdated` and its notice leave out",
)
.commit_may(Set);

/// The keys of a job, which only `x-renew` has too.
#[rustfmt::skip] // A table: one field, two lines.
pub(super) static OF_JOB: [ConfigField; 3] = [
    field("services[].jobs.*.schedule", FieldType::Schedule, Required,
        "times at which the compose service of this name runs as a job; it needs a profile that is off").commit_may(Set),
    field("services[].jobs.*.hosts", FieldType::List(&FieldType::HostGlob), Described("every host of the stack"),
        "names of the hosts that run the job, with `*` and `?`").commit_may(Set),
    field("services[].jobs.*.timeout", FieldType::duration(1), Nothing,
        "time after which a run of the job is stopped, and has failed").commit_may(Set),
];

const fn field(
    path: &'static str,
    kind: FieldType,
    default_value: DefaultValue,
    doc: &'static str,
) -> ConfigField {
    ConfigField {
        path,
        kind,
        default_value,
        doc,
        overridable: false,
        commit_may: CommitMay::NotSet,
    }
}

use DefaultValue::{Described, Is, Nothing, Required};

const NONE_YET: DefaultValue = Is("[]");

/// Every field: the table, and a field under `per_service` for each overridable row.
pub static FIELDS: LazyLock<Vec<ConfigField>> = LazyLock::new(|| {
    let mut fields = TABLE.to_vec();
    for row in TABLE.iter().filter(|row| row.overridable) {
        let path = row.path.replacen("[].", "[].per_service.*.", 1).leak();
        let doc = "overrides the field of this name for one compose service";
        fields.push(
            field(path, row.kind, Described("of the service"), doc).commit_may(row.commit_may),
        );
    }
    fields
});

/// The fields in the order of the documentation. `defaults.*` is made from `services[].*`.
#[rustfmt::skip] // A table: one field, two lines.
static TABLE: &[ConfigField] = &[
    field("requires", FieldType::Versions, Nothing,
        "range of renew versions this file is for, like `>=0.1, <2`"),
    field("acknowledge", FieldType::List(&FieldType::Choice(warning::KEYS)), NONE_YET,
        "keys of warnings that are not shown"),
    field("instance", FieldType::Text, Described("name of this file without its ending; none for `renew.json`"),
        "tells the notices and alerts of several configurations on one host apart"),
    field("repo.dir", FieldType::HostPath, Described("directory of this file"),
        "git working tree, or a directory inside one"),
    field("repo.url", FieldType::GitUrl, Nothing,
        "cloned if the working tree does not exist"),
    field("repo.remote", FieldType::Remote, Is("origin"),
        "remote that is fetched"),
    field("repo.branch", FieldType::Branch, Is("main"),
        "branch that is followed"),
    field("repo.ssh_key_file", FieldType::HostPath, Nothing,
        "private key for this repository"),
    field("repo.known_hosts_file", FieldType::HostPath, Nothing,
        "ssh host keys that are trusted"),
    field("repo.token_file", FieldType::HostPath, Nothing,
        "file with an access token for https"),
    field("repo.allowed_signers", FieldType::HostPath, Nothing,
        "ssh allowed-signers file or OpenPGP keyring: only commits signed by one of them are deployed"),
    field("repo.fast_forward_only", FieldType::Bool, Described("`false`; `true` with `allowed_signers`"),
        "refuse a branch that moved backwards or was rewritten"),
    field("repo.submodules", FieldType::Bool, Is("false"),
        "bring submodules at the commits that the repository names; without it whatever leads into one is refused"),
    field("repo.splay", FieldType::duration(0), Is("0s"),
        "each host delays its scheduled fetches by a stable share of this, so that a fleet does not ask at once"),
    field("state_dir", FieldType::HostPath, Described("[outside the tree](../rules/host.md#the-state-directory), linked as `<repo.dir>/.renew`"),
        "everything renew remembers; private to its user"),
    field("run_on_start", FieldType::Bool, Is("false"),
        "run every service once when the daemon starts"),
    field("heal_on_events", FieldType::Bool, Is("true"),
        "the daemon listens to the engine's events and heals or reports a hang at once, not at the next scheduled run"),
    field("log_format", FieldType::Choice(choice::LogFormat::WORDS), Is("text"),
        "`text`, or `json` with one object per line"),
    field("workers", FieldType::Count(1, 256), Described("4, at most the number of services"),
        "runs that the daemon works on at the same time; those that wait do not count"),
    field("docker.host", FieldType::EngineHost, Described("`DOCKER_HOST`, the docker context in use, or the default socket"),
        "engine to talk to, `unix://` and a path"),
    field("docker.config_dir", FieldType::HostPath, Described("`DOCKER_CONFIG` or `~/.docker`"),
        "directory with docker's `config.json`: registry credentials"),
    field("control.socket", FieldType::HostPath, Described("`<state_dir>/renew.sock`"),
        "where the daemon listens for `renew status` and the like"),
    field("listen.address", FieldType::Address, Nothing,
        "address for the webhook, the metrics and the page, like `127.0.0.1:9000`; a port alone means loopback"),
    field("listen.secret_file", FieldType::HostPath, Nothing,
        "file with the webhook secret, at least 32 bytes; without it there is no webhook"),
    field("listen.metrics", FieldType::Bool, Is("false"),
        "serve `GET /metrics` for Prometheus"),
    field("listen.page", FieldType::Bool, Is("false"),
        "serve the read-only status page at `/`, and its counts at `/summary`"),
    field("web.url", FieldType::Url, Nothing,
        "address of the pages with a login in the browser, like `https://renew.example.org`; `{host}` is the host's short name"),
    field("web.listen", FieldType::Address, Nothing,
        "address on which the daemon serves these pages, like `172.17.0.1:9001`; a port alone means loopback"),
    field("notify", FieldType::Objects, NONE_YET,
        "receivers of notices; each entry has `url`, `url_file` or `command`"),
    field("notify[].url", FieldType::Url, Nothing,
        "gets a request for each notice; https, unless it is on this host or has `allow_http`"),
    field("notify[].url_file", FieldType::HostPath, Nothing,
        "file with the address, for one that holds a token"),
    field("notify[].allow_http", FieldType::Bool, Is("false"),
        "permit plain http to another host, as in a private network"),
    field("notify[].command", FieldType::List(&FieldType::Text), Nothing,
        "program with arguments, run with the notice on its input"),
    field("notify[].kind", FieldType::Choice(choice::NotifyKind::WORDS), Is("json"),
        "the receiving service: sets body, headers, method and length"),
    field("notify[].method", FieldType::Choice(choice::NotifyMethod::WORDS), Described("by `kind`"),
        "`POST` or `PUT`"),
    field("notify[].headers.*", FieldType::Header, Nothing,
        "a request header: its value, or an object whose `file` holds the value"),
    field("notify[].on", FieldType::List(&FieldType::Choice(choice::NotifyOn::WORDS)), Described("every event"),
        "which events"),
    field("notify[].template", FieldType::Text, Nothing,
        "text with placeholders, sent instead of the standard one"),
    field("heartbeat.url", FieldType::Url, Nothing,
        "asked with GET while the scheduler makes progress (dead man's switch)"),
    field("heartbeat.interval", FieldType::duration(1), Is("5m"),
        "how often"),
    field("outdated.schedule", FieldType::Schedule, Nothing,
        "when the daemon looks for newer tags of pinned images, and tells of new ones"),
    field("retention.age", FieldType::duration(1), Is("90d"),
        "how long rotated event files and saved local work are kept"),
    field("retention.count", FieldType::Count(1, 1_000_000), Is("20"),
        "how many rotated event files, and saved edits of the same files, are kept"),
    field("retention.bytes", FieldType::Size, Is("64MiB"),
        "space that events may take"),
    field("disk_floor", FieldType::Size, Is("1GiB"),
        "no pull or build when less would be free on the disk of docker's images, and a notice when a disk has less"),
    field("push.listen", FieldType::Address, Nothing,
        "address and port on which the daemon takes `renew push`, like `0.0.0.0:8766`"),
    field("push.follow", FieldType::Choice(choice::PushFollow::WORDS), Described("`both` with a remote, else `push`"),
        "`both`: a push is the target until the branch moves on; `push`: no remote is asked; `branch`: pushes are refused"),
    field("push.max_bytes", FieldType::Size, Is("256MiB"),
        "largest pack of one push"),
    field("self_update.enabled", FieldType::Bool, Is("false"),
        "look for new versions of renew without being asked"),
    field("self_update.interval", FieldType::duration(1), Is("6h"),
        "time between two looks"),
    field("self_update.source", FieldType::GitUrl, Nothing,
        "git repository whose `vX.Y.Z` tags are the versions"),
    field("self_update.url", FieldType::Text, Nothing,
        "address of the static binary, with `{version}` and `{target}`: https, http or file"),
    field("self_update.keys", FieldType::List(&FieldType::Text), NONE_YET,
        "minisign public keys, one of which must have signed the binary"),
    field("self_update.method", FieldType::Choice(choice::UpdateMethod::WORDS), Is("binary"),
        "`binary` downloads from `url`; `cargo` builds the tag"),
    field("self_update.channel", FieldType::Choice(choice::UpdateChannel::WORDS), Is("stable"),
        "`pre` also takes pre-releases"),
    field("self_update.mode", FieldType::Choice(choice::UpdateMode::WORDS), Is("apply"),
        "`notify`: announce a new version, install nothing"),
    field("self_update.windows", FieldType::List(&FieldType::Window), Described("always"),
        "when an update may begin"),
    field("self_update.splay", FieldType::duration(0), Is("24h"),
        "each host waits a stable share of this after it first sees a version"),
    field("self_update.from_push", FieldType::Bool, Is("false"),
        "let `renew push --include-self` order an update"),
    field("self_update.supervised", FieldType::Bool, Described("`true` in a systemd unit with `Restart=always`"),
        "something restarts the daemon, so it may exit for an update"),
    field("self_update.own_stack", FieldType::Bool, Is("false"),
        "in a container, deploy renew's own stack too, through a helper container"),
    field("services", FieldType::Objects, Required,
        "what to keep running; at least one"),
    field("services[].name", FieldType::Name, Described("required without `discover`"),
        "unique; letters, digits, `.`, `_`, `-`; also the key in the state"),
    field("services[].compose_files", FieldType::ComposeFiles, Described("required without `discover`"),
        "compose files or their folders, relative to `repo.dir`"),
    field("services[].discover", FieldType::RepoPath, Nothing,
        "in place of `name` and `compose_files`: a pattern of folders such as `apps/*`, or of files such as `apps/*.yaml`, each of which is a service"),
    field("services[].files", FieldType::List(&FieldType::Text), Described("those that compose finds"),
        "with `discover`: the names of the compose files of each folder, merged in this order as far as it has them"),
    field("services[].exclude", FieldType::List(&FieldType::RepoPath), NONE_YET,
        "names or patterns of folders that `discover` leaves out"),
    field("services[].on_removed", FieldType::Choice(choice::OnRemoved::WORDS), Is("down"),
        "when a discovered folder leaves git: `keep` leaves its containers running, `down` removes them and their networks"),
    field("services[].stack_settings", FieldType::Bool, Described("`true`; `false` with `contained`"),
        "read the settings under `x-renew` in the compose file"),
    field("services[].hosts", FieldType::List(&FieldType::HostGlob), Described("every host"),
        "host name patterns: the service exists only on these"),
    field("services[].profiles", FieldType::List(&FieldType::Profile), NONE_YET,
        "compose profiles to enable"),
    field("services[].schedule", FieldType::Schedule, Is("*/3 * * * *"),
        "when to sync: five cron fields, `@every DURATION`, `@hourly`, `@daily`, `@midnight`, `@weekly`, `@monthly`, `@yearly`, `@annually`"),
    field("services[].windows", FieldType::List(&FieldType::Window), Described("always"),
        "when changes may be made; outside, they wait, healing goes on").commit_may(Tighten),
    field("services[].mode", FieldType::Choice(choice::Mode::WORDS), Is("apply"),
        "`observe`: plan and report, change nothing").overridable(),
    field("services[].variable_files", FieldType::List(&FieldType::RepoPath), NONE_YET,
        "files of the repository, plain or encrypted, that feed `${…}` before the stack's `.env`; one below `{folder}/` counts for each stack that has it"),
    field("services[].env_file", FieldType::HostPath, Nothing,
        "secret file outside git, passed to compose after the project's own `.env`; a change of its content recreates the containers"),
    field("services[].env_command", FieldType::List(&FieldType::Text), Nothing,
        "program with arguments whose output is the env file instead, such as `sops` or `age`; runs in a copy of the commit being deployed"),
    field("services[].env_check_every", FieldType::duration(0), Is("0s"),
        "the daemon keeps the output of `env_command` this long, unless a commit touches the stack, a run is requested, or that output would cause a change"),
    field("services[].decrypt_command", FieldType::List(&FieldType::Text), Nothing,
        "program with arguments that prints an env file of the repository which sops has encrypted, such as `sops -d`; the path is appended"),
    field("services[].decrypt_files", FieldType::Bool, Is("false"),
        "containers get the plain text of the files of sops under `secrets:` and `configs:`, and of those mounted by themselves"),
    field("services[].encrypted_env", FieldType::Text, Nothing,
        "name of an encrypted file, such as `.env.sops`, that stands for the `.env` of each folder that has it"),
    field("services[].env_restart", FieldType::Choice(choice::EnvRestart::WORDS), Is("all"),
        "what new content of `env_file` or `env_command` recreates: `all` compose services, or those whose definition it `changed`").overridable(),
    field("services[].compose_project_name", FieldType::Project, Described("compose's own choice"),
        "compose project (`-p`); keeps existing volumes"),
    field("services[].recreate_on", FieldType::List(&FieldType::Choice(choice::Reason::WORDS)), Is("[\"image\",\"config\",\"files\"]"),
        "which difference leads to a recreate: `image`, `config`, `files`, and `unhealthy`").overridable().commit_may(Set),
    field("services[].files_action", FieldType::FilesAction, Is("recreate"),
        "what a changed mounted file leads to: `recreate`, `signal:HUP`, `none`").overridable().commit_may(Set),
    field("services[].heal", FieldType::Choice(choice::Heal::WORDS), Described("all but a stop on purpose since the boot"),
        "`all` also undoes a stop on purpose; `crashed` starts only what exited by itself; `none`").overridable().commit_may(Set),
    field("services[].image_check", FieldType::Choice(choice::ImageCheck::WORDS), Is("registry"),
        "`registry` asks for the digest behind a moving tag; `local` looks at local images only").overridable(),
    field("services[].image_check_every", FieldType::duration(0), Is("10m"),
        "the daemon asks for one image at most this often, unless a run is requested; `sync` asks every time"),
    field("services[].image_min_age", FieldType::duration(0), Is("0s"),
        "a moved tag is taken only after this host has seen one digest behind it for this long").overridable().commit_may(Tighten),
    field("services[].approval", FieldType::Choice(choice::Approval::WORDS), Is("never"),
        "which changes wait for `renew approve`: `never`, a `major` version, all new `images`, or `always`").overridable().commit_may(Tighten),
    field("services[].approval_by_commit", FieldType::Bool, Described("only `accepted` counts"),
        "with `true`, `approved` in a stack's `x-renew` also counts for the `approval` of renew.json; with `false`, not even `accepted` counts"),
    field("services[].build", FieldType::Bool, Described("those that come from no registry"),
        "build the images that have a `build:` section, from the commit being deployed; `false` leaves that to a person").overridable(),
    field("services[].remove_orphans", FieldType::Bool, Described("those that renew has deployed or adopted"),
        "remove the containers that git no longer runs, or stop them if they have an anonymous volume; `true` also removes those that somebody has added to the project"),
    field("services[].health.local_url", FieldType::Url, Nothing,
        "answers 2xx while this host's instance is healthy").commit_may(Set),
    field("services[].health.peer_urls", FieldType::List(&FieldType::Url), NONE_YET,
        "the same on the other hosts; this host drops itself"),
    field("services[].health.peers_required", FieldType::Count(0, 10_000), Described("1 if there are peers"),
        "fewer healthy peers than this refuse a restart"),
    field("services[].health.timeout", FieldType::duration(0), Is("5s"),
        "timeout of one health request"),
    field("services[].lease.url", FieldType::LeaseUrl, Nothing,
        "at most N hosts change at once: `etcd://a:2379,b:2379`, `etcds://…`, or the `http(s)://` address of a FleetLock server"),
    field("services[].lease.group", FieldType::LeaseGroup, Described("name of the service, with `-` for `_`"),
        "hosts with the same group share its slots"),
    field("services[].lease.slots", FieldType::Count(1, 1000), Is("1"),
        "N for etcd; a FleetLock server has its own"),
    field("services[].lease.id", FieldType::Text, Described("a hash of machine and service"),
        "names this holder; must differ on every host"),
    field("services[].lease.timeout", FieldType::duration(1), Is("5s"),
        "timeout of one request to the lease server"),
    field("services[].lease.ca_file", FieldType::HostPath, Described("the system's authorities"),
        "PEM file with the authorities that sign the lease server"),
    field("services[].lease.cert_file", FieldType::HostPath, Nothing,
        "PEM file with a client certificate for the lease server"),
    field("services[].lease.key_file", FieldType::HostPath, Nothing,
        "PEM file with the key of that certificate"),
    field("services[].verify.timeout", FieldType::duration(1), Is("2m"),
        "how long a changed service may take to become healthy, or wait for a dependency").commit_may(Set),
    field("services[].verify.soak", FieldType::duration(0), Is("10s"),
        "how long nothing may restart; a restart begins it anew").commit_may(Set),
    field("services[].verify.probation", FieldType::duration(0), Is("10m"),
        "restarts within this time still count against the change").commit_may(Set),
    field("services[].verify.ports", FieldType::Bool, Is("true"),
        "a container must listen on the published or routed ports on which the last good release did, and on one that takes their place in a label of Traefik").commit_may(Set),
    field("services[].verify.sites", FieldType::Bool, Is("true"),
        "a site that answered through this host's proxy before a change must answer after it, and one that stays silent needs a human").commit_may(Set),
    field("services[].verify.watch_sites", FieldType::Bool, Is("true"),
        "`verify.sites` also asks the sites between changes, every five minutes").commit_may(Set),
    field("services[].on_failure", FieldType::Choice(choice::OnFailure::WORDS), Is("auto"),
        "`auto` rolls back unless that could harm data; `rollback` also takes back what may have migrated data; `keep` rolls forward only").overridable().commit_may(Set),
    field("services[].update_order", FieldType::Choice(choice::UpdateOrder::WORDS), Is("together"),
        "`one_by_one` verifies each replica of a compose service before it replaces the next; `start_first` lets the old containers serve until the new ones are verified").overridable().commit_may(Set),
    field("services[].drain_command", FieldType::List(&FieldType::Text), Nothing,
        "with `start_first`: program with arguments that runs in the old container, to make its health check fail").overridable().commit_may(Set),
    field("services[].drain", FieldType::duration(0), Is("5s"),
        "with `start_first`: time for a proxy to drop the old container before it stops").overridable().commit_may(Set),
    field("services[].per_service.*.share_data", FieldType::Bool, Is("false"),
        "with `start_first`: the old and the new version may write to the same named volumes and binds").commit_may(Set),
    field("services[].per_service.*.snapshot", FieldType::Bool, Is("true"),
        "`false`: its new image takes no snapshot, and its failure takes no data back").commit_may(Set),
    field("services[].snapshot", FieldType::ListOrBool, Described("a live copy of all data, for which nothing stops"),
        "named volumes, and folders as the compose file writes them, that are copied with their containers stopped before an image changes, and go back if it fails; `true` copies all that it safely can, and `false` nothing").commit_may(Set),
    field("services[].snapshot_max_bytes", FieldType::Size, Is("5GiB"),
        "a change is blocked if its listed data would need more, where reflinks do not count; without a list, what does not fit is left out"),
    field("services[].pre_script", FieldType::RepoPath, Nothing,
        "run before anything stops, from the commit being deployed; failure refuses the change"),
    field("services[].clean_script", FieldType::RepoPath, Nothing,
        "run after a change; its failure is only reported"),
    field("services[].contained.allow", FieldType::List(&FieldType::Ask), Described("everything, without `contained`"),
        "what the stack may ask of the host beyond its own tree, networks and volumes; all else is refused"),
    field("services[].prune_images", FieldType::Bool, Is("true"),
        "remove images that renew itself superseded, except those of kept releases"),
    field("services[].keep_releases", FieldType::Count(1, 100), Is("2"),
        "good releases kept: the running version and the ones before; the previous version of each compose service stays for seven days"),
    field("services[].timeouts.git", FieldType::duration(1), Is("2m"),
        "deadline of one git command; a download may take up to an hour while data arrives"),
    field("services[].timeouts.pull", FieldType::duration(1), Is("15m"),
        "deadline of a pull, counted from its last progress"),
    field("services[].timeouts.build", FieldType::duration(1), Is("30m"),
        "deadline of one build"),
    field("services[].timeouts.up", FieldType::duration(1), Is("5m"),
        "deadline of compose up, plus the longest stop grace period"),
    field("services[].timeouts.script", FieldType::duration(1), Is("1m"),
        "deadline of a script"),
    field("services[].acknowledge", FieldType::List(&FieldType::Choice(warning::KEYS)), NONE_YET,
        "the same for one service; adds to the lists at the top and in `defaults`"),
];

/// Finds a field by its path; a path under `defaults` is that of the services' field.
pub fn find(path: &str) -> Option<&'static ConfigField> {
    static BY_PATH: LazyLock<HashMap<&str, &ConfigField>> =
        LazyLock::new(|| FIELDS.iter().chain(&OF_JOB).map(|field| (field.path, field)).collect());
    BY_PATH.get(path).copied()
}
