//! Whole numbers, however they are written: `3`, `3.0`, `1e3`.

/// Parses a number that is whole and not negative.
pub fn whole(text: &str) -> Option<u64> {
    let text = text.trim();
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (digits, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let fraction = fraction.trim_end_matches('0');
    let zeros = exponent.parse::<u32>().ok()?.checked_sub(u32::try_from(fraction.len()).ok()?)?;
    format!("{digits}{fraction}").parse::<u64>().ok()?.checked_mul(10_u64.checked_pow(zeros)?)
}

#[cfg(test)]
mod tests {
    use super::whole;

    #[test]
    fn only_whole_numbers_are_read() {
        for (text, number) in [("3", 3), (" 30.00 ", 30), ("0.0", 0), ("1.5E+3", 1_500)] {
            assert_eq!(whole(text), Some(number), "{text}");
        }
        for text in ["", ".", "3.5", "3.0000000000000001", "-1", "1e-1", "1e99", "1,000", "three"] {
            assert_eq!(whole(text), None, "{text}");
        }
    }
}
