//! The text and JSON output of `renew validate`, for files in a real directory.

use std::fs;
use std::path::PathBuf;

use chrono::{DateTime, FixedOffset, Utc};
use renew::cli::printing::group::Detail;
use renew::cli::printing::screen::Screen;
use renew::cli::validate::{Layout, ValidateOptions, ValidationReport, report, run};
use renew_core::config::ConfigFile;
use tempfile::TempDir;

use crate::stopwatch;

/// A directory with a renew.json and files of the repository.
struct Sandbox {
    dir: TempDir,
}

impl Sandbox {
    fn new(config: &str, files: &[(&str, &str)]) -> Sandbox {
        let sandbox = Sandbox { dir: tempfile::tempdir().expect("a directory") };
        sandbox.write("renew.json", config);
        for (path, text) in files {
            sandbox.write(path, text);
        }
        sandbox
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.dir.path().join(path);
        fs::create_dir_all(path.parent().expect("a parent")).expect("directories");
        fs::write(path, text).expect("a file");
    }

    fn config(&self) -> PathBuf {
        self.dir.path().join("renew.json")
    }

    fn report(&self) -> ValidationReport {
        let zone = FixedOffset::east_opt(3_600).expect("an offset");
        report(&ConfigFile::named(self.config()), now(), &zone, &["node1".to_owned()])
    }

    /// Exit code, standard output, standard error.
    fn run(&self, json: bool) -> (u8, String, String) {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let options =
            ValidateOptions { config: Some(ConfigFile::named(self.config())), json, schema: false };
        let code = run(
            Layout { screen: Screen::NARROW, detail: Detail::Brief },
            &[],
            &options,
            now(),
            &mut out,
            &mut err,
        );
        let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
        (code, text(out), text(err))
    }
}

fn now() -> DateTime<Utc> {
    "2026-01-01T12:00:00Z".parse().expect("a time")
}

fn said(findings: &[renew_core::config::Diagnostic]) -> Vec<String> {
    findings.iter().map(|d| format!("{}:{} {}: {}", d.line, d.column, d.path, d.message)).collect()
}

const ONE: &str =
    r#"{"services": [{"name": "web", "compose_files": ["c.yml"], "schedule": "@every 90s"}]}"#;

#[test]
fn a_good_file_prints_stacks_and_five_times_with_their_offset() {
    let sandbox = Sandbox::new(ONE, &[("c.yml", "services: {}\n")]);
    let report = sandbox.report();
    assert!(report.errors.is_empty() && report.warnings.is_empty(), "{report:?}");
    assert_eq!(report.services[0].next.len(), 5);
    assert!(report.services[0].next.iter().all(|time| time.ends_with("+01:00")), "{report:?}");

    let (code, out, err) = sandbox.run(false);
    assert_eq!((code, err.as_str()), (0, ""));
    assert!(
        out.contains("SERVICE") && out.contains("c.yml") && out.contains("@every 90s"),
        "{out}"
    );
    assert!(out.ends_with("1 service, 0 warnings, 0 errors\n"), "{out}");
}

#[test]
fn json_is_one_document_with_the_public_keys() {
    let sandbox = Sandbox::new(ONE, &[("c.yml", "")]);
    let (code, out, err) = sandbox.run(true);
    assert_eq!((code, err.as_str(), out.lines().count()), (0, "", 1));
    let value: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    let keys: Vec<&String> = value["services"][0].as_object().expect("an object").keys().collect();
    assert_eq!(keys, ["name", "next", "schedule", "stacks"]);
    assert_eq!(value["services"][0]["stacks"], serde_json::json!([["c.yml"]]));
    for time in value["services"][0]["next"].as_array().expect("a list") {
        DateTime::parse_from_rfc3339(time.as_str().expect("text")).expect("RFC 3339");
    }
    assert_eq!(value["warnings"], serde_json::json!([]));

    sandbox.write("renew.json", "{\"services\": [{\"name\": 1}]}");
    let (code, out, err) = sandbox.run(true);
    assert_eq!((code, err.as_str()), (1, ""));
    let value: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!(value["services"], serde_json::json!([]));
    let keys: Vec<&String> = value["errors"][0].as_object().expect("an object").keys().collect();
    assert_eq!(keys, ["column", "file", "hint", "line", "message", "path"]);
}

