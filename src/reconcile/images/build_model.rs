//! Prepares a build in a private folder: writes its sources from the commit to deploy, and a
//! compose file that builds them.
//!
//! The working tree is no fit source, since it is still at the old commit and may have untracked
//! files. The compose file has only the one compose service, and gives its image a private name. So
//! `shop-web:latest` stays on the running image until the containers are replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use renew_base::problem::{Cause, Problem};
use renew_base::secrets;
use renew_base::text::dockerignore::Certain;
use renew_clients::docker::compose::Scope;
use renew_clients::docker::dockerfile::Dockerfile;
use renew_clients::docker::own_container::require_sight;
use renew_core::config::Service;
use renew_stacks::model::build::{
    BuildContext, CONTEXT, CONTEXT_IGNORE, DOCKERFILE, OWN_IGNORE, context_part,
};
use renew_stacks::model::variables;
use renew_stacks::resolve::export::selection::FILE_BYTES_MAX;
use renew_stacks::resolve::inputs::mounted::in_tree;
use renew_stacks::resolve::recipe::in_commit;
use renew_stacks::resolve::{Resolver, clean_copy};
use renew_stacks::stack::builds::Source;

use renew_base::sys::container::Access;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{real, text_or_empty};
use renew_stacks::model::build_file::BuildFile;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::secrets::of_stack;

/// The private name of each base image that renew has built, by its name in the recipe.
pub type OwnBases = BTreeMap<String, String>;

/// One build in its folder.
pub(super) struct Workspace<'a> {
    pub service: &'a Service,
    /// The resolver of the commit with the sources.
    pub resolver: &'a Resolver<'a>,
    pub source: &'a Source<'a>,
    pub bases: &'a OwnBases,
    /// The empty folder.
    pub folder: &'a Path,
}

/// The folder of a build that stands for the root of the working tree.
pub(super) fn root_in(folder: &Path) -> PathBuf {
    folder.join("commit")
}

