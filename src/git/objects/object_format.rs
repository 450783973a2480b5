//! The hash that names the objects of a repository. Git's default depends on its version and on the
//! user's settings, so renew names one for every repository that it makes.

use std::path::Path;

use crate::git::handle::Git;
use crate::problem::Problem;

/// A value of `git init --object-format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ObjectFormat {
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
