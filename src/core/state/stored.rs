//! The reading of older state at load, from the file alone. The rest of the source gets finished values.
//!
//! What needs git's definition as well is completed later, by `upgrade_record` of `renew_stacks`.

pub(super) mod copies;
mod history;
mod record;
