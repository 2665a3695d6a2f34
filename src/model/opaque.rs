//! [`Opaque`]: a type-erased `Arc` that shortens compile times.

use std::{borrow::Borrow, fmt, ops::Deref, sync::Arc};

/// An `Arc` for library types made of thousands of other types, such as a compiled script, a connection or a database.
///
/// To prove that a future is `Send`, the compiler walks every type that it holds, again for each `#[async_trait]` method and
/// each route. It stops at a trait object, so the walk happens only once, in [`Opaque::new`].
pub struct Opaque<T>(Arc<dyn Borrow<T> + Send + Sync>);

impl<T: Send + Sync + 'static> Opaque<T> {
    /// Wraps `value`, which is dropped with the last clone.
    pub fn new(value: T) -> Self {
        Self(Arc::new(value))
    }
}

impl<T: Default + Send + Sync + 'static> Default for Opaque<T> {
    fn default() -> Self {
        Self::new(T::default())
    }
}

impl<T> Deref for Opaque<T> {
    type Target = T;

    fn deref(&self) -> &T {
        (*self.0).borrow()
    }
}

impl<T> Clone for Opaque<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T: fmt::Debug> fmt::Debug for Opaque<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// This drop is what closes a channel or releases the folder of a bus.
    #[test]
    fn clones_share_the_value_and_the_last_one_drops_it() {
        let held = Arc::new(7);
        let first = Opaque::new(Arc::clone(&held));
        let second = first.clone();
        drop(first);
        assert_eq!((**second, Arc::strong_count(&held)), (7, 2));
        drop(second);
        assert_eq!(Arc::strong_count(&held), 1);
    }
}
