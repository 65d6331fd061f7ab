//! Repairs a flow through a network at the lowest cost, with the primal-dual method for minimum-cost flows.
//!
//! Each edge starts with its present flow, forced into its allowed range. That leaves some nodes with a
//! surplus and others with a deficit, which are settled along the cheapest paths. The time grows with the
//! number of distinct path costs, so costs should have only a few values.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::ops::RangeInclusive;

pub(super) type Node = usize;
pub(super) type Edge = usize;

const UNREACHED: i32 = i32::MAX;
const UNLIMITED: usize = 1 << 30;

/// One direction of an edge. The arc with index `i ^ 1` is the other one.
struct Arc {
    to: u32,
    capacity: i32,
    cost: i32,
}

#[derive(Default)]
pub(super) struct Network {
    arcs: Vec<Arc>,
    /// The arcs that leave each node. Among equally cheap paths, those over earlier arcs are preferred.
    outgoing: Vec<Vec<u32>>,
    /// Inflow minus outflow.
    surplus: Vec<i32>,
    /// Invariant: no arc with capacity has a negative cost after adjusting it by these.
    potential: Vec<i32>,
}

impl Network {
    /// Adds a node that produces `supply` units, or consumes them if it is negative.
    pub(super) fn node(&mut self, supply: i32) -> Node {
        self.outgoing.push(Vec::new());
        self.potential.push(0);
        self.surplus.push(supply);
        self.surplus.len() - 1
    }

    /// Adds an edge whose flow can change for free within `range`.
    pub(super) fn edge(
        &mut self,
        from: Node,
        to: Node,
        range: RangeInclusive<usize>,
        present: usize,
    ) -> Edge {
        let flow = present.clamp(*range.start(), *range.end());
        self.surplus[from] -= flow as i32;
        self.surplus[to] += flow as i32;
        self.add_arcs(from, to, [range.end() - flow, flow - range.start()], 0)
    }

    /// Adds an edge for one unit, which costs 1 to use unless it is already in use.
    pub(super) fn choice(&mut self, from: Node, to: Node, is_present: bool) -> Edge {
        if is_present { self.edge(from, to, 0..=1, 1) } else { self.add_arcs(from, to, [1, 0], 1) }
    }

    /// Lets the flow between two nodes leave its range, for a penalty on each unit.
    pub(super) fn allow_deviation(&mut self, from: Node, to: Node, penalty: i32) {
        self.add_arcs(from, to, [UNLIMITED, 0], penalty);
        self.add_arcs(to, from, [UNLIMITED, 0], penalty);
    }

    /// Whether a [`Network::choice`] is in use.
    pub(super) fn is_chosen(&self, edge: Edge) -> bool {
        self.arcs[edge].capacity == 0
    }

    fn add_arcs(&mut self, from: Node, to: Node, [forward, backward]: [usize; 2], cost: i32) -> Edge {
        let edge = self.arcs.len();
        self.arcs.push(Arc { to: to as u32, capacity: forward as i32, cost });
        self.arcs.push(Arc { to: from as u32, capacity: backward as i32, cost: -cost });
        self.outgoing[from].push(edge as u32);
        self.outgoing[to].push(edge as u32 + 1);
        edge
    }

    /// Settles all surpluses. Returns `None` if no flow fits the ranges.
    pub(super) fn solve(&mut self) -> Option<()> {
        while self.sources().next().is_some() {
            self.raise_potentials()?;
            while self.push_over_free_arcs() {}
        }
        Some(())
    }

    fn sources(&self) -> impl Iterator<Item = Node> {
        (0..self.surplus.len()).filter(|node| self.surplus[*node] > 0)
    }

    /// The end and the adjusted cost of an arc, unless it is full.
    fn step(&self, from: Node, arc: u32) -> Option<(Node, i32)> {
        let Arc { to, capacity, cost } = self.arcs[arc as usize];
        (capacity > 0).then(|| (to as Node, cost + self.potential[from] - self.potential[to as Node]))
    }

    /// Makes the cheapest paths from a surplus to a deficit free, with Dijkstra's algorithm.
    fn raise_potentials(&mut self) -> Option<()> {
        let mut distances = vec![UNREACHED; self.surplus.len()];
        self.sources().for_each(|node| distances[node] = 0);
        let mut queue: BinaryHeap<_> = self.sources().map(|node| Reverse((0, node))).collect();

        let nearest = loop {
            let Reverse((distance, node)) = queue.pop()?;
            if self.surplus[node] < 0 {
                break distance;
            }
            if distance > distances[node] {
                continue;
            }
            for (to, cost) in self.outgoing[node].iter().filter_map(|arc| self.step(node, *arc)) {
                if distance + cost < distances[to] {
                    distances[to] = distance + cost;
                    queue.push(Reverse((distance + cost, to)));
                }
            }
        };

        self.potential
            .iter_mut()
            .zip(distances)
            .for_each(|(potential, distance)| *potential += distance.min(nearest));
        Some(())
    }

    /// The number of free arcs between each node and the nearest surplus.
    fn levels(&self) -> Vec<i32> {
        let mut levels = vec![UNREACHED; self.surplus.len()];
        let mut queue: VecDeque<Node> = self.sources().collect();
        queue.iter().for_each(|node| levels[*node] = 0);

        while let Some(node) = queue.pop_front() {
            for (to, cost) in self.outgoing[node].iter().filter_map(|arc| self.step(node, *arc)) {
                if cost == 0 && levels[to] == UNREACHED {
                    levels[to] = levels[node] + 1;
                    queue.push_back(to);
                }
            }
        }
        levels
    }

    /// One phase of Dinic's algorithm. Returns whether it has moved anything.
    fn push_over_free_arcs(&mut self) -> bool {
        let levels = self.levels();
        let mut exhausted = vec![0; levels.len()];
        let mut has_pushed = false;

        // The sources take turns, so that none of them uses up the preferred arcs.
        let mut sources: VecDeque<Node> = self.sources().collect();
        while let Some(source) = sources.pop_front() {
            if self.surplus[source] > 0 && self.push_unit(source, &levels, &mut exhausted).is_some() {
                sources.push_back(source);
                has_pushed = true;
            }
        }
        has_pushed
    }

    /// Moves one unit to a deficit. `exhausted` counts the arcs of each node that are known to lead to none.
    fn push_unit(&mut self, source: Node, levels: &[i32], exhausted: &mut [usize]) -> Option<()> {
        let mut path = Vec::new();
        let mut node = source;
        while self.surplus[node] >= 0 {
            let Some(&arc) = self.outgoing[node].get(exhausted[node]) else {
                (node, _) = path.pop()?;
                exhausted[node] += 1;
                continue;
            };
            match self.step(node, arc) {
                Some((to, 0)) if levels[to] == levels[node] + 1 => {
                    path.push((node, arc as usize));
                    node = to;
                }
                _ => exhausted[node] += 1,
            }
        }

        for (_, arc) in path {
            self.arcs[arc].capacity -= 1;
            self.arcs[arc ^ 1].capacity += 1;
        }
        self.surplus[source] -= 1;
        self.surplus[node] += 1;
        Some(())
    }
}
