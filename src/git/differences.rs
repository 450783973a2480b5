//! In which paths the working tree differs from a commit. Looks at content, not at times, and
//! changes nothing, not even the index.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use super::objects::SUBMODULE;
use super::worktree_hash::OnDisk;
use super::{Blob, Commit, Git};
use crate::problem::{Cause, Problem};

/// One path in which the working tree differs from the target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    /// The path inside the repository.
    pub path: String,
    /// What it is in the target; nothing when the target does not have it.
    pub to: Option<Blob>,
    /// What it is in the index, if the index has it.
    pub(super) indexed: Option<Blob>,
    /// What its file was, if it had to be looked into; it was expected to be as in the target.
    pub(super) on_disk: Option<Box<OnDisk>>,
    /// The path to the byte: a name need not be UTF-8.
    pub(super) name: OsString,
    /// Whether the file is as in the target already, and only the index says otherwise.
    pub(super) in_place: bool,
}

impl Move {
    /// Whether the file itself is otherwise than in the target. After an undo it is not, though the index
    /// has what the branch says: to write it once more would only give it another inode and time.
    #[must_use]
    pub fn is_of_the_file(&self) -> bool {
        !self.in_place
    }

    /// The same once the index was taught its target, as [`Git::follow`] does for what stays. Nothing
    /// where that may settle it: the file is as in the target already, or somebody else's to move.
    #[must_use]
    pub fn taught(&self) -> Option<Move> {
        let elsewhere = self.to.as_ref().is_some_and(|to| to.mode == SUBMODULE);
        if self.on_disk.is_some() || elsewhere {
            return None;
        }
        let mut taught = self.clone();
        if let (Some(to), Some(indexed)) = (&self.to, &mut taught.indexed) {
            indexed.clone_from(to);
        }
        Some(taught)
    }
}

impl Git<'_> {
    /// Every tracked path in which the working tree differs from `target`; one git process when
    /// there is none.
    ///
    /// # Errors
    /// When git cannot compare, or a merge is in progress.
    pub fn differences(&self, target: &Commit) -> Result<Vec<Move>, Problem> {
        let raw = self.raw_diff(&[&target.id])?;
        let submodules = self.named_here();
        if raw.is_empty() && submodules.is_empty() {
            return Ok(Vec::new());
        }
        let names: BTreeSet<&OsStr> =
            raw.iter().map(|line| &line.name).chain(&submodules).map(OsString::as_os_str).collect();
        let index = self.index(&|name| names.contains(name))?;
        if let Some(name) = &index.conflict {
            return Err(self.unmerged(name));
        }
        // A file that was only touched, or copied with the tree, is listed too: look inside.
        let doubtful: Vec<(&OsStr, &Blob)> = raw
            .iter()
            .filter(|line| is_zero(&line.new.oid))
            .filter_map(|line| Some((line.name.as_os_str(), line.old.as_ref()?)))
            .filter(|(_, blob)| blob.mode != SUBMODULE)
            .collect();
        let disk = self.disk_oids(&doubtful)?;
        let to_move = |line: &RawLine| Move {
            path: line.name.to_string_lossy().into_owned(),
            to: line.old.clone(),
            indexed: index.paths.get(&line.name).cloned(),
            on_disk: disk.get(line.name.as_os_str()).cloned().map(Box::new),
            name: line.name.clone(),
            in_place: self.is_in_place(line, disk.get(line.name.as_os_str())),
        };
        let is_settled = |line: &&RawLine| {
            // Index and file may be what the commit says after all.
            index.paths.get(&line.name) == line.old.as_ref()
                && self.is_in_place(line, disk.get(line.name.as_os_str()))
        };
        let mut moves: Vec<Move> = raw.iter().filter(|l| !is_settled(l)).map(to_move).collect();
        for name in submodules.into_iter().filter(|name| raw.iter().all(|l| l.name != *name)) {
            // The index has what the target has; the folder may not.
            let Some(blob) = index.paths.get(&name).filter(|b| b.mode == SUBMODULE) else {
                continue;
            };
            if self.is_submodule_at(&name, blob) {
                continue;
            }
            let (to, indexed) = (Some(blob.clone()), Some(blob.clone()));
            let path = name.to_string_lossy().into_owned();
            let change = Move { path, to, indexed, on_disk: None, name, in_place: false };
            if self.can_come(&change, target)? {
                moves.push(change);
            }
        }
        Ok(moves)
    }

    /// Whether a path is what the commit says, whatever the index has.
    fn is_in_place(&self, line: &RawLine, on_disk: Option<&OnDisk>) -> bool {
        let Some(old) = &line.old else { return false };
        match old.mode == SUBMODULE {
            true => self.is_submodule_at(&line.name, old),
            false => old.mode == line.new.mode && on_disk.is_some_and(|file| file.oid == old.oid),
        }
    }

    /// `git diff-index --raw` of the working tree against a commit, with more arguments. Of submodules with a
    /// repository in their folder only the index is compared: what is in there may be a container's, and git
    /// would read its settings, and fail where they are nonsense.
    pub(super) fn raw_diff(&self, args: &[&str]) -> Result<Vec<RawLine>, Problem> {
        let fixed = ["diff-index", "--raw", "-z", "--no-abbrev", "--no-renames"];
        let submodules = match args.contains(&"--cached") {
            true => Vec::new(),
            false => self.repositories_here(),
        };
        if submodules.is_empty() {
            let done = self.check(&[&fixed[..], args, &["--"]].concat())?;
            return Ok(parse_raw(&done.stdout));
        }
        let words = |more: &[&str]| -> Vec<OsString> {
            fixed.iter().chain(args).chain(more).map(OsString::from).collect()
        };
        let mut git = self.clone();
        git.env.push(("GIT_LITERAL_PATHSPECS".to_owned(), "0".into()));
        let but = submodules.iter().map(|path| {
            let mut but = OsString::from(":(exclude,literal)");
            but.push(path);
            but
        });
        let done = git.check(&words(&["--", "."]).into_iter().chain(but).collect::<Vec<_>>())?;
        let mut lines = parse_raw(&done.stdout);
        let these = words(&["--cached", "--"]).into_iter().chain(submodules);
        lines.extend(parse_raw(&self.check(&these.collect::<Vec<_>>())?.stdout));
        Ok(lines)
    }

    fn unmerged(&self, name: &OsStr) -> Problem {
        let top = self.top.display();
        Problem::setup(
            Cause::Unmerged,
            format!("{} has a merge conflict in {top}", name.to_string_lossy()),
            format!("finish that merge, or give it up: `git -C {top} merge --abort`"),
        )
    }
}

