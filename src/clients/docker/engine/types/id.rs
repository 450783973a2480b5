//! The ids of containers and images.

use std::fmt;

/// The id of a container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContainerId(pub String);

/// The id of an image: of its config, or with the containerd store of its manifest or index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ImageId(pub String);

macro_rules! text_id {
    ($name:ident) => {
        impl $name {
            /// The whole id.
            pub fn as_str(&self) -> &str {
                &self.0
            }

            /// The first 12 hex digits, as docker shows them.
            pub fn short(&self) -> &str {
                renew_base::text::sanitize::short_id(&self.0)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

text_id!(ContainerId);
text_id!(ImageId);
