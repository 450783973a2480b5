//! Tells whether the command of a unit, timer or cron job runs renew with a given configuration.

use std::path::Path;

use super::load::ConfigFile;
use renew_base::sys::disk::fs::real;
use renew_base::sys::process::shell_text::{calls, code, with_scripts, words};

/// Returns true if a command, or a script that it names, runs `renew sync` with `config`.
pub fn syncs(command: &str, config: &Path) -> bool {
    let mut before = String::new();
    for line in code(&with_scripts(command).replace("\\\n", " ")) {
        if calls(line, "renew", &["sync"]) && selects(&before, line, config) {
            return true;
        }
        before.extend([line, "\n"]);
    }
    false
}

/// Returns true if the call of renew in `line` reads `config`. Its working directory is taken to be
/// any folder that the line, or the text `before` it, names.
pub fn selects(before: &str, line: &str, config: &Path) -> bool {
    let args = words(line).skip_while(|word| !word.ends_with("renew"));
    let named = args.skip_while(|word| !["--config", "-c"].contains(word)).nth(1);
    let paths = words(before).chain(words(line)).map(Path::new);
    let mut folders: Vec<&Path> =
        paths.filter(|path| path.is_absolute() && path.is_dir()).collect();
    if folders.is_empty() {
        folders.push(Path::new("/"));
    }
    let mut files = folders.into_iter().filter_map(|folder| match named {
        Some(named) => Some(folder.join(named)),
        None => Some(ConfigFile::find(folder)?.path),
    });
    files.any(|file| real(&file) == real(config))
}

#[cfg(test)]
mod tests {
    use super::syncs;
    use renew_base::sys::disk::files::Files;

    #[test]
    fn a_job_counts_if_it_syncs_this_configuration() {
        let dir = tempfile::tempdir().unwrap();
        let (config, here) = (dir.path().join("renew.json"), dir.path().display().to_string());
        Files::OWN.write(&config, b"{}").unwrap();
        let script = format!("renew -c /other.json sync\ncd {here}\nrenew \\\n sync\n");
        Files::OWN.write(&dir.path().join("both.sh"), script.as_bytes()).unwrap();
        for (line, expected) in [
            ("/usr/bin/renew --config HERE/renew.json sync", true),
            ("*/3 * * * * root sh -c 'cd HERE; renew sync'", true),
            ("@daily root HERE/both.sh", true),
            ("cd /usr; renew sync", false),
            ("cd HERE; renew sync --config=other.json", false),
            ("cd HERE; certbot -q renew", false),
            ("cd HERE; sync; renew status", false),
        ] {
            assert_eq!(syncs(&line.replace("HERE", &here), &config), expected, "{line}");
        }
    }
}
