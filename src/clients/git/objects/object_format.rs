//! The hash that names the objects of a repository. Git's default depends on its version and on the
//! user's settings, so renew names one for every repository that it makes.

use std::path::Path;

use ring::digest;

use crate::git::handle::Git;
use renew_base::problem::Problem;
use renew_base::sys::sha256::hex;

/// A value of `git init --object-format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectFormat {
    Sha1,
    Sha256,
}

impl ObjectFormat {
    /// The format of a repository.
    pub fn of(git: &Git<'_>) -> Result<ObjectFormat, Problem> {
        let id = git.check_with_input(&["hash-object", "--stdin"], Some(Vec::new()))?;
        Ok(ObjectFormat::of_id(id.text().trim()))
    }

    /// The format of a whole object id.
    pub fn of_id(id: &str) -> ObjectFormat {
        if id.len() > 40 { ObjectFormat::Sha256 } else { ObjectFormat::Sha1 }
    }

    /// Git's name for it.
    pub fn name(self) -> &'static str {
        match self {
            ObjectFormat::Sha1 => "sha1",
            ObjectFormat::Sha256 => "sha256",
        }
    }

    /// The id of a blob with this content (gitformat-loose(5)).
    pub fn blob_id(self, content: &[u8]) -> String {
        let mut hash = digest::Context::new(match self {
            ObjectFormat::Sha1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
            ObjectFormat::Sha256 => &digest::SHA256,
        });
        hash.update(format!("blob {}\0", content.len()).as_bytes());
        hash.update(content);
        hex(hash.finish().as_ref())
    }

    /// Makes an empty repository of this format in the folder of `git`.
    pub(in crate::git) fn init(self, git: &Git<'_>) -> Result<(), Problem> {
        git.check(&["init", "--quiet", "--template=", "--object-format", self.name(), "."])
            .map(drop)
    }
}

/// Makes an empty SHA-1 repository in `dir`, in which git can answer questions about paths.
pub(in crate::git) fn scratch<'a>(git: &Git<'a>, dir: &Path) -> Result<Git<'a>, Problem> {
    let scratch =
        Git { env: Vec::new(), alternates: Vec::new(), record: None, ..git.relocated(dir) };
    ObjectFormat::Sha1.init(&scratch)?;
    Ok(scratch)
}

#[cfg(test)]
mod tests {
    use super::ObjectFormat;

    #[test]
    fn a_blob_has_the_id_that_git_hash_object_prints() {
        for id in [
            "f1b25d0877664afba6b2459084e51caae8b24e30",
            "beedd1917db3133e7f15f43ba88abda29462ce9e33bcdab0da33db213d7e56b8",
        ] {
            assert_eq!(ObjectFormat::of_id(id).blob_id(b"a\r\n\0b"), id);
        }
    }
}
