//! The content of state files that several steps or runs need. A file is read again whenever its
//! stamp has changed, so the result is never stale.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::Mutex;

use renew_base::sys::disk::fs::{Stamp, read_own};
use renew_base::sys::threads::mutex::locked;

/// The size at which the cache starts over: the records of a few thousand compose services.
const BYTES_MAX: usize = 4 << 20;

static CACHE: Mutex<Cache> = Mutex::new(Cache { files: BTreeMap::new(), bytes: 0 });

struct Cache {
    files: BTreeMap<OsString, (Stamp, Vec<u8>)>,
    bytes: usize,
}

/// Like [`read_own`], but does not open a file that is unchanged since the last call.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    // The stamp comes first: if the file is replaced after it, the next call sees that.
    let Some(stamp @ Stamp::Present { .. }) = Stamp::unless_racy(path) else {
        return read_own(path);
    };
    if let Some((known, content)) = locked(&CACHE).files.get(path.as_os_str())
        && *known == stamp
    {
        return Ok(content.clone());
    }
    let content = read_own(path)?;
    let mut cache = locked(&CACHE);
    if cache.bytes + content.len() > BYTES_MAX {
        *cache = Cache { files: BTreeMap::new(), bytes: 0 };
    }
    let replaced = cache.files.insert(path.into(), (stamp, content.clone()));
    cache.bytes += content.len();
    cache.bytes -= replaced.map_or(0, |(_, old)| old.len());
    Ok(content)
}
