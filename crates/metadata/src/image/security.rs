//! The entity that a client quota applies to.

/// A quota entity, as a list of components sorted by type. Each has a type (`user`, `client-id` or `ip`) and
/// a name. The name `None` stands for the default entity of that type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity(Vec<(String, Option<String>)>);

impl QuotaEntity {
    /// Makes an entity from its parts, which may have any order.
    pub fn new(mut parts: Vec<(String, Option<String>)>) -> Self {
        parts.sort();
        Self(parts)
    }

    /// The type and the name of each part, sorted by type.
    pub fn parts(&self) -> &[(String, Option<String>)] {
        &self.0
    }
}