#[test]
fn errors_are_file_line_column_path() {
    let sandbox = Sandbox::new("{\n \"services\": [],\n \"wrkers\": 1}", &[]);
    let (code, out, _) = sandbox.run(false);
    let path = sandbox.config();
    assert_eq!(code, 1);
    assert!(
        out.contains(&format!("{}:2:14: services: names no service\n", path.display())),
        "{out}"
    );
    assert!(out.contains(&format!("{}:3:2: wrkers: unknown key \"wrkers\"\n", path.display())));
    assert!(out.contains("  hint: did you mean \"workers\"?\n"), "{out}");
}

#[test]
fn missing_files_and_unlisted_overrides_are_reported() {
    let config = "{\"services\": [{\"name\": \"web\",\n\"compose_files\": [\"a/c.yml\", \"b/c.yml\", \"d\"],\n\"pre_script\": \"s.sh\"}]}";
    let sandbox =
        Sandbox::new(config, &[("a/c.yml", ""), ("a/compose.override.yml", ""), ("d/x", "")]);
    let report = sandbox.report();
    let dir = sandbox.dir.path().display();
    assert_eq!(
        said(&report.errors),
        [
            format!("2:30 services[0].compose_files[1]: {dir}/b/c.yml does not exist"),
            format!(
                "2:41 services[0].compose_files[2]: {dir}/d is a folder without a compose file"
            ),
            format!("3:15 services[0].pre_script: {dir}/s.sh does not exist"),
        ]
    );
    let overrides = "2:19 services[0].compose_files[0]: a/compose.override.yml lies beside it and is not listed";
    assert_eq!(said(&report.warnings)[0], overrides);

    let listed = config.replace("\"b/c.yml\"", "\"a/compose.override.yml\"");
    sandbox.write("renew.json", &listed);
    assert!(
        !said(&sandbox.report().warnings).iter().any(|warning| warning.contains("lies beside"))
    );
}

