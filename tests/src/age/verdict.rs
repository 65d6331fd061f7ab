//! Decides whether a series with one value per wave has levelled off.
//!
//! The first third is warm-up. The rest is split into three windows, and the series grows if the lower quartile of the last
//! is above the upper quartile of the first. So spikes and the sawtooth of a pruned log pass, and a longer run finds a slower
//! leak.

/// The growth that is ignored: the sum of both parts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tolerance {
    pub(super) absolute: f64,
    /// A fraction of the earlier level.
    pub(super) relative: f64,
}

/// The two levels of a series that has not levelled off.
#[derive(Debug, PartialEq)]
pub(super) struct Growth {
    pub(super) from: f64,
    pub(super) to: f64,
}

pub(super) fn growth(values: &[f64], tolerance: Tolerance) -> Option<Growth> {
    let warm = &values[values.len() / 3..];
    let window = warm.len() / 3;

    let from = quartile(&warm[..window], 3)?;
    let to = quartile(&warm[warm.len() - window..], 1)?;
    (to - from > tolerance.absolute + tolerance.relative * from).then_some(Growth { from, to })
}

fn quartile(values: &[f64], which: usize) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() * which / 4).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOLERANCE: Tolerance = Tolerance { absolute: 1.0, relative: 0.02 };

    fn grows(value: impl Fn(f64) -> f64) -> bool {
        let values: Vec<f64> = (0..360).map(|wave| value(wave.into())).collect();
        growth(&values, TOLERANCE).is_some()
    }

    /// An irregular value between -1 and 1.
    fn noise(wave: f64) -> f64 {
        (wave * wave).sin()
    }

    #[test]
    fn leak_far_below_the_noise_of_one_wave_fails() {
        assert!(grows(|wave| 20.0 + 0.02 * wave + noise(wave)));
    }

    #[test]
    fn table_that_keeps_doubling_fails() {
        assert!(grows(|wave| (wave + 1.0).log2().ceil().exp2()));
    }

    #[test]
    fn noise_and_late_spikes_pass() {
        assert!(!grows(|wave| 20.0 + 10.0 * noise(wave)));
        assert!(!grows(|wave| if wave > 340.0 { 100.0 } else { 20.0 }));
    }

    #[test]
    fn growth_during_the_warm_up_passes() {
        assert!(!grows(|wave| wave.min(120.0)));
    }

    #[test]
    fn sawtooth_passes_unless_its_base_rises() {
        assert!((2..100).all(|period| !grows(|wave| wave % f64::from(period))));
        assert!(grows(|wave| wave % 20.0 + 0.1 * wave));
    }

    #[test]
    fn drift_within_the_tolerance_passes() {
        assert!(!grows(|wave| 0.005 * wave));
        assert!(!grows(|wave| 1000.0 + 0.1 * wave));
    }

    #[test]
    fn too_few_values_show_no_growth() {
        assert_eq!(growth(&[], TOLERANCE), None);
        assert_eq!(growth(&[1.0, 100.0], TOLERANCE), None);
    }
}