/// One record of `git diff-index --raw -z`: the old side is the commit, the new side the files.
#[derive(Debug)]
pub(super) struct RawLine {
    /// What the commit has.
    pub(super) old: Option<Blob>,
    /// What the tree or the index has; its object id is zero when the file has to be looked at.
    pub(super) new: Blob,
    /// The path.
    pub(super) name: OsString,
}

fn is_zero(oid: &str) -> bool {
    oid.bytes().all(|byte| byte == b'0')
}

pub(super) fn parse_raw(bytes: &[u8]) -> Vec<RawLine> {
    let mut parts = bytes.split(|byte| *byte == 0);
    let mut lines = Vec::new();
    while let (Some(head), Some(name)) = (parts.next(), parts.next()) {
        let head = String::from_utf8_lossy(head);
        let fields: Vec<&str> = head.trim_start_matches(':').split(' ').collect();
        let [old_mode, new_mode, old_oid, new_oid, _] = fields[..] else { continue };
        let blob = |mode: &str, oid: &str| Blob { mode: mode.to_owned(), oid: oid.to_owned() };
        lines.push(RawLine {
            old: (!is_zero(old_mode)).then(|| blob(old_mode, old_oid)),
            new: blob(new_mode, new_oid),
            name: OsStr::from_bytes(name).to_owned(),
        });
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::parse_raw;

    #[test]
    fn raw_differences_are_read() {
        let zero = "0".repeat(40);
        let text = format!(
            ":100644 100644 aa {zero} M\0a b.txt\0:100644 000000 bb {zero} D\0gone\0\
             :000000 100644 {zero} cc A\0new\0"
        );
        let lines = parse_raw(text.as_bytes());
        let got: Vec<_> = lines.iter().map(|l| format!("{} {:?}", l.new.mode, l.name)).collect();
        assert_eq!(got, [r#"100644 "a b.txt""#, r#"000000 "gone""#, r#"100644 "new""#]);
        assert_eq!(lines[0].old.as_ref().map(|old| old.oid.as_str()), Some("aa"));
        assert_eq!(lines[2].old, None);
        assert_eq!(lines[2].new.oid, "cc");
    }
}
