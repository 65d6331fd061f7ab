//! The upgrade from static to dynamic voters: `kraft.version` 0 to 1 (KIP-853).
//!
//! The first voters record needs the directory ids of all voters. Static voters send theirs with
//! UpdateRaftVoter in each epoch, as in Apache Kafka 4.1. Kafka 3.9 does not, so such voters must be updated
//! before the upgrade.

use super::Role;
use super::{Node, SUPPORTED_KRAFT_VERSIONS};
use crate::control;
use crate::effect::{Effect, Fault, UpgradeError};
use crate::log::Log;
use crate::voters::{Voter, VoterSet};

impl<L: Log> Node<L> {
    /// Remembers what a static voter reported about itself, for a later upgrade.
    pub(super) fn record_reported_voter(&mut self, voter: Voter) {
        if let Role::Leader(leader) = &mut self.role {
            leader.reported_voters.insert(voter.key.id, voter);
        }
    }

    pub(super) fn handle_upgrade(
        &mut self,
        id: u64,
        epoch: i32,
        level: i16,
        validate_only: bool,
    ) -> Result<(), Fault> {
        let end = self.log.log_end_offset();
        let result = match self.validate_upgrade(epoch, level) {
            Ok(Some(voters)) if !validate_only => {
                let records = [control::kraft_version(level), control::voters(&voters)];
                Ok(self.append_control(&records)?)
            }
            Ok(_) => Ok(end),
            Err(error) => Err(error),
        };

        self.effects.push(Effect::Upgraded { id, result });
        self.leader_log_grew()
    }

    /// Validates an upgrade. Returns the voter set to write with the new level, or `None` if that level is
    /// already active.
    fn validate_upgrade(&self, epoch: i32, level: i16) -> Result<Option<VoterSet>, UpgradeError> {
        let Role::Leader(leader) = &self.role else { return Err(UpgradeError::Fenced) };
        if epoch != self.epoch {
            return Err(UpgradeError::Fenced);
        }

        // Reject a downgrade or an unsupported level. An upgrade also requires that the leader has committed
        // a record in this epoch, and that no voter change is pending.
        let (min, max) = SUPPORTED_KRAFT_VERSIONS;
        if level < self.kraft_version() || !(min..=max).contains(&level) {
            return Err(UpgradeError::Unsupported { level });
        }
        if level == self.kraft_version() {
            return Ok(None);
        }
        if leader.high_watermark.is_none() || leader.change.is_some() {
            return Err(UpgradeError::NotReady);
        }

        // Every voter must have reported its directory id, and must support the new level.
        let mut voters = Vec::new();
        for voter_id in self.voters().ids() {
            let reported = if voter_id == self.config.node_id {
                Some(self.own_voter())
            } else {
                leader.reported_voters.get(&voter_id).cloned()
            };
            let voter = reported.ok_or(UpgradeError::UnknownVoter { voter_id })?;
            if !(voter.min_kraft_version..=voter.max_kraft_version).contains(&level) {
                return Err(UpgradeError::Unsupported { level });
            }
            voters.push(voter);
        }
        Ok(Some(VoterSet::new(voters)))
    }
}
