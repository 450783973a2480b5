//! The refusals of etcd whose cause lies in its own settings.

/// The remedy for an answer with this status and text, if one is known.
pub fn advice(status: u16, text: &str) -> Option<&'static str> {
    if status == 404 {
        // Before 3.5.14 only the command line turns the gateway on by default.
        Some(
            "its JSON gateway is off: set `enable-grpc-gateway: true` in etcd's configuration file",
        )
    } else if text.contains("user name is empty") {
        Some("it demands a login, and renew does not support the users and roles of etcd")
    } else {
        None
    }
}
