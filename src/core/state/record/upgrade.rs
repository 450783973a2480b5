//! What an upgrade of renew has left as it was, although today's defaults would change it.

use serde::{Deserialize, Serialize};

use crate::decide::plan::ServiceKey;

/// A compose service whose image or mounted root may have been stale at the upgrade.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Spared {
    pub key: ServiceKey,
    /// A hash of what git declared for it then. It is spared only while that stays the same.
    pub sha256: String,
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::Value;

    use crate::state::Record;

    #[test]
    fn what_the_defaults_have_added_to_a_record_is_read_whole() {
        let golden = include_bytes!("../../../../tests/golden/service-record-v1-defaults.json");
        let record = Record::parse(golden, Path::new("golden")).unwrap();
        assert_eq!(record.spared_by_upgrade.as_ref().map(Vec::len), Some(1));
        let json = |text: &[u8]| serde_json::from_slice::<Value>(text).unwrap();
        assert_eq!(json(&record.render()), json(golden));
    }
}
