//! A machine booted by a real systemd, in its own pid, mount and isolated network namespaces. Its
//! root is an overlay on this host's, discarded at power-off; the sandbox's folder persists. The
//! sandbox's guard powers it off.

use std::fs;
use std::process::Command;

use rustix::process::Signal;

use super::process::Output;
use super::{Running, Sandbox, binary, project, run, wait_for};

/// Executes unshare(1), which holds the machine's namespaces. Its arguments name the sandbox, so
/// that the guard recognises it. Its cgroup is the machine's root cgroup.
const HOLDER: &str = r#"
own=$1 id=$2 boot=$3
tree=/sys/fs/cgroup/unified
[ -d "$tree" ] || tree=/sys/fs/cgroup
mkdir -p "$tree/$id-machine"
echo $$ >"$tree/$id-machine/cgroup.procs"
echo $$ >"$own/holder"
exec unshare --mount --pid --uts --ipc --net --cgroup --fork --kill-child=KILL \
    /bin/sh -euc "$boot" boot "$@"
"#;

/// Assembles the machine's file system and executes systemd. Kernel interfaces that are shared with
/// the host are read-only.
const BOOT: &str = r#"
own=$1 sandbox=$4 renew=$5 unit=$6
ip link set lo up
mkdir -p "$own/data" "$own/root"
mountpoint -q "$own/data" || mount -t tmpfs tmpfs "$own/data"
mkdir -p "$own/data/upper" "$own/data/work"
root=$own/root
mount -t overlay overlay \
    -o "lowerdir=/,upperdir=$own/data/upper,workdir=$own/data/work" "$root"
mount -t proc proc "$root/proc"
mount --bind "$root/proc/sys" "$root/proc/sys"
mount -o remount,bind,ro "$root/proc/sys"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
mount -t tmpfs tmpfs "$root/dev"
for node in null zero full random urandom tty; do
    touch "$root/dev/$node"
    mount --bind "/dev/$node" "$root/dev/$node"
done
mkdir "$root/dev/pts" "$root/dev/shm"
mount -t devpts -o newinstance,ptmxmode=0666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
mount -t tmpfs tmpfs "$root/run"
mount -t tmpfs tmpfs "$root/tmp"
mkdir -p "$root$sandbox"
mount --rbind "$sandbox" "$root$sandbox"
if [ ! -d "$own/data/upper/old" ]; then # the first boot from this disk
    units=$root/etc/systemd/system
    rm -rf "$units"
    mkdir -p "$units/multi-user.target.wants" "$root/etc/renew"
    for service in getty.target console-getty.service systemd-logind.service systemd-udevd.service; do
        ln -s /dev/null "$units/$service"
    done
    : >"$root/etc/machine-id"
    : >"$root/etc/fstab"
    cp "$renew" "$root/usr/local/bin/renew"
    cp "$unit" "$units/renew.service"
    ln -s "$own/renew.json" "$root/etc/renew/renew.json"
    cp -r "$own/units/." "$units/"
    for service in docker renew; do
        ln -s "../$service.service" "$units/multi-user.target.wants/$service.service"
    done
    mkdir -p "$root/old"
fi
cd "$root"
pivot_root . old
exec env -i container=renew-test PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C \
    sh -c 'umount -l /old; exec /lib/systemd/systemd --unit=multi-user.target --show-status=0'
"#;

/// The systemd unit of the sandbox's own engine.
const DOCKER_UNIT: &str = "\
[Service]
Type=notify
Delegate=yes
ExecStartPre=/bin/rm -rf ENGINE/exec ENGINE/pid ENGINE/docker.sock
ExecStart=/usr/sbin/dockerd --config-file ENGINE/daemon.json --host unix://ENGINE/docker.sock \
--storage-driver overlay2 --data-root ENGINE/data --exec-root ENGINE/exec --pidfile ENGINE/pid \
--iptables=false --ip6tables=false --exec-opt native.cgroupdriver=cgroupfs
";

/// A running machine. Dropping it simulates a power cut.
pub struct Machine {
    holder: Running,
}

