//! The value of `log.dir.reserved.space`.

use std::str::FromStr;

/// The free space that ordinary topics must leave on the volume of a log directory.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub enum ReservedSpace {
    /// Topics may fill the volume, as in Kafka.
    #[default]
    Off,
    /// A number of bytes.
    Bytes(u64),
    /// A percentage of the volume's capacity.
    Percent(f64),
}

impl ReservedSpace {
    /// The reserved bytes of a volume with this capacity.
    pub fn bytes_of(self, capacity: u64) -> u64 {
        match self {
            Self::Off => 0,
            Self::Bytes(bytes) => bytes,
            Self::Percent(percent) => (capacity as f64 * percent / 100.0) as u64,
        }
    }
}

impl FromStr for ReservedSpace {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        let parsed = match text.strip_suffix('%') {
            Some(number) => number
                .trim_end()
                .parse()
                .ok()
                .filter(|percent| (0.0..100.0).contains(percent))
                .map(Self::Percent),
            None if text.is_empty() => Some(Self::Off),
            None => text.parse().ok().map(Self::Bytes),
        };
        match parsed {
            Some(Self::Bytes(0) | Self::Percent(0.0)) => Ok(Self::Off),
            Some(reserved) => Ok(reserved),
            None => Err("expected a number of bytes, or a percentage below 100 such as 5%"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_space_is_parsed_as_bytes_or_a_percentage() {
        for (text, bytes) in [("4096", 4096), ("5%", 50), (" 2.5 % ", 25)] {
            assert_eq!(text.parse::<ReservedSpace>().unwrap().bytes_of(1000), bytes);
        }
        for off in ["", "0", "0%"] {
            assert_eq!(off.parse(), Ok(ReservedSpace::Off));
        }
        for invalid in ["-1", "0.05", "1GB", "100%", "-5%", "NaN%", "%"] {
            assert!(invalid.parse::<ReservedSpace>().is_err(), "{invalid}");
        }
    }
}
