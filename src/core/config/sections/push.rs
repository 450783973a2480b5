//! The settings of a host that takes pushes.

use std::net::SocketAddr;

use crate::config::read::Reader;
use crate::config::value::ValueError;
use crate::config::value::choice::PushFollow;

/// The fields under `push`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PushSettings {
    /// The address of the listener; `None` if the host takes no pushes.
    pub listen: Option<SocketAddr>,
    /// The source of the target. By default that depends on whether the repository has a remote.
    pub follow: Option<PushFollow>,
    /// The size of the largest pack, and of the largest file in it.
    pub max_bytes: u64,
}

impl PushSettings {
    /// Returns true if the host can begin with a push, without a repository.
    pub fn may_start_blank(&self) -> bool {
        self.listen.is_some() && matches!(self.follow, None | Some(PushFollow::Push))
    }
}

/// Reads `push.*`.
pub fn read(reader: &mut Reader) -> PushSettings {
    let listen = reader.optional("push.listen", |text| {
        text.parse().map_err(|_| {
            let message = format!("{text:?} is not an IP address with a port");
            ValueError::new(message, "write it like 0.0.0.0:8766 or [::]:8766")
        })
    });
    let follow = reader.optional("push.follow", PushFollow::parse);
    PushSettings { listen, follow, max_bytes: reader.size("push.max_bytes") }
}
