//! The result of authorizing a request.
//!
//! An authorization check removes the unauthorized resources from the request, so the handler needs no
//! knowledge of ACLs. After the handler has run, an error for each removed resource is added to the response.

/// Adds an error to the response for each resource that a check removed from the request.
pub type Completion<R> = Box<dyn FnOnce(&mut R) + Send>;

/// The result of a check.
pub enum Checked<R> {
    /// The whole request is authorized.
    Allowed,
    /// Any unauthorized resources were removed from the request. The caller handles the rest, and must then
    /// call the completion to add the authorization errors to the response.
    Partly(Completion<R>),
    /// The whole request is denied with this response.
    Rejected(R),
}

impl<R> Checked<R> {
    /// Creates a [`Checked::Partly`]. `complete` adds the errors for the removed resources to the response.
    pub fn partly(complete: impl FnOnce(&mut R) + Send + 'static) -> Self {
        Self::Partly(Box::new(complete))
    }
}

impl<R> Checked<R> {
    /// Runs a synchronous handler unless the request is denied, and returns the complete response.
    pub fn respond_with(self, handler: impl FnOnce() -> R) -> R {
        match self {
            Self::Allowed => handler(),
            Self::Rejected(response) => response,
            Self::Partly(complete) => {
                let mut response = handler();
                complete(&mut response);
                response
            }
        }
    }
}

/// Removes the unauthorized elements from a list, and returns them.
pub fn split_off<T>(all: &mut Vec<T>, mut is_allowed: impl FnMut(&T) -> bool) -> Vec<T> {
    let (allowed, forbidden) = std::mem::take(all).into_iter().partition(|element| is_allowed(element));
    *all = allowed;
    forbidden
}