#[test]
fn a_folder_stands_for_the_files_that_compose_finds_in_it() {
    let files = [
        "compose.yml",
        "apps/a/compose.yaml",
        "apps/a/docker-compose.yml",
        "apps/a/docker-compose.override.yml",
        "apps/a/prod.yml",
        "apps/b.example/docker-compose.yaml",
        "apps/Composefile",
    ];
    let sandbox = Sandbox::new("", &files.map(|file| (file, "")));
    let write = |entries: &str| {
        let service = format!("{{\"name\": \"web\",\n\"compose_files\": {entries}}}");
        sandbox.write("renew.json", &format!("{{\"services\": [{service}]}}"));
    };
    let a = "apps/a/compose.yaml+apps/a/docker-compose.override.yml";
    let b = "apps/b.example/docker-compose.yaml";
    for (entries, expected) in [
        (r#"".""#, "compose.yml".to_owned()),
        (r#""apps/a/""#, a.to_owned()),
        (r#"["apps/a", "./apps/b.example"]"#, format!("{a} {b}")),
        (r#"[["apps/a", "apps/b.example"]]"#, format!("{a}+{b}")),
        (r#"["apps/a", "apps/a/prod.yml", "apps/a/compose.yaml"]"#, format!("{a}+apps/a/prod.yml")),
        (r#"["apps/Composefile"]"#, "apps/Composefile".to_owned()),
    ] {
        write(entries);
        let report = sandbox.report();
        assert!(report.errors.is_empty() && report.warnings.is_empty(), "{entries}: {report:?}");
        let stacks: Vec<String> = report.services[0].stacks.iter().map(|it| it.join("+")).collect();
        assert_eq!(stacks.join(" "), expected, "{entries}");
    }
    write(r#"["apps", "gone"]"#);
    let dir = sandbox.dir.path().display();
    assert_eq!(
        said(&sandbox.report().errors),
        [
            format!(
                "2:19 services[0].compose_files[0]: {dir}/apps is a folder without a compose file"
            ),
            format!("2:27 services[0].compose_files[1]: {dir}/gone does not exist"),
        ]
    );
}

#[test]
fn a_link_out_of_the_repository_is_refused() {
    let sandbox = Sandbox::new(ONE, &[]);
    let outside = tempfile::tempdir().expect("a directory");
    fs::write(outside.path().join("c.yml"), "").expect("a file");
    std::os::unix::fs::symlink(outside.path().join("c.yml"), sandbox.dir.path().join("c.yml"))
        .expect("a link");
    let errors = said(&sandbox.report().errors);
    assert!(errors.len() == 1 && errors[0].contains("leads out of the repository"), "{errors:?}");
}

#[test]
fn stacks_that_share_a_project_name_are_reported() {
    let config = "{\"services\": [{\"name\": \"a\", \"compose_files\": [\"a/app/c.yml\"]},\n{\"name\": \"b\", \"compose_files\": [\"b/app/c.yml\"]}]}";
    let sandbox = Sandbox::new(config, &[("a/app/c.yml", ""), ("b/app/c.yml", "")]);
    let expected =
        "2:33 services[1].compose_files[0]: shares the compose project \"app\" with \"a\"";
    assert_eq!(said(&sandbox.report().warnings), [expected]);
    sandbox.write("b/app/c.yml", "name: other\nservices: {}\n");
    assert!(sandbox.report().warnings.is_empty());
    assert_eq!(sandbox.report().services[1].projects, ["other"]);
    sandbox.write("b/app/.env", "COMPOSE_PROJECT_NAME=a\nexport COMPOSE_PROJECT_NAME = from-env\n");
    assert_eq!(sandbox.report().services[1].projects, ["from-env"]);
    sandbox.write("b/app/.env", "SITE=north\nCOMPOSE_PROJECT_NAME=${SITE}-$SITE-${ROOM:-1}\n");
    assert_eq!(sandbox.report().services[1].projects, ["north-north-1"]);
}

#[test]
fn files_listed_only_in_compose_file_get_a_warning() {
    let config = "{\"services\": [{\"name\": \"a\", \"compose_files\": [\"a/c.yml\"]}]}";
    let sandbox = Sandbox::new(config, &[("a/c.yml", ""), ("a/prod.yml", "")]);
    sandbox.write("a/.env", "COMPOSE_FILE=c.yml\n");
    assert!(sandbox.report().warnings.is_empty());
    sandbox.write("a/.env", "COMPOSE_FILE=c.yml:prod.yml\n");
    let expected = "1:47 services[0].compose_files[0]: a/.env says COMPOSE_FILE=c.yml:prod.yml, which is not used";
    assert_eq!(said(&sandbox.report().warnings), [expected]);
}

#[test]
fn a_file_for_another_machine_can_be_checked() {
    let config = ONE.replacen('{', "{\"repo\": {\"dir\": \"/no/such/dir\"}, ", 1);
    let report = Sandbox::new(&config, &[]).report();
    assert!(report.errors.is_empty(), "{report:?}");
    assert_eq!(
        said(&report.warnings),
        ["1:1 repo.dir: /no/such/dir is not a directory on this machine"]
    );
}

#[test]
fn a_thousand_services_are_validated_quickly() {
    let services: Vec<String> = (0..1_000)
        .map(|n| format!("{{\"name\": \"s{n}\", \"compose_files\": [\"s{n}/compose.yml\"], \"hosts\": [\"h{n}\"]}}"))
        .collect();
    let sandbox = Sandbox::new(&format!("{{\"services\": [{}]}}", services.join(",\n")), &[]);
    for n in 0..1_000 {
        sandbox.write(&format!("s{n}/compose.yml"), "services: {}\n");
    }
    let (report, took) = stopwatch::timed(|| sandbox.report());
    println!("{took:?}");
    assert!(report.errors.is_empty() && report.warnings.is_empty());
    assert!(took.as_secs() < 5, "an unoptimised build took {took:?}");
}

#[test]
fn an_unreachable_quorum_is_reported() {
    for (peers, required, warns) in [
        ("\"http://node2/\"", 1, false),
        ("\"http://node1/\", \"http://node2/\"", 1, false),
        ("\"http://node1/\", \"http://node2/\"", 2, true),
        ("\"http://localhost/\", \"http://127.0.0.1/\", \"http://[::1]/\"", 1, true),
        ("\"http://127.0.0.2/\"", 1, false),
        ("", 1, true),
    ] {
        let config = format!(
            "{{\"services\": [{{\"name\": \"web\", \"compose_files\": [\"c.yml\"],\n\"health\": {{\"peer_urls\": [{peers}], \"peers_required\": {required}}}}}]}}"
        );
        let sandbox = Sandbox::new(&config, &[("c.yml", "")]);
        let found = said(&sandbox.report().warnings);
        let named = found.iter().any(|w| w.starts_with("2:11 services[0].health: peers_required"));
        assert_eq!(named, warns, "{peers} {required}: {found:?}");
    }
}

#[test]
fn the_output_fits_eighty_columns() {
    let files: Vec<String> =
        (0..9).map(|n| format!("\"a-long-directory-name/compose.part-{n}.yml\"")).collect();
    let config = format!(
        "{{\"services\": [{{\"name\": \"{}\", \"compose_files\": [{}], \"schedule\": \"@every 90s\"}}]}}",
        "n".repeat(60),
        files.join(", ")
    );
    let sandbox = Sandbox::new(&config, &[]);
    for n in 0..9 {
        sandbox.write(&format!("a-long-directory-name/compose.part-{n}.yml"), "");
    }
    let (code, out, _) = sandbox.run(false);
    assert_eq!(code, 0, "{out}");
    assert!(out.lines().all(|line| line.chars().count() <= 80), "{out}");
}

#[test]
fn a_missing_file_is_reported_with_the_searched_paths() {
    let sandbox = Sandbox::new(ONE, &[]);
    fs::remove_file(sandbox.config()).expect("removed");
    let (code, out, _) = sandbox.run(true);
    let value: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!((code, value["errors"].as_array().map(Vec::len)), (1, Some(1)), "{out}");
}

#[test]
fn a_schedule_that_never_fires_in_a_window_is_reported() {
    let service = |windows: &str, schedule: &str| {
        format!(
            r#"{{"services": [{{"name": "web", "compose_files": ["c.yml"],
  "windows": [{windows}], "schedule": "{schedule}"}}]}}"#
        )
    };
    let warnings = |windows: &str, schedule: &str| {
        let sandbox = Sandbox::new(&service(windows, schedule), &[("c.yml", "services: {}\n")]);
        said(&sandbox.report().warnings)
    };
    // Local time is an hour ahead of UTC here.
    assert_eq!(
        warnings("\"daily 02:00-04:00\"", "0 12 * * *"),
        ["2:14 services[0].windows: its schedule (0 12 * * *) never fires in a window"]
    );
    for (windows, schedule) in [
        ("\"daily 02:00-04:00\"", "0 3 * * *"),
        ("\"Mon 01:00-01:30\", \"daily 12:00-13:00\"", "0 12 * * *"),
        ("", "0 12 * * *"),
        ("\"Mon 02:00-04:00\"", "*/3 * * * *"),
    ] {
        assert_eq!(warnings(windows, schedule), [""; 0], "{windows} {schedule}");
    }
}

#[test]
fn insecure_settings_get_a_warning() {
    use std::os::unix::fs::PermissionsExt;
    let config = r#"{"repo": {"url": "http://git.example.org/x"},
        "services": [{"name": "a", "compose_files": ["a/compose.yml"], "env_file": "a.env"}]}"#;
    let sandbox = Sandbox::new(config, &[]);
    sandbox.write("a/compose.yml", "services: {web: {volumes: ['.:/own', '..:/all']}}");
    sandbox.write("a.env", "");
    let open = std::fs::Permissions::from_mode(0o666);
    std::fs::set_permissions(sandbox.config().with_file_name("a.env"), open).expect("a mode");
    let warnings = said(&sandbox.report().warnings);
    assert_eq!(warnings.len(), 3, "{warnings:?}");
    for words in ["without encryption", "a.env can be written", "\"..\" reaches the git directory"]
    {
        assert!(warnings.iter().any(|warning| warning.contains(words)), "{words}: {warnings:?}");
    }
}

/// Sixty stacks that each have an override file, under a schedule and a window that do not meet.
fn sixty(top: &str, defaults: &str, own: &str) -> Sandbox {
    let service = |n| {
        let own = if n == 22 { own } else { "" };
        format!(r#"{{{own}"name": "app{n}", "compose_files": ["app{n}/c.yml"]}}"#)
    };
    let services = (0..60).map(service).collect::<Vec<_>>().join(",\n");
    let config = format!(
        r#"{{{top}"defaults": {{{defaults}"schedule": "0 12 * * *", "windows": ["daily 02:00-02:01"]}},
        "services": [{services}]}}"#
    );
    let sandbox = Sandbox::new(&config, &[]);
    for n in 0..60 {
        sandbox.write(&format!("app{n}/c.yml"), "");
        sandbox.write(&format!("app{n}/compose.override.yml"), "");
    }
    sandbox
}

