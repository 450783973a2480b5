//! The files that compose finds in a folder by itself.

/// The names of a compose file, in the order in which compose looks for them.
const MAIN: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
/// The same for the override file, whose name need not fit that of the main file.
pub(super) const OVERRIDE: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// The file whose `COMPOSE_FILE` replaces those names.
pub const ENV: &str = ".env";

/// The usual name of an encrypted `.env`, which compose does not find.
pub const ENCRYPTED_ENV: &str = ".env.sops";

/// Returns the files that compose reads in a folder that `has` these names; none without a main
/// file.
pub fn compose_files_among(has: impl Fn(&str) -> bool) -> Vec<&'static str> {
    let Some(main) = MAIN.into_iter().find(|name| has(name)) else { return Vec::new() };
    [main].into_iter().chain(OVERRIDE.into_iter().find(|name| has(name))).collect()
}

/// Every name that compose looks for.
pub fn names() -> impl Iterator<Item = &'static str> {
    MAIN.into_iter().chain(OVERRIDE)
}
