//! The result of authorizing a request.
//!
//! A check takes what is forbidden out of the request. So the handler serves only what is allowed, and knows nothing of
//! ACLs. Afterwards, the check adds the errors to the response.

/// Adds what a check has taken out to the response, as errors.
pub type Completion<R> = Box<dyn FnOnce(&mut R) + Send>;

/// The result of a check.
pub enum Checked<R> {
    /// The client may do all of it.
    Allowed,
    /// The client may do what is left in the request. The response must be completed.
    Partly(Completion<R>),
    /// The client may do nothing of it. This is the response.
    Refused(R),
}

impl<R> Checked<R> {
    /// The client may do what is left in the request.
    pub fn partly(complete: impl FnOnce(&mut R) + Send + 'static) -> Self {
        Self::Partly(Box::new(complete))
    }
}

impl<R> Checked<R> {
    /// The response of a handler that answers at once.
    pub fn answer_with(self, handler: impl FnOnce() -> R) -> R {
        match self {
            Self::Allowed => handler(),
            Self::Refused(response) => response,
            Self::Partly(complete) => {
                let mut response = handler();
                complete(&mut response);
                response
            }
        }
    }
}

/// Takes those elements out of a list that are not allowed, and returns them.
pub fn split_off<T>(all: &mut Vec<T>, mut is_allowed: impl FnMut(&T) -> bool) -> Vec<T> {
    let (allowed, forbidden) = std::mem::take(all).into_iter().partition(|element| is_allowed(element));
    *all = allowed;
    forbidden
}