#[test]
fn sixty_stacks_get_one_schedule_and_each_hint_once_and_are_called_by_name() {
    let sandbox = sixty("", "", "");
    for n in 20..30 {
        fs::remove_file(sandbox.dir.path().join(format!("app{n}/c.yml"))).expect("removed");
    }
    let (code, out, _) = sandbox.run(false);
    assert!(code == 1 && out.lines().count() < 120 && !out.contains("services["), "{out}");
    for (part, count) in [
        ("60 services  0 12 * * *", 1),
        ("app0: defaults.windows: its schedule", 1),
        ("is not listed (override_unlisted)", 1),
        ("and 59 more like it", 2),
        (": app22: compose_files[0]: ", 1),
        ("does not exist", 10),
        ("hint: ", 3),
        ("60 services, 120 warnings, 10 errors", 1),
    ] {
        assert_eq!(out.matches(part).count(), count, "{part} in {out}");
    }
    let json: serde_json::Value = serde_json::from_str(&sandbox.run(true).1).expect("JSON");
    let warning = ["path", "service", "reason"].map(|key| json["warnings"][82][key].as_str());
    assert_eq!(warning, ["services[22].compose_files[0]", "app22", "override_unlisted"].map(Some));
}

#[test]
fn warnings_are_acknowledged_for_all_services_or_for_one_and_errors_never() {
    let list = |key: &str| format!(r#""acknowledge": ["{key}"], "#);
    let (missed, unlisted, idle) =
        (list("window_missed"), list("override_unlisted"), list("no_effect"));
    let lease = r#""lease": {"group": "g"}, "#;
    for (top, defaults, own, left) in [
        ("", "", lease, 121),
        ("", "", &*format!("{idle}{lease}"), 120),
        (&*idle, "", lease, 120),
        ("", "", &*missed, 119),
        (&*missed, "", "", 60),
        ("", &*missed, &*unlisted, 59),
        (&*missed, &*unlisted, "", 0),
    ] {
        let report = sixty(top, defaults, own).report();
        assert_eq!(
            (report.warnings.len(), report.errors),
            (left, vec![]),
            "{top}|{defaults}|{own}"
        );
    }
    for (key, expected) in [
        ("window_mised", "is not the key of a warning\n  hint: did you mean \"window_missed\"?"),
        ("not_allowed", "is an error or a refusal, and cannot be silenced"),
    ] {
        let (code, out, _) = sixty("", "", &list(key)).run(false);
        let expected = format!(": app22: acknowledge[0]: \"{key}\" {expected}");
        assert!(code == 1 && out.contains(&expected), "{out}");
    }
}

#[test]
fn what_loads_and_cannot_be_meant_gets_a_warning_under_the_pattern_of_its_entry() {
    for (fields, file, expected) in [
        ("", "apps/b/docker-compose.yml.yaml", "discover: compose does not find apps/b/docker-"),
        ("", "apps/b/Compose.yaml", "discover: compose does not find apps/b/Compose.yaml"),
        ("", "apps/b/compose.yam", "discover: compose does not find apps/b/compose.yam"),
        ("", "apps/b/composer.json", ""),
        ("", "apps/a/compose.dev.yml", ""),
        (r#", "exclude": "b""#, "apps/b/compose.yam", ""),
        (r#", "acknowledge": "no_effect""#, "apps/b/compose.yam", ""),
        (r#", "env_file": "/etc/{Name}.env""#, "x", "env_file: has a placeholder"),
        (r#", "env_command": ["cat", "{NAME}"]"#, "x", "env_command[1]: has a placeholder"),
        (r#", "env_command": ["sh", "-c", "cat ${NAME} {name}"]"#, "x", ""),
        (r#", "decrypt_command": ["sops -d"]"#, "x", "decrypt_command[0]: is taken as the name"),
        (r#", "decrypt_command": ["/opt/my tools/open"]"#, "x", ""),
    ] {
        let config = format!(r#"{{"services": [{{"discover": "apps/*"{fields}}}]}}"#);
        let sandbox = Sandbox::new(&config, &[("apps/a/compose.yaml", ""), (file, "")]);
        let (code, out, _) = sandbox.run(false);
        let is_as_expected = match expected {
            "" => out.contains(" 0 warnings"),
            _ => out.contains(" 1 warning,") && out.contains(&format!(": apps/*: {expected}")),
        };
        assert!(code == 0 && is_as_expected, "{fields} {file}: {out}");
    }
}