impl Sandbox {
    /// Gives the machine a disk that outlasts a reboot. Only the first boot sets it up.
    pub fn keep_machine_disk(&self) {
        let disk = self.root().join("machine/data");
        fs::create_dir_all(&disk).expect("a folder");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "tmpfs"]).arg(disk);
        run(mount).expect(0);
    }

    /// Boots a machine with the sandbox's own engine, which must have been killed, and the packaged
    /// `renew`, with `config` in `/etc/renew` and `drop_in` beside its unit. Waits for the boot.
    #[track_caller]
    pub fn boot(&self, config: &str, drop_in: &str) -> Machine {
        let own = self.root().join("machine");
        let write = |name: &str, content: &str| {
            let path = own.join(name);
            fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
            fs::write(path, content).expect("a file");
        };
        let engine = self.root().join("engine").display().to_string();
        write("renew.json", config);
        write("units/docker.service", &DOCKER_UNIT.replace("ENGINE", &engine));
        write("units/renew.service.d/test.conf", drop_in);
        let mut holder = Command::new("/bin/sh");
        holder.args(["-euc", HOLDER, "holder"]).arg(&own).arg(&self.id).arg(BOOT);
        holder.arg(self.root()).arg(binary());
        holder.arg(project().join("packaging/renew.service"));
        // A reboot ends a pid namespace with HUP (reboot(2)), and the guard ends it with KILL.
        let holder = Running::start(holder).may_end_by(&[Signal::HUP, Signal::KILL]);
        let machine = Machine { holder };
        wait_for("the machine to be up", 300, || {
            let state = machine.call(&["systemctl", "is-system-running"]);
            ["running", "degraded"].contains(&state.stdout.trim()).then_some(())
        });
        machine
    }
}

impl Machine {
    /// Runs a command in the machine.
    pub fn call(&self, command: &[&str]) -> Output {
        // The holder's only child is the machine's first process.
        let holder = self.holder.pid().as_raw_nonzero();
        let children = fs::read_to_string(format!("/proc/{holder}/task/{holder}/children"));
        let mut inside = Command::new("nsenter");
        inside.args(["--all", "--target", children.unwrap_or_default().trim(), "--"]).args(command);
        // The machine has an engine of its own.
        inside.env_remove("DOCKER_HOST");
        run(inside)
    }

    /// Runs a shell script in the machine, which has to succeed, and returns its trimmed output.
    #[track_caller]
    pub fn script(&self, script: &str) -> String {
        self.call(&["sh", "-euc", script]).expect(0).stdout.trim().to_owned()
    }

    /// Waits until a shell script succeeds in the machine.
    #[track_caller]
    pub fn until(&self, script: &str) {
        wait_for(script, 300, || {
            std::thread::sleep(std::time::Duration::from_millis(200));
            (self.call(&["sh", "-euc", script]).code == 0).then_some(())
        });
    }

    /// A property of renew's unit.
    #[track_caller]
    pub fn renew(&self, property: &str) -> String {
        let output = self.call(&["systemctl", "show", "-P", property, "renew"]).expect(0);
        output.stdout.trim().to_owned()
    }

    /// The journal of renew's unit, in an output format of journalctl(1).
    #[track_caller]
    pub fn journal(&self, form: &str) -> String {
        self.call(&["journalctl", "--no-pager", "-u", "renew", "-o", form]).expect(0).stdout
    }

    /// Shuts down cleanly, as for a reboot.
    #[track_caller]
    pub fn shut_down(mut self) {
        self.assert_no_panic();
        self.call(&["systemctl", "reboot"]).expect(0);
        self.holder.wait();
    }

    /// Reads renew's journal, which like any output fails the test if it shows a panic.
    fn assert_no_panic(&self) {
        self.call(&["journalctl", "--no-pager", "-u", "renew*"]);
    }
}

impl Drop for Machine {
    /// The machine's logs are lost with it, so a failing test prints them now.
    fn drop(&mut self) {
        if std::thread::panicking() {
            let journal =
                ["journalctl", "--no-pager", "--lines=150", "-u", "renew", "-u", "docker"];
            eprintln!("{}", self.call(&journal));
        } else {
            self.assert_no_panic();
        }
    }
}
