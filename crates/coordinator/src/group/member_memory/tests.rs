//! A seeded model: one greedy user takes as much memory as it can, while modest clients join, grow and leave.

use std::net::SocketAddr;

use super::*;

const LIMIT: usize = 16 << 20;

/// A xorshift generator.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 16) as usize % end
    }

    /// A size above `least`, up to `most`. Small ones are as frequent as large ones.
    fn size(&mut self, least: usize, most: usize) -> usize {
        let span = (most - least) >> self.below(12);
        least + 1 + self.below(span.max(1))
    }
}

/// The numbers of a group, a connection, a client id, a host and a principal.
type Names = [usize; 5];

/// A member, and what the model expects of its charge.
struct Member {
    names: Names,
    charge: Charge,
    bytes: usize,
}

impl Member {
    fn raise(&mut self, bytes: usize) -> bool {
        let [group, port, client_id, host, principal] = self.names;
        let (client_id, principal) = (client_id.to_string(), principal.to_string());
        let peer = SocketAddr::from(((host as u32).to_be_bytes(), port as u16));
        let client = ClientContext { client_id: &client_id, peer, principal: &principal };
        let is_taken = self.charge.raise(bytes, &group.to_string(), client);
        if is_taken {
            self.bytes = self.bytes.max(bytes);
        }
        assert_eq!(self.charge.bytes, self.bytes);
        is_taken
    }
}

/// Runs one random history. `kind` is an index into [`Names`]: the greedy user keeps that name fixed, and
/// varies the narrower ones. The other clients share all wider names with it. Its members have more than
/// `least` bytes, and theirs at most `modest`.
fn history(seed: u64, kind: usize, least: usize, modest: usize) {
    let mut random = Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let memory = MemberMemory::new(LIMIT);
    let member = |names| Member { names, charge: memory.nothing(), bytes: 0 };
    let (mut greedy, mut others, mut rejections) = (Vec::<Member>::new(), Vec::<Member>::new(), 0);
    for step in 1..1_500 {
        // One group can have many connections.
        let is_new = |at: usize| at < kind || (kind == 0 && at == 1);
        let at = random.below(greedy.len().max(1));
        match (random.below(20), greedy.get_mut(at)) {
            (0, Some(_)) => drop(greedy.swap_remove(at)),
            (1, Some(old)) => assert!(old.raise(old.bytes), "seed {seed}: a member cannot join again"),
            (2, Some(old)) => _ = old.raise(old.bytes + random.size(0, 1 << 20)),
            (3..=6, _) => {
                if others.len() == 3 {
                    others.swap_remove(random.below(3));
                }
                let mut other =
                    member(std::array::from_fn(|at| if at <= kind.max(1) { 30_000 + step } else { 0 }));
                let is_served = other.raise(random.size(0, modest)) && other.raise(modest);
                assert!(is_served, "seed {seed}, kind {kind}, step {step}: a modest client is refused");
                others.push(other);
            }
            _ => {
                let mut new = member(std::array::from_fn(|at| if is_new(at) { step } else { 0 }));
                match new.raise(random.size(least, 1 << 20)) {
                    true => greedy.push(new),
                    false => rejections += 1,
                }
            }
        }
        let used: usize = greedy.iter().chain(&others).map(|member| member.bytes).sum();
        let free: usize = memory.pools.lock().iter().map(|pool| pool.free).sum();
        assert_eq!(used + free, LIMIT, "seed {seed}");
    }
    let taken: usize = greedy.iter().map(|member| member.bytes).sum();
    assert!(
        rejections > 0 && taken > LIMIT / 2,
        "seed {seed}, kind {kind}: one user has got only {taken} bytes"
    );
    drop((greedy, others));
    assert!(memory.pools.lock().iter().all(|pool| pool.held.is_empty()), "seed {seed}");
}

/// The same holds for one group, one connection, one host and one principal.
#[test]
fn one_client_cannot_use_all_the_memory_for_group_members() {
    for (kind, modest) in [256 << 10, 256 << 10, 128 << 10, 64 << 10, 64 << 10].into_iter().enumerate() {
        (0..8).for_each(|seed| history(seed, kind, 0, modest));
    }
}

/// The large members belong to many different principals.
#[test]
fn small_members_can_join_when_large_members_fill_the_memory() {
    for seed in 0..8 {
        history(seed, 5, 128 << 10, 128 << 10);
        history(seed, 5, 8 << 10, 8 << 10);
    }
}
