//! The ledger under random histories of clients, with the promises that no history may break.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;

use super::*;

const LIMIT: usize = 32 << 20;
const SIZES: [usize; 7] = [100, 5_000, 60_000, 100_000, 1 << 20, 6 << 20, 100 << 20];

#[derive(Default)]
struct Flag(AtomicBool);

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

struct Connection {
    holding: Holding,
    /// The size of the request that waits.
    wants: Option<usize>,
    woken: Arc<Flag>,
}

struct World {
    ledger: Ledger,
    connections: Vec<Connection>,
    random: u64,
}

impl World {
    /// Connection `n` belongs to the client `n % clients`.
    fn new(seed: u64, connections: u64, clients: u64) -> Self {
        let open =
            |n| Connection { holding: Holding::new(n, n % clients), wants: None, woken: Arc::default() };
        Self { ledger: Ledger::new(LIMIT), connections: (0..connections).map(open).collect(), random: seed }
    }

    fn below(&mut self, end: usize) -> usize {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) as usize % end
    }

    fn reserve(&mut self, at: usize, size: usize) -> bool {
        let connection = &mut self.connections[at];
        let is_granted = self.ledger.reserve(&mut connection.holding, size, &connection.woken.clone().into());
        connection.wants = (!is_granted).then_some(size);
        is_granted
    }

    fn close(&mut self, at: usize) {
        self.ledger.leave_queue(&mut self.connections[at].holding);
        self.ledger.set(&mut self.connections[at].holding, 0);
        self.connections[at].wants = None;
    }

    /// One connection asks, is done, or ends. It asks again only if it was woken.
    fn step(&mut self, sizes: &[usize], greed: usize) {
        let (at, size, luck) =
            (self.below(self.connections.len()), self.below(sizes.len()), self.below(greed));
        let connection = &mut self.connections[at];
        match connection.wants {
            Some(size) if connection.woken.0.swap(false, Ordering::Relaxed) => _ = self.reserve(at, size),
            Some(_) if luck == 0 => self.close(at),
            None if connection.holding.bytes == 0 && !connection.holding.is_beyond => {
                _ = self.reserve(at, sizes[size])
            }
            None if luck == 0 => self.ledger.set(&mut connection.holding, 0),
            _ => {}
        }
    }

    /// Whether another connection of this client gets its memory without going beyond the limit.
    fn serves(&self, client: u64, size: usize) -> bool {
        let waker = Waker::noop().clone();
        self.ledger.fits(&Waiter { connection: u64::MAX, client, size, more: size, waker }, 0)
    }

    fn check(&self) {
        let holdings = || self.connections.iter().map(|connection| &connection.holding);
        assert_eq!(self.ledger.total(), holdings().map(Holding::bytes).sum::<usize>());
        assert_eq!(self.ledger.waiters.len(), holdings().filter(|holding| holding.is_waiting).count());
        assert!(holdings().filter(|holding| holding.is_beyond).count() <= 1);
        assert!(self.ledger.used <= LIMIT);
        assert!(
            self.ledger.clients.values().all(|held| *held <= LIMIT / 2),
            "a client has more than its share"
        );
        assert!(self.serves(0, OWN_BYTES), "small requests have lost their reserve");
        if let Some(size) = self.ledger.fast_path_bytes().checked_sub(1) {
            assert!((0..4).all(|client| self.serves(client, size)), "the free pass is too generous");
        }
    }
}

#[test]
fn random_operations_never_exceed_the_limits_or_lose_a_wakeup() {
    for seed in 0..40 {
        let mut world = World::new(seed, 60, 1 + seed % 4);
        for _ in 0..1_000 {
            world.step(&SIZES, 2 + seed as usize % 8);
            world.check();
        }
        // Nobody asks for more, and each holder ends. Then every request has its turn, by wakes alone.
        while world.connections.iter().any(|c| c.wants.is_some() || c.holding.differs_from(0)) {
            let mut has_moved = false;
            for at in 0..world.connections.len() {
                let connection = &mut world.connections[at];
                match connection.wants {
                    Some(size) if connection.woken.0.swap(false, Ordering::Relaxed) => {
                        _ = world.reserve(at, size)
                    }
                    None if connection.holding.differs_from(0) => {
                        world.ledger.set(&mut connection.holding, 0)
                    }
                    _ => continue,
                }
                has_moved = true;
            }
            assert!(has_moved, "seed {seed}: a request waits, and nothing will wake it");
        }
        assert_eq!((world.ledger.total(), world.ledger.clients.len()), (0, 0));
    }
}

/// The greedy client's own smaller requests are also still served.
#[test]
fn greedy_client_leaves_memory_for_other_clients() {
    for seed in 0..20 {
        let smallest = 1 + seed as usize % (SIZES.len() - 1);
        let mut world = World::new(seed, 400, 1);
        for _ in 0..3_000 {
            world.step(&SIZES[smallest..], 50);
            assert!(world.serves(1, 1 << 20), "seed {seed}: another client waits");
            assert!(
                world.serves(0, (SIZES[smallest] / 4).min(500_000)),
                "seed {seed}: a smaller request waits"
            );
        }
        world.check();
    }
}

#[test]
fn memory_pressure_applies_to_the_largest_requests_of_a_client_first() {
    let mut world = World::new(0, 4, 2);
    let mut pressures = |held: [usize; 4]| {
        for (connection, bytes) in world.connections.iter_mut().zip(held) {
            world.ledger.set(&mut connection.holding, bytes);
        }
        world
            .connections
            .iter()
            .map(|connection| world.ledger.pressure(&connection.holding))
            .collect::<Vec<_>>()
    };
    let (none, some, much) = (Pressure::None, Pressure::Some, Pressure::Much);
    assert_eq!(pressures([1 << 20, 1 << 20, 10_000, 10_000]), [none; 4]);
    assert_eq!(pressures([6 << 20, 1 << 20, 10_000, 10_000]), [some, none, none, none]);
    assert_eq!(pressures([8 << 20, 4 << 20, 10_000, 10_000]), [much, none, some, none]);
    // The first request goes beyond the limit, and the second one waits.
    assert_eq!([2, 3].map(|at| world.reserve(at, 100 << 20)), [true, false]);
    assert_eq!(world.ledger.pressure(&world.connections[0].holding), Pressure::High);
}

#[test]
fn unread_responses_block_only_their_own_client() {
    let mut world = World::new(0, 200, 1);
    let admitted = (0..200).take_while(|at| {
        let is_granted = world.reserve(*at, 100);
        world.ledger.set(&mut world.connections[*at].holding, if is_granted { 500_000 } else { 0 });
        is_granted
    });
    assert!(admitted.count() < 50);
    assert!(world.serves(1, 100_000) && !world.serves(0, 100));
}

#[test]
fn clients_take_turns_sending_requests_larger_than_the_memory_limit() {
    let mut world = World::new(0, 5, 2);
    let granted = [0, 2, 4, 1].map(|at| world.reserve(at, 100 << 20));
    assert_eq!(granted, [true, false, false, false]);
    assert_eq!(world.ledger.pressure(&world.connections[0].holding), Pressure::Much);
    world.close(0);
    assert_eq!([2, 4, 1].map(|at| world.reserve(at, 100 << 20)), [false, false, true]);
}
