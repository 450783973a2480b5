//! Causes and resolutions for the error messages of compose and the engine.

use crate::problem::Cause;

/// Phrases that must all occur, with their cause and resolution. The first match counts.
/// Taken from engines 20.10 to 28 (moby, libnetwork) and compose 2.26 to 2.40.
const CAUSES: &[(&[&str], Cause, &str)] = &[
    // renew's own words for a compose that could say nothing.
    (&["compose was killed"], Cause::Killed, MORE_MEMORY),
    (&["compose was ended by signal"], Cause::Killed, MORE_MEMORY),
    (&["bind: address already in use"], Cause::PortTaken, PORT),
    (&["bind host port", "address already in use"], Cause::PortTaken, PORT),
    (&["port is already allocated"], Cause::PortTaken, PORT),
    // Without a port it is the address of a container in its network.
    (&["Address already in use"], Cause::AddressTaken, ADDRESS),
    (&["no available IPv", "addresses on this network"], Cause::AddressTaken, FULL),
    (&["does not belong to any of this network's subnets"], Cause::AddressOutside, OUTSIDE),
    (&["no configured subnet or ip-range contain the IP address"], Cause::AddressOutside, OUTSIDE),
    (&["user specified IP address is supported only when"], Cause::AddressOutside, OUTSIDE),
    (&["Pool overlaps with other one"], Cause::SubnetTaken, SUBNET),
    (&["networks have overlapping IPv"], Cause::SubnetTaken, SUBNET),
    (&["non-overlapping IPv", "address pool"], Cause::SubnetTaken, POOLS),
    (&["all predefined address pools have been fully subnetted"], Cause::SubnetTaken, POOLS),
    (&["network", "was found but has incorrect label"], Cause::NetworkForeign, FOREIGN),
    (&["nknown runtime specified"], Cause::RuntimeMissing, RUNTIME),
    (&["nknown or invalid runtime name"], Cause::RuntimeMissing, RUNTIME),
    (&["could not select device driver"], Cause::DeviceMissing, DRIVER),
    (&["unresolvable CDI devices"], Cause::DeviceMissing, DRIVER),
    (&["CDI device injection failed"], Cause::DeviceMissing, DRIVER),
    (&["is already in use by container"], Cause::NameTaken, NAME),
    (&["error gathering device information"], Cause::DeviceMissing, DEVICE),
    (&["bind source path does not exist"], Cause::MountMissing, MOUNT),
    (&["cannot join network of a non running container"], Cause::ContainerMissing, PARENT),
    (&["is restarting, wait until the container is running"], Cause::ContainerMissing, PARENT),
    (&["join IPC of container"], Cause::ContainerMissing, PARENT),
    (&["Cannot link to a non running container"], Cause::ContainerMissing, PARENT),
    // The container existed when compose listed it.
    (&["No such container"], Cause::Vanished, VANISHED),
    (&["removal of container", "already in progress"], Cause::Vanished, VANISHED),
    (&["is marked for removal"], Cause::Vanished, VANISHED),
    (&["exec format error"], Cause::ImagePlatform, PLATFORM),
    (&["no space left on device"], Cause::DiskFull, DISK),
    (&["error while mounting volume"], Cause::MountMissing, SHARE),
    (&["failed to mount local volume"], Cause::MountMissing, SHARE),
    (&["resolving passed in network volume address"], Cause::MountMissing, SHARE),
    (&["VolumeDriver.Mount"], Cause::MountMissing, SHARE),
    (&["error while creating mount source path"], Cause::MountMissing, SHARE),
];

pub const MORE_MEMORY: &str = "`journalctl -k` shows such kills; free memory, or set \
                                      \"workers\": 1 in renew.json; renew tries again by itself";
const PORT: &str = "see who has the port with `ss -lntup`, or publish another one";
const ADDRESS: &str =
    "see who has the address with `docker network inspect`, and give that one another";
const FULL: &str = "the network has no address left: declare it with a larger `subnet:`";
const OUTSIDE: &str = "give it an address of a `subnet:` that the network declares";
const SUBNET: &str =
    "see who has the subnet with `docker network ls` and `ip route`, or declare another";
const POOLS: &str = "remove networks that nobody needs, declare a `subnet:`, or give the engine more \
                     `default-address-pools`";
const FOREIGN: &str = "remove the network if nobody needs it, or declare it `external: true`";
const RUNTIME: &str =
    "install the runtime and enter it in the engine's `daemon.json`, or leave `runtime:` out";
const DRIVER: &str = "install the driver of the device (for a GPU its container toolkit) and restart the \
                      engine, or leave the device out";
const NAME: &str = "rename or remove the container that has the name, or choose another";
const DEVICE: &str = "attach the device, or take it out of `devices:`";
const MOUNT: &str = "make the path on this host, or correct `volumes:`";
const SHARE: &str = "bring back the disk or share behind the mount, or correct its definition; renew \
                     tries again by itself";
const PARENT: &str = "start the container that it shares something with, see `docker ps -a`";
pub const VANISHED: &str = "somebody else works on this stack; the next run takes it up";
const PLATFORM: &str = "the program is for another processor: push an image for this one";
const DISK: &str = "docker's disk is full: free space there, see `docker system df` and \
                    `docker image prune`; renew tries again by itself";

