//! Lists the host ports that a compose service publishes. Compose notices a taken port only after
//! it has removed the old container, so renew checks these ports before a change.

use crate::model::views::{PortView, ServiceView};
use renew_base::sys::net::ports::{Port, Protocol};

/// Lists, for each published port of a service, the host ports that the engine may choose from.
pub fn wanted(declared: ServiceView<'_>) -> Vec<Vec<Port>> {
    if declared.is_on_host_network() {
        return Vec::new();
    }
    declared.ports().filter_map(candidates).collect()
}

fn candidates(port: PortView<'_>) -> Option<Vec<Port>> {
    let protocol = Protocol::named(port.protocol())?;
    let address = port.host_ip().and_then(|text| text.parse().ok());
    let numbers = Port::numbers(port.published()?)?;
    Some(numbers.map(|number| Port { address, number, protocol }).collect())
}

/// The numbers of all host ports that a service may publish.
pub fn published(declared: ServiceView<'_>) -> impl Iterator<Item = u16> {
    wanted(declared).into_iter().flatten().map(|port| port.number)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Port, Protocol, wanted};
    use crate::model::views::ServiceView;

    #[test]
    fn published_ports_are_read() {
        let port = |address: &str, number, protocol| Port {
            address: address.parse().ok(),
            number,
            protocol,
        };
        let declared = json!({"ports": [
            {"mode": "ingress", "host_ip": "127.0.0.1", "target": 80, "published": "80", "protocol": "tcp"},
            {"mode": "host", "target": 5, "published": "77", "protocol": "udp"},
            {"target": 80, "published": "9000-9001", "protocol": "tcp"},
            {"target": 99, "protocol": "tcp"},
            {"target": 98, "published": "0"},
            {"target": 97, "published": "97", "protocol": "sctp"},
            {"target": 96, "published": "9-7"},
            {"target": 95, "published": "x"},
        ]});
        let expected = [
            vec![port("127.0.0.1", 80, Protocol::Tcp)],
            vec![port("", 77, Protocol::Udp)],
            vec![port("", 9000, Protocol::Tcp), port("", 9001, Protocol::Tcp)],
        ];
        assert_eq!(wanted(ServiceView::new(&declared)), expected);
        let on_host = json!({"network_mode": "host", "ports": [{"published": "80"}]});
        assert!(wanted(ServiceView::new(&on_host)).is_empty());
        assert!(wanted(ServiceView::new(&json!({}))).is_empty());
    }
}
