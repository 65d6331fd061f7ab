//! The entity that a client quota applies to.

/// The parts of a quota entity, sorted by type. Each has a type (`user`, `client-id` or `ip`) and a name;
/// `None` is the default entity.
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