/// Returns the cause and the resolution of a known error message.
pub fn diagnose(message: &str) -> Option<(Cause, String)> {
    if let Some(name) = missing(message, "network ") {
        let resolution =
            format!("start what makes {name}; where nothing does, `docker network create {name}`");
        return Some((Cause::NetworkMissing, resolution));
    }
    if let Some(name) = missing(message, "external volume ") {
        let resolution =
            format!("start what makes {name}; where nothing does, `docker volume create {name}`");
        return Some((Cause::VolumeMissing, resolution));
    }
    let known = CAUSES.iter().find(|(parts, ..)| parts.iter().all(|part| message.contains(part)));
    known.map(|(_, cause, resolution)| (cause.clone(), (*resolution).to_owned()))
}

/// Finds NAME in `network NAME not found`, `network NAME declared as external, but ...`
/// and the like, with or without quotes.
fn missing<'m>(message: &'m str, kind: &str) -> Option<&'m str> {
    message.match_indices(kind).find_map(|(at, _)| {
        let rest = message.get(at + kind.len()..)?;
        let (name, after) = rest.split_once(' ')?;
        let gone = after.starts_with("not found") || after.starts_with("declared as external, but");
        gone.then_some(name.trim_matches('"'))
    })
}

#[cfg(test)]
mod tests {
    use super::diagnose;

    /// Each message gives a cause and a resolution that begin as wanted.
    fn expect(table: &[(&str, &str)]) {
        for (message, wanted) in table {
            let found =
                diagnose(message).map(|(cause, resolution)| format!("{cause}: {resolution}"));
            let found = found.unwrap_or_else(|| "none".to_owned());
            assert!(found.starts_with(wanted), "{message}: {found}");
        }
    }

    #[test]
    fn known_complaints() {
        expect(&[
            ("listen tcp4 0.0.0.0:80: bind: address already in use", "port_taken: see who"),
            ("Bind for 0.0.0.0:80 failed: port is already allocated", "port_taken: see who"),
            (
                "failed to bind host port for 0.0.0.0:80:1.2.3.4:80/tcp: address already in use",
                "port_taken",
            ),
            ("network back not found", "network_missing: start what makes back;"),
            (
                "network back declared as external, but could not be found",
                "network_missing: start what makes back;",
            ),
            ("external volume \"data\" not found", "volume_missing: start what makes data;"),
            ("The container name \"/x\" is already in use by container \"1\"", "name_taken"),
            ("error gathering device information while adding", "device_missing"),
            ("bind source path does not exist: /x", "mount_missing"),
            (
                "error while mounting volume '/v/_data': failed to mount local volume: mount \
                 :/photos:/v/_data, data: addr=192.0.2.1: connection refused",
                "mount_missing: bring back",
            ),
            ("failed to mount local volume: mount /nas:/v: no such file", "mount_missing: bring"),
            ("VolumeDriver.Mount: the server is away", "mount_missing: bring back"),
            ("error while creating mount source path '/n': mkdir /n: file exists", "mount_missing"),
            ("exec /bin/sh: exec format error", "image_platform"),
            ("write /var/lib/docker/x: no space left on device", "disk_full"),
            ("Error response from daemon: No such container: 88b0", "vanished: somebody else"),
            ("cannot join network of a non running container: 88b0", "container_missing: start"),
            ("can't join IPC of container 88b0: non-shareable IPC", "container_missing"),
            ("88b0 is restarting, wait until the container is running", "container_missing"),
            ("removal of container 88b0 is already in progress", "vanished: somebody else"),
            ("container is marked for removal and cannot be started", "vanished: somebody else"),
        ]);
    }

    #[test]
    fn complaints_about_addresses_and_runtimes() {
        expect(&[
            ("Address already in use", "address_taken"),
            ("no available IPv4 addresses on this network's address pools: x (1)", "address_taken"),
            (
                "Invalid address 1.2.3.4: It does not belong to any of this network's subnets",
                "address_outside",
            ),
            (
                "invalid config for network x: invalid endpoint settings: no configured subnet or \
                 ip-range contain the IP address 1.2.3.4",
                "address_outside",
            ),
            (
                "user specified IP address is supported only when connecting to networks with user \
                 configured subnets",
                "address_outside",
            ),
            (
                "failed to create network x: Error response from daemon: invalid pool request: Pool \
                 overlaps with other one on this address space",
                "subnet_taken: see who has the subnet",
            ),
            (
                "could not find an available, non-overlapping IPv4 address pool among the defaults to \
                 assign to the network",
                "subnet_taken: remove networks",
            ),
            (
                "network x was found but has incorrect label com.docker.compose.network set to \"\"",
                "network_foreign",
            ),
            ("Unknown runtime specified nvidia", "runtime_missing"),
            ("unknown or invalid runtime name: nvidia", "runtime_missing"),
            ("could not select device driver \"\" with capabilities: [[gpu]]", "device_missing"),
            (
                "CDI device injection failed: unresolvable CDI devices vendor.com/class=x",
                "device_missing",
            ),
            ("a network of strange words", "none"),
            ("", "none"),
        ]);
    }
}
