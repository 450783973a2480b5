//! An ext4 file system on a loop device for a sandbox's clone and state, whose power can be cut.

use std::path::PathBuf;
use std::process::Command;

use super::{Sandbox, needs, run};

/// The state of the file system's journal at a cut.
#[derive(Debug, Clone, Copy)]
pub enum Journal {
    /// The disk has only what was flushed.
    AsItIs,
    /// It has every name too, as within five seconds anyway. The content follows after thirty.
    Committed,
}

/// Stays mounted until the sandbox's guard removes it.
pub struct LoopDisk {
    root: PathBuf,
    id: String,
}

const MOUNT: &str = r#"
mount -o loop disk.img disk
for dir in "$id" state; do mkdir -p "disk/$dir"; mount --bind "disk/$dir" "$dir"; done
"#;

impl LoopDisk {
    /// Moves the clone and the state of a sandbox to a new disk. `None` without loop devices.
    pub fn under(sandbox: &Sandbox) -> Option<LoopDisk> {
        let has_device = std::path::Path::new("/dev/loop-control").exists();
        if !needs::root()
            || !needs::programs(&["mkfs.ext4"])
            || !needs::has("a loop device", has_device)
        {
            return None;
        }
        let disk = LoopDisk { root: sandbox.root().to_owned(), id: sandbox.id.clone() };
        disk.shell(&format!(
            r#"mkdir -p disk content; mkdir -pm 700 state; cp -a "$id" state content
            mkfs.ext4 -q -b 4096 -d content disk.img 32M; rm -r content
            {MOUNT}"#
        ));
        Some(disk)
    }

    /// Writes everything to the disk, as time does.
    pub fn settle(&self) {
        self.shell("sync --file-system disk");
    }

    /// Copies the image beneath the mounted disk, which has just what a real disk would keep.
    pub fn cut(&self, journal: Journal) {
        if let Journal::Committed = journal {
            self.shell("rm -f disk/other; echo >disk/other; sync disk/other");
        }
        self.shell("cp --sparse=always disk.img cut.img");
    }

    /// Mounts the copy of the last cut in place of the disk.
    pub fn boot(&self) {
        self.shell(&format!(r#"umount -l "$id" state disk; mv cut.img disk.img; {MOUNT}"#));
    }

    fn shell(&self, script: &str) {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-euc", script]).current_dir(&self.root).env("id", &self.id);
        run(shell).expect(0);
    }
}
