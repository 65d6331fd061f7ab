//! A binary heap that breaks ties exactly like Java's `PriorityQueue`.

/// Elements with their keys. The one with the smallest key comes first.
#[derive(Debug)]
pub(super) struct Heap<K, T>(Vec<(K, T)>);

impl<K, T> Default for Heap<K, T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: PartialOrd, T> Heap<K, T> {
    pub(super) fn push(&mut self, key: K, element: T) {
        self.0.push((key, element));

        // Sift up.
        let mut at = self.0.len() - 1;
        while at > 0 && self.0[at].0 < self.0[(at - 1) / 2].0 {
            self.0.swap(at, (at - 1) / 2);
            at = (at - 1) / 2;
        }
    }

    pub(super) fn pop(&mut self) -> Option<(K, T)> {
        if self.0.is_empty() {
            return None;
        }
        let first = self.0.swap_remove(0);

        // Sift down.
        let mut at = 0;
        while let Some(left) = self.0.get(2 * at + 1) {
            let right_is_less = self.0.get(2 * at + 2).is_some_and(|right| right.0 < left.0);
            let child = 2 * at + 1 + usize::from(right_is_less);
            if self.0[at].0 <= self.0[child].0 {
                break;
            }
            self.0.swap(at, child);
            at = child;
        }
        Some(first)
    }
}
