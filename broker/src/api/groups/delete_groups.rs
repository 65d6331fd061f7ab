//! DeleteGroups (key 42), versions 0-3. The message of v3 is for errors of a Java plug-in, so it is always null.

use std::collections::HashSet;
use std::sync::Arc;

use coordinator::group::GroupCoordinator;
use protocol::ErrorCode;
use protocol::messages::delete_groups_response::DeletableGroupResult;
use protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId};

/// Deletes empty groups and their offsets. `forget` makes the share coordinators forget a share group.
pub(crate) fn handle<F: Future<Output = Result<(), ErrorCode>> + Send>(
    groups: Arc<GroupCoordinator>,
    mut request: DeleteGroupsRequest,
    forget: impl Fn(GroupId) -> F + Send,
) -> impl Future<Output = DeleteGroupsResponse> + Send {
    let mut seen = HashSet::new();
    request.groups_names.retain(|group| seen.insert(group.clone()));
    // All deletions begin at once. Those of share groups take longer.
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
