//! DescribeUserScramCredentials (key 50), version 0 (KIP-554).
//!
//! The response has each user's mechanisms and iteration counts, but nothing that is derived from the
//! password. A null or empty list of users means all users.

use std::collections::BTreeMap;

use metadata::MetadataImage;
use protocol::memory::Shortage;
use protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use protocol::messages::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};
use protocol::{ErrorCode, StrBytes, long_response};

/// Describes credentials from this broker's metadata image.
pub(crate) fn handle(
    image: &MetadataImage,
    request: &DescribeUserScramCredentialsRequest,
) -> Result<DescribeUserScramCredentialsResponse, Shortage> {
    let mut times_named: BTreeMap<String, usize> = BTreeMap::new();
    for user in request.users.iter().flatten() {
        *times_named.entry(user.name.to_string()).or_default() += 1;
    }
    if times_named.is_empty() {
        times_named.extend(image.scram.keys().map(|(_, user)| (user.clone(), 1)));
    }
    let results = times_named.into_iter().map(|(user, times)| describe(image, user, times));
    Ok(DescribeUserScramCredentialsResponse::default().with_results(long_response::collect(results)?))
}

/// Describes the credentials of a user whom the request names `times` times.
fn describe(image: &MetadataImage, user: String, times: usize) -> DescribeUserScramCredentialsResult {
    // Mechanism 1 is SCRAM-SHA-256, and 2 is SCRAM-SHA-512.
    let known = [1, 2].into_iter().filter_map(|mechanism| image.scram.get(&(mechanism, user.clone())));
    let infos: Vec<_> = known
        .map(|c| CredentialInfo::default().with_mechanism(c.mechanism).with_iterations(c.iterations))
        .collect();

    // A user who is named twice gets a single result, which is an error even if the credentials exist.
    let (code, message) = if times > 1 {
        let what = "Cannot describe SCRAM credentials for the same user twice in a single request: ";
        (ErrorCode::DUPLICATE_RESOURCE, what)
    } else if infos.is_empty() {
        (ErrorCode::RESOURCE_NOT_FOUND, "Attempt to describe a user credential that does not exist: ")
    } else {
        return DescribeUserScramCredentialsResult::default()
            .with_user(StrBytes::from_string(user))
            .with_credential_infos(infos);
    };
    DescribeUserScramCredentialsResult::default()
        .with_error_code(code.code())
        .with_error_message(Some(StrBytes::from_string(format!("{message}{user}"))))
        .with_user(StrBytes::from_string(user))
}
