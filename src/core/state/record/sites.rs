//! The sites that answered right before a change. They are stored with its attempts, because the run
//! that judges the change, or rolls it back, may be another one.

use std::collections::BTreeSet;
use std::net::IpAddr;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::plan::ServiceKey;
use crate::state::sites::{Answer, Place};

/// What a run has found before a change that is not over.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SitesBefore {
    /// The time at which they were asked.
    pub at: DateTime<Utc>,
    pub answered: Vec<AnsweredSite>,
    /// The addresses that the containers of the service had, which a proxy may keep.
    pub addresses: Vec<ContainerAddress>,
    /// The commit for which the wait for them was last ended. If that commit has not been deployed
    /// after all, it must not end the wait again, or the change would never get its verdict.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overtaken_by: Option<String>,
    /// The files that a compose service has read on a signal, in a change whose wait was ended. It
    /// keeps what it has read, even when the old files are back.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub signalled: BTreeSet<(ServiceKey, String)>,
}

/// A site that has to answer again.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AnsweredSite {
    /// The service that names it. That is another one if this service has the proxy.
    pub service: String,
    /// As messages show it.
    pub site: String,
    #[serde(flatten)]
    pub first: Place,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further: Vec<Place>,
    /// The compose service that has taken the request.
    pub proxy: ServiceKey,
    /// The id of its container.
    pub proxy_container: String,
    /// The ids of the containers that worked in the stack of the site.
    pub containers: BTreeSet<String>,
    /// Earlier releases also listed the sites that a change passed on to that service. Those cannot fail it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_passed_on: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logins: Vec<Login>,
}

impl AnsweredSite {
    /// Its answer, which has come `at` this time.
    pub fn answer(&self, at: DateTime<Utc>) -> Answer {
        let (proxy, further) = (Some(self.proxy.clone()), self.further.clone());
        Answer { at, proxy, first: self.first, further }
    }
}

/// A compose service that the proxy asks before it passes a request for a site on.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Login {
    /// The service that has it.
    pub service: String,
    pub key: ServiceKey,
    /// The ids of its containers that worked.
    pub containers: BTreeSet<String>,
}

/// One address of a container.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ContainerAddress {
    pub key: ServiceKey,
    pub network: String,
    pub address: IpAddr,
}
