//! Creates, describes and deletes ACLs.

use protocol::acl::{ANY, MATCH, Operation, PatternType, Permission, ResourceType, WILDCARD};
use protocol::messages::create_acls_request::AclCreation;
use protocol::messages::delete_acls_request::DeleteAclsFilter;
use protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use super::{Admin, Each};
use crate::client::accepted;
use crate::error::Result;
use crate::target::Target;
use crate::text::text;

/// An ACL, which allows or denies a principal an operation on the matching resources.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Acl {
    /// The resource type.
    pub resource_type: ResourceType,
    /// The resource name, a prefix, or `*` for all resources.
    pub name: String,
    /// Whether the name is a literal or a prefix.
    pub pattern: PatternType,
    /// The principal, such as `User:ada`.
    pub principal: String,
    /// The address of the client, or `*` for all.
    pub host: String,
    /// The operation, such as read or write.
    pub operation: Operation,
    /// Whether the operation is allowed or denied.
    pub permission: Permission,
}

impl Acl {
    /// An ACL that allows an operation on one resource, from any host.
    pub fn allow(principal: &str, operation: Operation, resource_type: ResourceType, name: &str) -> Self {
        Self {
            resource_type,
            name: name.to_owned(),
            pattern: PatternType::Literal,
            principal: principal.to_owned(),
            host: WILDCARD.to_owned(),
            operation,
            permission: Permission::Allow,
        }
    }

    /// Builds an ACL from the fields of a response. Returns `None` if one of the enum codes is unknown.
    fn read(resource: (i8, &str, i8), principal: &str, host: &str, right: (i8, i8)) -> Option<Self> {
        Some(Self {
            resource_type: ResourceType::from_code(resource.0)?,
            name: resource.1.to_owned(),
            pattern: PatternType::from_code(resource.2)?,
            principal: principal.to_owned(),
            host: host.to_owned(),
            operation: Operation::from_code(right.0)?,
            permission: Permission::from_code(right.1)?,
        })
    }
}

/// Selects ACLs. `None` matches any value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AclFilter {
    /// The resource type.
    pub resource_type: Option<ResourceType>,
    /// The resource name in the ACL.
    pub name: Option<String>,
    /// Whether the name is a literal or a prefix.
    pub pattern: Option<PatternType>,
    /// Selects all ACLs that apply to `name`, including prefixed and wildcard ones. Overrides `pattern`.
    pub applies_to_name: bool,
    /// The principal.
    pub principal: Option<String>,
    /// The host in the ACL.
    pub host: Option<String>,
    /// The operation, such as read or write.
    pub operation: Option<Operation>,
    /// Whether the operation is allowed or denied.
    pub permission: Option<Permission>,
}

impl AclFilter {
    fn in_message(&self) -> DeleteAclsFilter {
        let pattern = if self.applies_to_name { MATCH } else { self.pattern.map_or(ANY, PatternType::code) };
        DeleteAclsFilter::default()
            .with_resource_type_filter(self.resource_type.map_or(ANY, ResourceType::code))
            .with_resource_name_filter(self.name.as_deref().map(text))
            .with_pattern_type_filter(pattern)
            .with_principal_filter(self.principal.as_deref().map(text))
            .with_host_filter(self.host.as_deref().map(text))
            .with_operation(self.operation.map_or(ANY, Operation::code))
            .with_permission_type(self.permission.map_or(ANY, Permission::code))
    }
}

impl Admin {
    /// Creates ACLs.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::{Acl, Operation, ResourceType};
    ///
    /// let reads = Acl::allow("User:ada", Operation::Read, ResourceType::Topic, "orders");
    /// admin.create_acls(&[reads]).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// No node responds in time.
    pub async fn create_acls(&self, acls: &[Acl]) -> Result<Each<Acl, ()>> {
        let creations = acls.iter().map(|acl| {
            AclCreation::default()
                .with_resource_type(acl.resource_type.code())
                .with_resource_name(text(&acl.name))
                .with_resource_pattern_type(acl.pattern.code())
                .with_principal(text(&acl.principal))
                .with_host(text(&acl.host))
                .with_operation(acl.operation.code())
                .with_permission_type(acl.permission.code())
        });
        let request = CreateAclsRequest::default().with_creations(creations.collect());
        let response = self.client.send(Target::Controller, &request).await?;

        let each = acls.iter().zip(&response.body.results).map(|(acl, result)| {
            let message = result.error_message.as_deref();
            (acl.clone(), accepted("CreateAcls", &response.node, result.error_code, message))
        });
        Ok(each.collect())
    }

    /// Lists the ACLs that match a filter. Omits those with a type or operation that this library does not
    /// know.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::AclFilter;
    ///
    /// let of_ada = AclFilter { principal: Some("User:ada".to_owned()), ..AclFilter::default() };
    /// for acl in admin.describe_acls(&of_ada).await? {
    ///     println!("{:?} {:?} {}", acl.permission, acl.operation, acl.name);
    /// }
    /// admin.delete_acls(&of_ada).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The cluster has no authorizer, rejects the request, or does not respond in time.
    pub async fn describe_acls(&self, filter: &AclFilter) -> Result<Vec<Acl>> {
        let filter = filter.in_message();
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(filter.resource_type_filter)
            .with_resource_name_filter(filter.resource_name_filter)
            .with_pattern_type_filter(filter.pattern_type_filter)
            .with_principal_filter(filter.principal_filter)
            .with_host_filter(filter.host_filter)
            .with_operation(filter.operation)
            .with_permission_type(filter.permission_type);
        let response = self.client.send(Target::Any, &request).await?;
        accepted(
            "DescribeAcls",
            &response.node,
            response.body.error_code,
            response.body.error_message.as_deref(),
        )?;

        let all = response.body.resources.iter().flat_map(|r| r.acls.iter().map(move |acl| (r, acl)));
        let all = all.filter_map(|(r, acl)| {
            let resource = (r.resource_type, r.resource_name.as_str(), r.pattern_type);
            Acl::read(resource, &acl.principal, &acl.host, (acl.operation, acl.permission_type))
        });
        Ok(all.collect())
    }

    /// Deletes the ACLs that match a filter, and returns them.
    ///
    /// # Errors
    ///
    /// The cluster has no authorizer, rejects the request, or does not respond in time.
    pub async fn delete_acls(&self, filter: &AclFilter) -> Result<Each<Acl, ()>> {
        let request = DeleteAclsRequest::default().with_filters(vec![filter.in_message()]);
        let response = self.client.send(Target::Controller, &request).await?;
        let found = response.body.filter_results.into_iter().next().unwrap_or_default();
        accepted("DeleteAcls", &response.node, found.error_code, found.error_message.as_deref())?;

        let each = found.matching_acls.iter().filter_map(|m| {
            let resource = (m.resource_type, m.resource_name.as_str(), m.pattern_type);
            let acl = Acl::read(resource, &m.principal, &m.host, (m.operation, m.permission_type))?;
            Some((acl, accepted("DeleteAcls", &response.node, m.error_code, m.error_message.as_deref())))
        });
        Ok(each.collect())
    }
}
