//! The rate of new connections from each address: `connection_creation_rate` of client quotas (KIP-612).

use std::collections::HashMap;
use std::net::IpAddr;

use protocol::throttle::rate::{Rate, Window};

/// The rates of idle addresses are removed only once at least this many addresses are tracked.
const MANY_RATES: usize = 10_000;

/// The maximum number of new connections per second, by address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AddressLimits {
    pub(super) of: HashMap<IpAddr, u32>,
    /// The default for addresses that have no limit of their own.
    pub(super) of_others: Option<u32>,
}

/// The connection creation rates of the addresses that have a limit.
pub(super) struct AddressRates {
    pub(super) limits: AddressLimits,
    window: Window,
    rates: HashMap<IpAddr, Rate>,
    /// The size of `rates` at which idle entries are next removed.
    many: usize,
}

impl AddressRates {
    pub(super) fn new(window: Window) -> Self {
        Self { limits: AddressLimits::default(), window, rates: HashMap::new(), many: MANY_RATES }
    }

    /// If `ip` is within its quota, records a new connection and returns 0. Otherwise records nothing, and
    /// returns the delay in milliseconds before the connection is closed.
    pub(super) fn record(&mut self, ip: IpAddr, now_ms: u64) -> u64 {
        let Some(limit) = self.limits.of.get(&ip).copied().or(self.limits.of_others) else { return 0 };

        if self.rates.len() >= self.many {
            self.rates.retain(|_, rate| !rate.is_idle(now_ms));
            self.many = (2 * self.rates.len()).max(MANY_RATES);
        }

        let rate = self.rates.entry(ip).or_insert_with(|| Rate::new(self.window));
        let throttle_ms = rate.record(now_ms, 1.0, limit.max(1).into());
        if throttle_ms > 0 {
            rate.take_back(1.0);
        }
        throttle_ms.min(self.window.sample_ms())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_rate_of_an_ip_address_is_limited_by_its_override_or_the_default() {
        let mut rates = AddressRates::new(Window::default());
        let [strict, other] = [[10, 0, 0, 1], [10, 0, 0, 2]].map(IpAddr::from);
        assert!((0..1000).all(|_| rates.record(strict, 0) == 0), "there is no limit yet");
        rates.limits = AddressLimits { of: HashMap::from([(strict, 1)]), of_others: Some(5) };
        let admitted =
            |rates: &mut AddressRates, ip, at| (0..100).filter(|_| rates.record(ip, at) == 0).count();
        // The allowance of ten seconds comes at once. A refused connection takes nothing of it.
        assert_eq!((admitted(&mut rates, strict, 0), admitted(&mut rates, other, 0)), (10, 50));
        assert_eq!((admitted(&mut rates, strict, 100), admitted(&mut rates, other, 100)), (0, 0));
        assert_eq!(admitted(&mut rates, strict, 30_000), 10);
    }

    #[test]
    fn connection_rates_of_idle_addresses_are_evicted_to_bound_memory() {
        let mut rates = AddressRates::new(Window::default());
        rates.limits.of_others = Some(1);
        for number in 0..3 * MANY_RATES as u32 {
            rates.record(IpAddr::from(number.to_be_bytes()), u64::from(number) * 10);
        }
        assert!(rates.rates.len() <= MANY_RATES);
    }
}
