//! What an upgrade of renew has left as it was, although today's defaults would change it.

use serde::{Deserialize, Serialize};

use crate::decide::plan::ServiceKey;

/// A compose service whose image or mounted root may have been stale at the upgrade.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Spared {
    pub key: ServiceKey,
    /// A hash of what git declared for it then. It is spared only while that stays the same.
    pub sha256: String,
}
