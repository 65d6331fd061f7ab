//! DeleteGroups (key 42), versions 0-3.
//!
//! Version 3 adds an error message, in which Apache Kafka reports errors from a Java plug-in. This broker has
//! no such plug-in, so the message is always null.

use std::collections::HashSet;
use std::sync::Arc;

use coordinator::group::GroupCoordinator;
use protocol::ErrorCode;
use protocol::messages::delete_groups_response::DeletableGroupResult;
use protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId};

/// Deletes empty groups and their offsets. `forget` deletes a share group's state from the share
/// coordinators.
pub(crate) fn handle<F: Future<Output = Result<(), ErrorCode>> + Send>(
    groups: Arc<GroupCoordinator>,
    mut request: DeleteGroupsRequest,
    forget: impl Fn(GroupId) -> F + Send,
) -> impl Future<Output = DeleteGroupsResponse> + Send {
    // A group that is named twice is deleted once, and gets one result.
    let mut seen = HashSet::new();
    request.groups_names.retain(|group| seen.insert(group.clone()));

    // Start the deletions before waiting for any, so that they run concurrently. Share groups are deleted
    // below.
    let begun = request.groups_names.into_iter().map(|group_id| {
        let deleted = (!groups.is_share_group(&group_id)).then(|| groups.delete_group(&group_id));
        (group_id, deleted)
    });
    let begun: Vec<_> = begun.collect();

    async move {
        let mut results = Vec::with_capacity(begun.len());
        for (group_id, deleted) in begun {
            let deleted = match deleted {
                Some(deleted) => deleted.await,
                // Delete a share group's state before the group itself. Only the group records which
                // partitions have state, so that state could not be found once the group is gone.
                None => match forget(group_id.clone()).await {
                    Ok(()) => groups.delete_group(&group_id).await,
                    failed => failed,
                },
            };
            let error = deleted.err().unwrap_or_default();
            let result = DeletableGroupResult::default().with_group_id(group_id);
            results.push(result.with_error_code(error.code()));
        }
        DeleteGroupsResponse::default().with_results(results)
    }
}
