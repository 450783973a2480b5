//! Reads a site as the releases stored it that knew no last answer, but only a `debt`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Deserializer};

use super::site::{Answer, KnownSite, Loss, Place, Touch};
use crate::decide::plan::ServiceKey;
use crate::decide::sites::{HTTPS_PORT, Reply};

#[derive(Deserialize)]
struct Stored {
    #[serde(flatten)]
    site: KnownSite,
    debt: Option<Debt>,
}

/// The answer that a site owed after a change.
#[derive(Deserialize)]
struct Debt {
    answered_at: DateTime<Utc>,
    status: u16,
    port: Option<u16>,
    proxy: ServiceKey,
    address: Option<IpAddr>,
    since: DateTime<Utc>,
    parties: BTreeSet<String>,
    hint: Option<String>,
    stage: Stage,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "snake_case")]
enum Stage {
    Open,
    Dormant,
    Lost(Loss),
}

pub(super) fn read<'de, D: Deserializer<'de>>(
    input: D,
) -> Result<BTreeMap<String, KnownSite>, D::Error> {
    let all = BTreeMap::<String, Stored>::deserialize(input)?;
    Ok(all.into_iter().map(|(name, stored)| (name, stored.into_site())).collect())
}

impl Stored {
    fn into_site(self) -> KnownSite {
        let Stored { mut site, debt } = self;
        if let Some(debt) = debt {
            let Debt { status, address, parties, hint, .. } = debt;
            let first = Place { status, port: debt.port.unwrap_or(HTTPS_PORT), address };
            let (proxy, is_dormant) = (Some(debt.proxy), debt.stage == Stage::Dormant);
            site.answer = Some(Answer { at: debt.answered_at, proxy, first, further: Vec::new() });
            site.touch =
                Some(Touch { at: debt.since, parties, hint, is_dormant, ..Touch::default() });
            if let Stage::Lost(loss) = debt.stage {
                site.loss = Some(loss);
            }
        }
        site.answer = site.answer.take().or_else(|| {
            let last = site.last.as_ref()?;
            let first = Place {
                status: Reply::status_in(&last.words),
                port: last.answered_on?,
                address: None,
            };
            Some(Answer { at: last.at, proxy: None, first, further: Vec::new() })
        });
        site
    }
}