impl Workspace<'_> {
    /// Writes the sources and the model of an image with the name `private`. Returns the options
    /// with which compose reads them.
    ///
    /// # Errors
    /// Fails if a source is not in the commit, or cannot be written.
    pub fn prepare(&self, private: &str) -> Result<Scope, Problem> {
        let Source { key, stack, recipe, .. } = self.source;
        // The recipe lists the paths in git that the build reads, such as its context and
        // Dockerfile.
        let others = recipe.paths.iter().filter(|(part, _)| *part != CONTEXT);
        let mut paths: BTreeSet<String> = others.map(|(_, path)| path.clone()).collect();
        let mut build = self.section()?;
        let export = self.resolver.export()?;
        // A secret that is in git is read from the copy too.
        build.move_secrets(|file| {
            let (path, _) = in_commit(self.resolver.git(), export, file.as_ref())?;
            let place = self.in_root(&path);
            paths.insert(path);
            Some(place)
        });
        self.write_sources(&paths)?;
        // The secrets of the stack are registered, so that they are hidden in the output of the
        // build.
        secrets::know(of_stack(stack, self.resolver.git().top(), &root_in(self.folder)));
        self.copy_dockerfile(&mut build)?;

        // Compose puts the names of the project and the compose service into labels of the image.
        // Both are kept, so that the image is the one that a build by hand makes.
        let model = build.into_model(&key.service, private);
        let (text, variables) = variables::as_compose_file(&model);
        Ok(Scope {
            project: Some(key.project.clone()),
            directory: self.folder.to_path_buf(),
            files: vec![self.write("compose.json", &text)?],
            env_files: vec![PathBuf::from("/dev/null")],
            variables,
            ..Scope::default()
        })
    }

    /// Writes the context and the `others` paths of the commit. A file is left out if only the context has
    /// it, and every builder would ignore it there. Only one of them reads the Dockerfile's own ignore file.
    fn write_sources(&self, others: &BTreeSet<String>) -> Result<(), Problem> {
        let (resolver, paths) = (self.resolver, &self.source.recipe.paths);
        let ignore_files =
            paths.get(CONTEXT_IGNORE).map(|usual| [Some(usual), paths.get(OWN_IGNORE)]);
        let mut texts = Vec::new();
        for path in ignore_files.into_iter().flatten().flatten() {
            let export = resolver.export()?;
            export.provide(resolver.git(), &[resolver.git().top().join(path)])?;
            texts.push(text_or_empty(&export.root().join(path), FILE_BYTES_MAX));
        }
        let rules = Vec::from_iter(texts.iter().map(|text| Certain::read(text)));
        let context = paths.get(CONTEXT);
        let is_ignored = |path: &str| {
            let inside = context.and_then(|it| Path::new(path).strip_prefix(it).ok()?.to_str());
            !rules.is_empty()
                && inside.is_some_and(|inside| rules.iter().all(|it| it.excludes(inside)))
                && !others.iter().any(|other| Path::new(path).starts_with(other))
        };
        let all = others.iter().chain(context).cloned().collect();
        clean_copy::write(resolver, &all, &is_ignored, &root_in(self.folder))
    }

    /// The `build:` section with the paths of this folder.
    fn section(&self) -> Result<BuildFile<'_>, Problem> {
        let Source { section, stack, .. } = self.source;
        let mut build = BuildFile::new(stack.model(), *section);
        // With `pull`, the builder would take a base image that is younger than `image_min_age`, or
        // look for the private name of a base image in a registry.
        let min_age =
            self.service.for_compose_service(&self.source.key.service).planner.image_min_age;
        if !min_age.is_zero() || !self.bases.is_empty() {
            build.drop_pull();
        }

        if let BuildContext::Folder(folder) = section.context() {
            build.set_context(&self.place(CONTEXT, &folder)?);
        }
        if let Some(file) = section.dockerfile() {
            build.set_dockerfile(&self.place(DOCKERFILE, &file)?);
        }
        // Each of the `additional_contexts` that is an image or another compose service becomes a
        // `docker-image://` address. An image that renew has built goes by its private name there.
        for (name, context) in section.more_contexts() {
            let image = match context {
                BuildContext::Folder(folder) => {
                    build.set_more_context(name, &self.place(&context_part(name), &folder)?);
                    continue;
                }
                BuildContext::Image(image) => image,
                BuildContext::Service(other) => {
                    stack.model().image(&other, stack.model().service(&other).unwrap_or_default())
                }
                BuildContext::Remote(_) => continue,
            };
            let image = self.bases.get(&image).unwrap_or(&image);
            build.set_more_context(name, &format!("docker-image://{image}"));
        }
        Ok(build)
    }

    /// The path that the builder gets for a `part` of the `build:` section, such as the context or
    /// the Dockerfile. A path outside the repository stays as it is.
    fn place(&self, part: &str, declared: &Path) -> Result<String, Problem> {
        let top = self.resolver.git().top();
        if let Some(path) = self.source.recipe.paths.get(part) {
            return Ok(self.in_root(path));
        }
        let (name, shown) = (&self.source.key.service, declared.display());
        // The commit does not have the path. It is refused if it lies inside the working tree, or
        // if the working tree lies inside it. Any other path only has to be readable for renew.
        let message = match in_tree(declared, top) {
            Some(path) => {
                self.resolver.export()?.refuse_submodule(Path::new(&path))?;
                format!("{name} is built from {path}, which is not in the commit")
            }
            None if top.starts_with(real(declared)) => {
                format!(
                    "{name} is built from {shown}, which has the untracked files of the repository"
                )
            }
            None => {
                return require_sight(declared, Access::Read)
                    .map(|()| declared.to_string_lossy().into_owned());
            }
        };
        let mut resolution = format!("commit the sources, or correct build.{part}");
        if self.source.stack.model().service(name).and_then(ServiceView::image).is_some() {
            resolution =
                format!("if the image comes from a registry, remove `build:`; else {resolution}");
        }
        Err(Problem::setup(Cause::BuildFailed, message, resolution))
    }

    /// Writes a Dockerfile outside the context, so that the context stays as it is, and points
    /// `build` at it.
    ///
    /// Two cases need that. The classic builder ignores an inline Dockerfile. And a base image that
    /// renew has just built must be named by its private name, because public names move only after
    /// all builds.
    fn copy_dockerfile(&self, build: &mut BuildFile<'_>) -> Result<(), Problem> {
        let (Source { section, recipe, .. }, root) = (self.source, root_in(self.folder));
        let read =
            |part| recipe.paths.get(part).map(|it| text_or_empty(&root.join(it), FILE_BYTES_MAX));
        // A Dockerfile in git needs this only if renew has built one of its base images.
        let text = match (section.inline(), section.context()) {
            (Some(text), BuildContext::Folder(_)) => Some(text),
            (Some(_), _) => None,
            (None, _) => read(DOCKERFILE).filter(|_| !self.bases.is_empty()),
        };
        let Some(text) = text else { return Ok(()) };
        let text = Dockerfile::read(&text, &section.arguments()).with_bases(self.bases);
        build.set_dockerfile(&self.write("Dockerfile", &text)?.to_string_lossy());
        build.drop_inline_dockerfile();
        // An ignore file that belongs to the Dockerfile has to lie beside it.
        read(OWN_IGNORE).map(|it| self.write("Dockerfile.dockerignore", &it)).transpose().map(drop)
    }

    fn in_root(&self, path: &str) -> String {
        let place: PathBuf = root_in(self.folder).join(path).components().collect();
        place.to_string_lossy().into_owned()
    }

    fn write(&self, name: &str, text: &str) -> Result<PathBuf, Problem> {
        let path = self.folder.join(name);
        Files::OWN
            .write(&path, text.as_bytes())
            .map_err(|cause| unwritable(self.folder, &cause))?;
        Ok(path)
    }
}

/// The problem of a folder in which no build can be prepared.
pub(super) fn unwritable(folder: &Path, cause: &std::io::Error) -> Problem {
    let message = format!("cannot prepare a build below {}: {cause}", folder.display());
    Problem::setup(Cause::TempDir, message, "free space or make it writable")
}
