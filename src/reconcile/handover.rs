//! Hands ports, container names, fixed addresses and data from one service of renew.json (the
//! giver) to another (the taker), as when a commit moves port 443 from `shop` to `edge`.
//!
//! Each service has its own run, so the two have to agree that both act or neither does. `partners`
//! finds the handovers and previews the other side, and `exchange` holds the result. A run acts on
//! that result in `run::admit::handover`.

pub mod exchange;
pub mod partners;
