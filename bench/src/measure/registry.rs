//! Measures the Schema Registry: the first registration in `dev`, and how the cost of a request grows with the number of schemas.

use std::io;
use std::time::Instant;

use minikafka_tests::dev::Dev;
use minikafka_tests::schema_registry::{Standalone, call, get, numbered, register};

use crate::plan::Plan;
use crate::turns::{self, Rounds};
use crate::usage::peak_kib;

/// The numbers of schemas in the small and in the large registry.
const SIZES: [usize; 2] = [100, 10_000];
/// How many requests of each kind are timed.
const REQUESTS: usize = 50;

/// The columns are those of [`crate::section::REGISTRY`].
pub fn run(plan: &Plan) -> io::Result<Rounds> {
    turns::run(1, 1, plan.rounds, |_| round())
}

fn round() -> io::Result<Vec<f64>> {
    let started = Instant::now();
    let mut kafka = Dev::start(&[]);
    registered(kafka.schema_registry_url(), 0)?;
    let first = started.elapsed().as_secs_f64() * 1e3;

    let registries =
        ["small", "large"].map(|topic| Standalone::spawn(kafka.bootstrap(), &[("kafkastore.topic", topic)]));
    let urls = registries.each_ref().map(Standalone::url);
    for (url, size) in urls.iter().zip(SIZES) {
        (0..size).try_for_each(|number| registered(url, number))?;
    }

    let lookup = ratio(|side, turn| {
        get(&urls[side], &format!("/schemas/ids/{}", turn + 1));
        let found = call(&urls[side], &format!("POST /subjects/subject-{turn}"), &numbered(turn));
        found
            .filter(|(status, _)| *status == 200)
            .map(drop)
            .ok_or_else(|| io::Error::other("a lookup failed"))
    })?;
    let registration = ratio(|side, turn| registered(&urls[side], SIZES[side] + turn))?;
    let memory = peak_kib(registries[1].child.id()) as f64 / 1024.0;

    // A killed cluster would leave its files to the next start. This closes its standard input.
    kafka.child.wait()?;
    Ok(vec![first, lookup, registration, memory])
}

fn registered(url: &str, number: usize) -> io::Result<()> {
    register(url, &format!("subject-{number}"), number)
        .map(drop)
        .ok_or_else(|| io::Error::other("a registration failed"))
}

/// The median time of a request to the large registry, divided by that to the small one. The two take turns.
fn ratio(request: impl Fn(usize, usize) -> io::Result<()>) -> io::Result<f64> {
    let mut times = [Vec::new(), Vec::new()];
    for turn in 0..REQUESTS {
        for (side, times) in times.iter_mut().enumerate() {
            let began = Instant::now();
            request(side, turn)?;
            times.push(began.elapsed());
        }
    }

    let [small, large] = times.map(|mut times| *times.select_nth_unstable(REQUESTS / 2).1);
    Ok(large.div_duration_f64(small))
}
