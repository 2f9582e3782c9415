//! One case of a test program.

use std::pin::Pin;

use kube::Client;

use crate::{Objects, TestEnvironment};

type Body = Box<dyn FnOnce(TestContext) -> Pin<Box<dyn Future<Output = ()>>> + Send>;

pub struct Case {
    pub(crate) name: String,
    pub(crate) ignored: bool,
    pub(crate) body: Body,
}

impl Case {
    pub fn new<F>(name: impl Into<String>, body: impl FnOnce(TestContext) -> F + Send + 'static) -> Self
    where
        F: Future<Output = ()> + 'static,
    {
        Self { name: name.into(), ignored: false, body: Box::new(|ctx| Box::pin(body(ctx))) }
    }

    /// Marks the case as ignored unless `enabled` is true.
    #[must_use]
    pub fn only_if(mut self, enabled: bool) -> Self {
        self.ignored = !enabled;
        self
    }
}

/// What each case gets: the environment of its test program, and a client for the API of the seed cluster.
#[derive(Clone)]
pub struct TestContext {
    /// The environment, which all cases of the test program share.
    pub env: &'static TestEnvironment,
    /// An administrator's client for the seed cluster.
    pub client: Client,
}

impl TestContext {
    /// Creates a namespace if it does not exist, and returns its objects.
    pub async fn create_namespace(&self, name: &str) -> Objects {
        let objects = Objects::new(self.client.clone(), name);
        objects.ensure_namespace().await;
        objects
    }
}
