# From the output of packaging/sbom to the format of cargo-auditable, in which a crate names its
# dependencies by their positions in the list.

# The format has a name for cargo's default registry, the only one whose crates scanners look up.
def registry: (.properties[0].value | capture("github.com/rust-lang/(?<name>.+)-index$").name) // "registry";

(.dependencies | INDEX(.ref)) as $graph
| [.metadata.component, (.components[] | select(.purl))]
| map(.purl) as $order
| {packages: map(
    {name, version, dependencies: [$graph[.purl].dependsOn[] as $purl | $order | index($purl)]}
    + if .type == "application" then {source: "local", root: true} else {source: registry} end
    + if .scope == "excluded" then {kind: "build"} else {} end
)}
