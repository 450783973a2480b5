//! Sizes in bytes: `1GiB` or `1G` (binary), `500MB` (decimal), or a plain number of bytes.

use crate::config::value::ValueError;
use crate::decide::duration::scaled;

/// The letters of the multiples, in ascending order.
const PREFIXES: [char; 4] = ['k', 'm', 'g', 't'];

/// Parses a size into bytes.
///
/// # Errors
/// Text that is not a size, or does not fit 64 bits.
pub fn parse(text: &str) -> Result<u64, ValueError> {
    let bad = || {
        let hint = "write a number and a unit (KiB, MiB, GiB, kB, MB, GB), like \"64MiB\"";
        ValueError::new(format!("{text:?} is not a size"), hint)
    };
    let lower = text.trim().to_ascii_lowercase();
    let end = lower.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(lower.len());
    let (number, unit) = lower.split_at(end);
    let bytes = scaled(number, bytes_of(unit.trim_start()).ok_or_else(bad)?).ok_or_else(bad)?;
    u64::try_from(bytes).map_err(|_| format!("{text:?} is too large").into())
}

/// The bytes in a unit, which is in lower case. A letter alone is binary, as docker reads it.
fn bytes_of(unit: &str) -> Option<u128> {
    if matches!(unit, "" | "b" | "byte" | "bytes") {
        return Some(1);
    }
    PREFIXES.into_iter().zip(1..).find_map(|(prefix, power)| match unit.strip_prefix(prefix)? {
        "b" => Some(1_000_u128.pow(power)),
        "" | "i" | "ib" => Some(1_024_u128.pow(power)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn binary_decimal_and_plain() {
        for (text, bytes) in [
            ("1GiB", 1 << 30),
            ("64MiB", 64 << 20),
            ("1.5KiB", 1_536),
            ("500MB", 500_000_000),
            ("10 kB", 10_000),
            ("10KB", 10_000),
            ("3TB", 3_000_000_000_000),
            ("2 gb", 2_000_000_000),
            ("2G", 2 << 30),
            ("512m", 512 << 20),
            (" 1 tib ", 1 << 40),
            ("2Gi", 2 << 30),
            ("7B", 7),
            ("0", 0),
            ("4096", 4_096),
        ] {
            assert_eq!(parse(text), Ok(bytes), "{text}");
        }
        for text in ["", "GiB", "1Gbit", "1,5G", "1 000", "-1", "1.2.3MB", "1e9", "99999999999TiB"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
