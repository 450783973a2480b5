//! TCP ports that refuse connections and are not handed to another test.

use std::net::{SocketAddr, TcpListener};

use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with, sockopt};

/// Binds an IPv4 address without listening. The kernel gives its port to nobody who asks for a free
/// one, but a server that names the port can still listen on it (socket(7), `SO_REUSEADDR`).
pub fn reserve(address: &str) -> std::io::Result<TcpListener> {
    let address: SocketAddr = address.parse().map_err(std::io::Error::other)?;
    let socket = socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    bind(&socket, &address)?;
    Ok(socket.into())
}
