//! Record values that compress like those of a real application: orders in JSON.

use std::fmt::Write as _;

/// The number of different articles.
const ARTICLES: u64 = 500;

/// The same endless series of orders in every run.
pub struct Orders {
    state: u64,
    text: String,
}

impl Default for Orders {
    fn default() -> Orders {
        Orders { state: 0x2545_f491_4f6c_dd1d, text: String::new() }
    }
}

impl Orders {
    /// The first `bytes` of the next order, which has as many lines as that takes.
    pub fn value(&mut self, bytes: usize) -> &[u8] {
        let number = self.below(1 << 48);
        self.text.clear();
        let _ = write!(self.text, r#"{{"order": {number}, "lines": ["#);

        while self.text.len() < bytes {
            let sku = self.below(ARTICLES).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 36;
            let (count, price) = (self.below(9), self.below(9999));
            let _ = write!(self.text, r#"{{"sku": "{sku:x}", "count": {count}, "price": {price}}}, "#);
        }
        &self.text.as_bytes()[..bytes]
    }

    /// A pseudorandom number below `limit`.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.state ^= self.state << 13;
        self.state ^= self.state >> 7;
        self.state ^= self.state << 17;
        self.state % limit
    }
}
