//! Prints the results of a test program without libtest in the format of libtest.

use std::time::Instant;

/// Counts the passed and failed tests, and prints a line for each.
pub struct Report {
    filters: Vec<String>,
    started: Instant,
    passed: usize,
    failures: Vec<(String, String)>,
    ignored: usize,
    filtered: usize,
}

impl Report {
    /// The name that selects every test of the program.
    pub const ALL: &str = "all";

    /// Reads the name filters from the command line, like libtest. Options are ignored.
    pub fn from_args() -> Report {
        let filters = std::env::args().skip(1).filter(|a| !a.starts_with('-') && a != Self::ALL).collect();
        println!();
        Report { filters, started: Instant::now(), passed: 0, failures: Vec::new(), ignored: 0, filtered: 0 }
    }

    /// Whether the caller only wants the names of the tests.
    pub fn only_lists() -> bool {
        std::env::args().any(|a| a == "--list")
    }

    /// Whether the filters select this test. If not, the test is counted as filtered.
    pub fn wants(&mut self, name: &str) -> bool {
        let wanted = self.filters.is_empty() || self.filters.iter().any(|f| name.contains(f.as_str()));
        self.filtered += usize::from(!wanted);
        wanted
    }

    /// Adds and prints one result.
    pub fn add(&mut self, name: &str, result: Result<(), String>) {
        match result {
            Ok(()) => {
                self.passed += 1;
                println!("test {name} ... ok");
            }
            Err(why) => {
                println!("test {name} ... FAILED");
                self.failures.push((name.to_owned(), why));
            }
        }
    }

    /// Runs a test, if the filters select it. The test may panic or return an error.
    pub fn catch(&mut self, name: &str, test: impl FnOnce() -> Result<(), String>) {
        if self.wants(name) {
            let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(test));
            let said = |panic: Box<dyn std::any::Any + Send>| match panic.downcast::<String>() {
                Ok(text) => *text,
                Err(_) => "panicked".to_owned(),
            };
            self.add(name, result.unwrap_or_else(|panic| Err(said(panic))));
        }
    }

    /// Reports the whole program as one ignored test.
    pub fn ignore_all(mut self, reason: &str) -> std::process::ExitCode {
        println!("test {} ... ignored, {reason}", Self::ALL);
        self.ignored += 1;
        self.finish()
    }

    /// Prints the failures and the last line. Returns the exit code for the process.
    pub fn finish(self) -> std::process::ExitCode {
        if !self.failures.is_empty() {
            println!("\nfailures:\n");
        }
        for (name, why) in &self.failures {
            println!("---- {name} ----\n{why}\n");
        }
        let verdict = if self.failures.is_empty() { "ok" } else { "FAILED" };
        println!(
            "\ntest result: {verdict}. {} passed; {} failed; {} ignored; 0 measured; {} filtered out; finished in {:.2}s\n",
            self.passed,
            self.failures.len(),
            self.ignored,
            self.filtered,
            self.started.elapsed().as_secs_f64()
        );
        if self.failures.is_empty() {
            std::process::ExitCode::SUCCESS
        } else {
            std::process::ExitCode::FAILURE
        }
    }
}
