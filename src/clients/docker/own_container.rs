//! Checks that renew's own container has a mount or a namespace, and says which line adds it. On a host
//! every check passes.

use std::path::Path;

use renew_base::problem::{Cause, Problem};
use renew_base::sys::container::{self, Access, Grant, Namespace, OwnMount, Sight};
use renew_base::text::sanitize::shell_word;

/// The folders of a system's programs and devices. The image needs its own.
const SYSTEM: [&str; 12] = [
    "/bin", "/boot", "/dev", "/etc", "/lib", "/lib64", "/proc", "/run", "/sbin", "/sys", "/usr",
    "/var/run",
];

/// The folders of the image that may have mounts in them, but must not be replaced as a whole.
const KEPT: [&str; 4] = ["/", "/root", "/tmp", "/var"];

/// The words with which a message names a path that is not mounted.
pub const CANNOT_SEE: &str = "renew's container cannot see";

/// Returns true if a folder of the host can take the place of the image's.
pub fn is_mountable(folder: &Path) -> bool {
    !SYSTEM.iter().any(|it| folder.starts_with(it)) && !KEPT.map(Path::new).contains(&folder)
}

/// The folder to mount so that renew sees a path. It lies above it where that is possible: a mount point
/// cannot vanish or be exchanged, and a mounted file stays the old one when it is replaced.
pub fn folder_for(path: &Path) -> &Path {
    let volumes =
        path.ancestors().nth(2).filter(|it| it.ends_with("volumes") && path.ends_with("_data"));
    let is_settings = |it: &Path| it.parent().is_some_and(|above| above.starts_with("/etc"));
    volumes.or(path.parent().filter(|it| is_mountable(it) || is_settings(it))).unwrap_or(path)
}

/// A mount in the short syntax as an entry of `volumes:`.
pub fn volume_line(mount: &str) -> String {
    match mount.chars().all(|it| it.is_alphanumeric() || "/:,.@_-".contains(it)) {
        true => format!("- {mount}"),
        false => format!("- {}", serde_json::json!(mount.replace('$', "$$"))),
    }
}

/// Checks that the folder in a `field` of renew.json is the same inside as on the host. The engine
/// takes the paths of mounts as the host's, and makes an empty folder where it finds none.
pub fn require_same(field: &str, folder: &Path) -> Result<(), Problem> {
    let shown = folder.display();
    let (message, resolution) = match container::sight(folder) {
        Sight::Same(_) => return Ok(()),
        _ if container::own().is_none() => (
            format!(
                "the engine does not know renew's container, so {shown} may be another folder on its host"
            ),
            "run the container on the engine whose socket it mounts".to_owned(),
        ),
        Sight::Other(on_host) => (
            format!("{shown} in renew's container is {} on the host", on_host.display()),
            format!("make {field} {}; {}", on_host.display(), add_mount(&on_host, Access::Write)),
        ),
        Sight::Covered(place) => covered(&place),
        Sight::Unmounted => (
            format!("{field} is {shown}, which renew's container does not mount"),
            add_mount(folder, Access::Write),
        ),
    };
    Err(Problem::setup(Cause::PathDiffers, format!("nothing is changed: {message}"), resolution))
}

/// Checks that renew has some access to a path of the host.
pub fn require_sight(path: &Path, access: Access) -> Result<(), Problem> {
    require(path, access, folder_for(&container::end_of(path)))
}

/// Checks that renew can copy and exchange a folder, for which it writes beside it.
pub fn require_exchange(place: &Path) -> Result<(), Problem> {
    let Some(own) = container::own() else { return require_sight(place, Access::Write) };
    let (folder, shown) = (folder_for(place), place.display());
    let (message, resolution) = match own.mounts.iter().find(|it| it.inside == place) {
        _ if folder == place && !place.parent().is_some_and(container::sees) => (
            format!("renew's container cannot mount the folder above {shown}"),
            "keep the data one folder deeper".to_owned(),
        ),
        Some(mount) => (
            format!("{shown} is a mount point in renew's container"),
            format!(
                "remove the volume {}; in its place, {}",
                mount.text(),
                add_mount(folder, Access::Write)
            ),
        ),
        None => return require(place, Access::Write, folder),
    };
    Err(Problem::setup(Cause::PathUnseen, message, resolution))
}

fn require(path: &Path, access: Access, folder: &Path) -> Result<(), Problem> {
    let shown = path.display();
    // In place of a missing file, the engine would make a folder.
    let first = if folder == path && access == Access::Read {
        format!("create {shown} if the host lacks it, ")
    } else {
        String::new()
    };
    let lacks = |words| (format!("{words} {shown}"), first + &add_mount(folder, access));
    let (message, resolution) = match container::sight(path) {
        Sight::Same(has) if has >= access => return Ok(()),
        Sight::Same(_) => lacks("renew's container cannot write"),
        Sight::Covered(place) => covered(&place),
        Sight::Other(_) | Sight::Unmounted => lacks(CANNOT_SEE),
    };
    Err(Problem::setup(Cause::PathUnseen, message, resolution))
}

/// Checks that renew is in a namespace of the host, and else names the `consequence`.
pub fn require_namespace(namespace: Namespace, consequence: &str) -> Result<(), Problem> {
    if !container::lacks(namespace) {
        return Ok(());
    }
    let what = match namespace {
        Namespace::Network => "network",
        Namespace::Pid => "processes",
        Namespace::Uts => "name",
    };
    let message = format!("renew's container does not share the host's {what}, so {consequence}");
    Err(Problem::setup(
        Cause::NamespaceMissing,
        message,
        container::advice_to_add(&format!("`{}`", namespace.line()), &namespace.option()),
    ))
}

/// Checks that renew has a right over the processes of others, and else names the `consequence`.
pub fn require_grant(grant: Grant, consequence: &str) -> Result<(), Problem> {
    if container::own().is_none_or(|own| own.granted.contains(&grant)) {
        return Ok(());
    }
    let message = format!("renew's container may not look into all processes, so {consequence}");
    let resolution = container::advice_to_add(&format!("`{}`", grant.line()), grant.option());
    Err(Problem::setup(Cause::NamespaceMissing, message, resolution))
}

fn covered(place: &Path) -> (String, String) {
    let name = container::own().map_or("renew", |own| &own.name);
    (
        format!("the host has mounted {} since renew's container started", place.display()),
        format!("run `docker restart {name}`"),
    )
}

fn add_mount(folder: &Path, access: Access) -> String {
    let mount = OwnMount::same(folder, access).text();
    container::advice_to_add(
        &format!("the volume `{}`", volume_line(&mount)),
        &format!("-v {}", shell_word(&mount)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_advised_mount_replaces_a_folder_that_the_image_needs() {
        for (path, folder) in [
            ("/mnt/tank/db", "/mnt/tank"),
            ("/data", "/data"),
            ("/etc/shop.env", "/etc/shop.env"),
            ("/etc/shop/db.env", "/etc/shop"),
            ("/usr/lib/modules", "/usr/lib/modules"),
            ("/volume1/@docker/volumes/db/_data", "/volume1/@docker/volumes"),
        ] {
            assert_eq!(folder_for(path.as_ref()), Path::new(folder));
        }
    }

    #[test]
    fn a_path_stays_text_in_a_compose_file() {
        assert_eq!(volume_line("/a:/a:ro"), "- /a:/a:ro");
        assert_eq!(volume_line("/a #$b:/a"), r#"- "/a #$$b:/a""#);
    }
}
