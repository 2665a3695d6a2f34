//! A bus that lets a test intercept `publish` and delegates everything else.

use std::sync::Arc;

use async_trait::async_trait;
use bus::{Bus, Confirm, Consumer, Depth, Error, Message, Queue, Topology};

struct InterceptedBus<F>(Arc<dyn Bus>, F);

/// `publish` is given the real bus with each batch.
pub fn intercepted<F, A>(bus: Arc<dyn Bus>, publish: F) -> Arc<dyn Bus>
where
    F: Fn(Arc<dyn Bus>, Vec<Message>) -> A + Send + Sync + 'static,
    A: Future<Output = Vec<Confirm>> + Send + 'static,
{
    Arc::new(InterceptedBus(bus, publish))
}

#[async_trait]
impl<F, A> Bus for InterceptedBus<F>
where
    F: Fn(Arc<dyn Bus>, Vec<Message>) -> A + Send + Sync + 'static,
    A: Future<Output = Vec<Confirm>> + Send + 'static,
{
    async fn publish(&self, batch: Vec<Message>) -> Vec<Confirm> {
        (self.1)(Arc::clone(&self.0), batch).await
    }

    async fn declare(&self, topology: &Topology) -> Result<(), Error> {
        self.0.declare(topology).await
    }

    async fn consume(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>, Error> {
        self.0.consume(queue, prefetch).await
    }

    async fn depth(&self, queue: &Queue) -> Result<Depth, Error> {
        self.0.depth(queue).await
    }

    async fn close(&self) {
        self.0.close().await;
    }
}
