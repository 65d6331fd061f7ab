//! Numbers as Java prints them.

pub(crate) use protocol::java::double;

/// `Float.toString`. The way through a text keeps its few digits.
pub(crate) fn float(number: f32) -> String {
    double(number.to_string().parse().unwrap_or(f64::NAN))
}

/// Broker ids or partition numbers, separated by commas.
pub(crate) fn id_list(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_and_small_numbers_are_printed_in_scientific_notation() {
        let texts = [1000.0, 0.5, 1e7, 1.25e-5, 12_345_678.0].map(double);
        assert_eq!(texts, ["1000.0", "0.5", "1.0E7", "1.25E-5", "1.2345678E7"]);
    }

    #[test]
    fn float_is_printed_with_the_shortest_digits() {
        assert_eq!([0.1, 1.5e-9].map(float), ["0.1", "1.5E-9"]);
    }
}
