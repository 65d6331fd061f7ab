//! Starts the consumer's task when it is first needed, by the consumer or by one of its handles.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use super::listener::ListenerSlot;
use super::shared::Shared;
use super::{group, task};

#[derive(Debug)]
pub(super) struct Starter {
    /// Where to start the task if the consumer subscribes outside a runtime. `None` without a `group.id`.
    runtime: Option<Handle>,
    pub(super) listener: ListenerSlot,
    pub(super) task: Mutex<Option<JoinHandle<()>>>,
}

impl Starter {
    pub(super) fn new(runtime: Option<Handle>) -> Self {
        Self { runtime, listener: ListenerSlot::default(), task: Mutex::default() }
    }

    /// Starts the task in the caller's runtime, unless it is running.
    pub(super) fn start(&self, shared: &Arc<Shared>) {
        let Some((inboxes, commands)) = shared.open() else { return };
        let membership = self.runtime.as_ref().map(|_| group::membership(shared, commands));

        let runtime = Handle::try_current().ok().or(self.runtime.clone()).unwrap_or_else(Handle::current);
        let task = runtime.spawn(task::run(shared.clone(), inboxes, self.listener.clone(), membership));
        *self.task.lock() = Some(task);
        shared.update(|_| ());
    }
}
