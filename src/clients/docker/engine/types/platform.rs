//! The platforms of hosts and images.

/// An operating system and a processor, named as in image manifests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Platform {
    /// As in `linux`.
    pub os: String,
    /// As in `amd64`.
    pub architecture: String,
    /// As in `v7`, for arm.
    pub variant: Option<String>,
}

impl Platform {
    /// Converts from the processor name that `uname -m` prints.
    pub fn from_machine(os: &str, machine: &str) -> Platform {
        let (architecture, variant) = match machine {
            "x86_64" => ("amd64", None),
            "aarch64" => ("arm64", None),
            "armv7l" | "armv8l" => ("arm", Some("v7")),
            "armv6l" => ("arm", Some("v6")),
            "i386" | "i486" | "i586" | "i686" => ("386", None),
            "loongarch64" => ("loong64", None),
            other => (other, None),
        };
        Platform {
            os: os.to_owned(),
            architecture: architecture.to_owned(),
            variant: variant.map(str::to_owned),
        }
    }

    /// Returns true if this processor runs `architecture` without emulation. As in containerd
    /// (`platforms.Only`), that includes the 32-bit member of its family.
    pub fn runs(&self, architecture: &str) -> bool {
        let smaller = match self.architecture.as_str() {
            "amd64" => "386",
            "arm64" => "arm",
            own => own,
        };
        [self.architecture.as_str(), smaller].contains(&architecture)
    }

    /// The same for one `variant` of it. An arm processor runs none that is newer than its own.
    pub fn runs_variant(&self, architecture: &str, variant: &str) -> bool {
        let own = self.variant.as_deref().filter(|_| self.architecture == "arm");
        self.runs(architecture) && own.is_none_or(|own| variant <= own)
    }

    /// The platform of an engine that was built for an `architecture`, on a kernel with this platform. A
    /// Raspberry Pi with a 32-bit system has a 64-bit kernel.
    #[must_use]
    pub fn of_engine(&self, architecture: &str) -> Platform {
        match (self.architecture.as_str(), architecture) {
            ("arm64", "arm") => Platform::from_machine(&self.os, "armv8l"),
            ("amd64", "386") => Platform::from_machine(&self.os, "i686"),
            _ => self.clone(),
        }
    }

    /// Reads compose's `platform:`, in the spellings that containerd's `platforms.Parse` takes.
    pub fn parse(text: &str) -> Option<Platform> {
        let text = text.to_lowercase();
        let is_word = |part: &&str| {
            !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
        };
        let parts: Vec<&str> = text.split('/').collect();
        let (os, machine, variant) = match parts[..] {
            _ if !parts.iter().all(is_word) => return None,
            ["linux"] => return None,
            [machine] => ("linux", machine, None),
            [os, machine] => (os, machine, None),
            [os, machine, variant] => (os, machine, Some(variant)),
            _ => return None,
        };
        let machine = match machine {
            "x86-64" => "x86_64",
            "armhf" => "armv7l",
            "armel" => "armv6l",
            other => other,
        };
        let platform = Platform::from_machine(os, machine);
        let variant = variant.map(|it| format!("v{}", it.trim_start_matches('v')));
        Some(Platform { variant: variant.or(platform.variant), ..platform })
    }

    /// Returns true if an image `made_for` a platform will do for this one. That of an older
    /// variant does, and so does one that names no processor.
    pub fn accepts(&self, made_for: &Platform) -> bool {
        let variants = self.variant.as_ref().zip(made_for.variant.as_ref());
        made_for.architecture.is_empty()
            || self.architecture == made_for.architecture
                && variants.is_none_or(|(own, other)| other <= own)
    }
}

#[cfg(test)]
mod tests {
    use super::Platform;

    #[test]
    fn a_32_bit_engine_on_a_64_bit_kernel_runs_no_64_bit_image() {
        let kernel = super::Platform::from_machine("linux", "aarch64");
        assert!(kernel.of_engine("arm64").runs("arm64") && kernel.of_engine("").runs("arm64"));
        let engine = kernel.of_engine("arm");
        assert!(engine.runs_variant("arm", "v7") && !engine.runs("arm64"));
    }

    #[test]
    fn a_platform_is_read_in_any_spelling_and_accepts_older_variants() {
        for (wanted, made_for, expected) in [
            ("linux/amd64", "linux/amd64", true),
            ("Linux/x86_64", "linux/amd64", true),
            ("aarch64", "linux/arm64/v8", true),
            ("linux/arm64/v8", "linux/arm64", true),
            ("linux/amd64", "linux/386", false),
            ("linux/arm/7", "linux/arm/v6", true),
            ("linux/armel", "linux/arm/v7", false),
        ] {
            let [one, other] = [wanted, made_for].map(|text| Platform::parse(text).unwrap());
            assert_eq!(one.accepts(&other), expected, "{wanted} {made_for}");
        }
        for text in ["", "linux", "linux/", "${ARCH}", "a/b/c/d"] {
            assert_eq!(Platform::parse(text), None, "{text}");
        }
    }
}
