//! Runs decisions on blocking threads, and bounds the memory that they take together.
//!
//! The size of a request does not tell its cost, because a small schema may be compared with a large one. So
//! each request is first tried with a light budget. The few that need more take turns, without holding up the
//! others.

use std::sync::Arc;

use futures_util::FutureExt;
use tokio::sync::Semaphore;

use crate::api::{Decision, Request, decide};
use crate::error::Code;
use crate::limits::{Budget, PROTOBUF_DECLARATIONS, SizeLimit};
use crate::state::State;

const LIGHT_WORKERS: usize = 3;

pub(crate) struct Workers {
    light: Arc<Semaphore>,
    heavy: Arc<Semaphore>,
    pub(crate) size_limit: SizeLimit,
}

impl Workers {
    pub(crate) fn new() -> Self {
        Self {
            light: Arc::new(Semaphore::new(LIGHT_WORKERS)),
            heavy: Arc::new(Semaphore::new(1)),
            size_limit: SizeLimit::Declarations(PROTOBUF_DECLARATIONS),
        }
    }

    pub(crate) async fn decide(&self, state: State, request: &Arc<Request>) -> Decision {
        let decided =
            match run(&self.light, state.clone(), request.clone(), Budget::light().within(self.size_limit))
                .await
            {
                Some((_, budget)) if budget.check().is_err() => {
                    run(&self.heavy, state, request.clone(), Budget::new().within(self.size_limit)).await
                }
                decided => decided,
            };

        let failure = || Code::Internal.because("The request could not be processed. The log has the reason");
        decided.map_or_else(
            || Decision { records: Vec::new(), response: failure().into() },
            |(decision, _)| decision,
        )
    }
}

/// Returns `None` after a panic in a parser, which must fail only its own request.
async fn run(
    permits: &Arc<Semaphore>,
    state: State,
    request: Arc<Request>,
    budget: Budget,
) -> Option<(Decision, Budget)> {
    // The thread holds the permit, because it goes on after its request has timed out.
    let permit = permits.clone().acquire_owned().await.ok()?;
    let work = move || {
        let _permit = permit;
        net::tasks::contained(async { (decide(&state, &request, &budget), budget) }).now_or_never()
    };
    tokio::task::spawn_blocking(work).await.ok()?
}
