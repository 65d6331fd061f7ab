//! A share consumer's group membership: heartbeats and assignments.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use net::LogPause;
use protocol::ErrorCode;
use protocol::messages::{GroupId, ShareGroupHeartbeatRequest};
use tokio::sync::{mpsc, watch};

use super::Assigned;
use crate::client::{Client, accepted};
use crate::error::{Error, ends_membership};
use crate::target::Target;
use crate::text::{text, topic_name};

/// The member epoch that a heartbeat carries to join the group.
const JOIN_EPOCH: i32 = 0;
/// The member epoch that a heartbeat carries to leave the group.
const LEAVE_EPOCH: i32 = -1;

/// The member epoch and the heartbeat schedule. No IO.
#[derive(Debug)]
struct Membership {
    epoch: i32,
    heartbeat_at: Instant,
}

impl Membership {
    /// Handles a heartbeat response. Returns the errors that rejoining does not resolve.
    fn handle_heartbeat(
        &mut self,
        code: ErrorCode,
        epoch: i32,
        interval: Duration,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        match code {
            ErrorCode::NONE => (self.epoch, self.heartbeat_at) = (epoch, now + interval),
            // The member was removed or fenced, and rejoins immediately.
            ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH => self.epoch = JOIN_EPOCH,
            code => return Err(code),
        }
        Ok(())
    }
}

/// The state of the heartbeat task.
pub(super) struct Member {
    pub(super) client: Client,
    pub(super) id: String,
    pub(super) topics: Vec<String>,
    pub(super) assign: watch::Sender<Assigned>,
    /// Errors that do not end the membership. The channel holds one, so a lasting error does not pile up.
    pub(super) failures: mpsc::Sender<Error>,
    /// A channel that closes when the consumer is closed or dropped.
    pub(super) stopped: watch::Receiver<()>,
    /// Whether the member has yet to leave.
    pub(super) has_joined: bool,
}

impl Drop for Member {
    fn drop(&mut self) {
        if self.has_joined {
            let request = self.request(LEAVE_EPOCH);
            crate::client::leave::without_runtime(&self.client, |_| request.clone());
        }
    }
}

impl Member {
    /// Sends heartbeats until the consumer is closed or dropped, then leaves the group. On a fatal error,
    /// reports the error to the consumer and stops without leaving.
    pub(super) async fn run(mut self) {
        let warnings = LogPause::new();
        let mut membership = Membership { epoch: JOIN_EPOCH, heartbeat_at: Instant::now() };
        let mut stopped = self.stopped.clone();
        loop {
            let heartbeat = async {
                tokio::time::sleep_until(membership.heartbeat_at.into()).await;
                self.heartbeat(&mut membership).await
            };
            tokio::select! {
                _ = stopped.changed() => break,
                result = heartbeat => match result {
                    Ok(()) => self.has_joined = true,
                    // Sending fails only if the consumer was dropped.
                    Err(error) if ends_membership(&error) => {
                        self.has_joined = false;
                        return drop(self.assign.send(Err(error)));
                    }
                    Err(error) => {
                        if warnings.is_over(tokio::time::Instant::now()) {
                            tracing::warn!("the heartbeat to the share group has failed, retrying: {error}");
                        }
                        membership.heartbeat_at = Instant::now() + self.client.config().retry_backoff_max;
                        if !error.is_retriable() {
                            let _ = self.failures.try_send(error);
                        }
                    }
                }
            }
        }

        if membership.epoch != JOIN_EPOCH {
            let left = self
                .client
                .call(Target::Group(&self.client.config().group_id), &self.request(LEAVE_EPOCH))
                .await;
            if let Err(error) = left {
                tracing::debug!(
                    "cannot leave the share group; the member will be removed when its session times out: \
                     {error}"
                );
            }
        }
        self.has_joined = false;
    }

    /// Builds a heartbeat. The subscription never changes, so it is sent only when joining.
    fn request(&self, epoch: i32) -> ShareGroupHeartbeatRequest {
        let config = self.client.config();
        let topics =
            (epoch == JOIN_EPOCH).then(|| self.topics.iter().map(|topic| topic_name(topic)).collect());
        ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(&config.group_id)))
            .with_member_id(text(&self.id))
            .with_member_epoch(epoch)
            .with_rack_id(Some(text(&config.client_rack)).filter(|rack| !rack.is_empty()))
            .with_subscribed_topic_names(topics)
    }

    async fn heartbeat(&self, membership: &mut Membership) -> Result<(), Error> {
        let (request, is_joining) = (self.request(membership.epoch), membership.epoch == JOIN_EPOCH);
        let group = &self.client.config().group_id;
        let response = self.client.send(Target::Group(group), &request).await?;

        let (node, response) = (response.node, response.body);
        let interval =
            Duration::from_millis(u64::try_from(response.heartbeat_interval_ms).unwrap_or_default());
        let code = ErrorCode(response.error_code);
        if membership.handle_heartbeat(code, response.member_epoch, interval, Instant::now()).is_err() {
            return accepted("ShareGroupHeartbeat", &node, code.0, response.error_message.as_deref());
        }

        if is_joining && membership.epoch != JOIN_EPOCH {
            tracing::info!(group, member = self.id, "joined the share group");
        }
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.iter();
            let all: BTreeSet<_> = topics
                .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)))
                .collect();
            tracing::info!(group, "the share consumer is assigned {} partitions", all.len());
            let _ = self.assign.send(Ok(all));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_group_member_rejoins_after_fenced_member_epoch() {
        let now = Instant::now();
        let mut membership = Membership { epoch: JOIN_EPOCH, heartbeat_at: now };
        let second = Duration::from_secs(1);
        assert_eq!(membership.handle_heartbeat(ErrorCode::NONE, 3, second, now), Ok(()));
        assert_eq!((membership.epoch, membership.heartbeat_at), (3, now + second));
        assert_eq!(membership.handle_heartbeat(ErrorCode::FENCED_MEMBER_EPOCH, 0, second, now), Ok(()));
        assert_eq!(membership.epoch, JOIN_EPOCH);
        let denied = ErrorCode::GROUP_AUTHORIZATION_FAILED;
        assert_eq!(membership.handle_heartbeat(denied, 0, second, now), Err(denied));
    }
}
