//! Turns tags into versions, and picks the one to update to. Pure.

use semver::Version;

use renew_core::config::UpdateChannel;

/// A longer tag is no version. It would end up in paths and messages.
const TAG_BYTES_MAX: usize = 64;

/// Reads a tag like `v1.2.3` or `v1.2.3-rc.1`. Semver gives builds (`+…`) no order, so they are
/// left out.
pub fn of_tag(tag: &str) -> Option<Version> {
    let version = Version::parse(tag.strip_prefix('v')?).ok()?;
    (version.build.is_empty() && tag.len() <= TAG_BYTES_MAX).then_some(version)
}

/// The highest version of a channel. The age of a tag plays no part: a backport may be the newest.
pub fn highest(tags: &[String], channel: UpdateChannel) -> Option<Version> {
    let versions = tags.iter().filter_map(|tag| of_tag(tag));
    versions.filter(|version| channel == UpdateChannel::Pre || version.pre.is_empty()).max()
}
