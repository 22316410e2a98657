//! Runs one test against `postrider serve` and against the example that embeds Postrider.

use tempfile::TempDir;
use tokio::process::Command;

use crate::fixtures::{ISSUER, Receiving, name_server};
use crate::manual::examples::built;
use support::program::{Serve, command, key};

#[derive(Debug, Clone, Copy)]
pub enum Process {
    Serve,
    Host,
}

impl Process {
    /// Starts with the settings for `receiving` and with `flags` of `serve`. The host gets them as variables.
    pub async fn start(self, scratch: &TempDir, receiving: &Receiving, flags: &[&str]) -> Serve {
        if matches!(self, Self::Serve) {
            return receiving.serve(scratch, flags).await;
        }
        let mut host = Command::new(built("auth_service").await);
        host.args(["127.0.0.1:0", "127.0.0.0/8"]).env_clear().kill_on_drop(true);
        host.envs(command(&[]).as_std().get_envs().filter_map(|(name, value)| Some((name, value?))));
        host.env("SMS_URL", receiving.uri()).env("SMS_AUTHORIZATION", "unused").env("SMS_FROM", "unused");
        let key = key(scratch).await;
        let usual = ["--issuer", ISSUER, "--signing-key", &key, "--extra-roots", receiving.roots()];
        let mut words = [&usual[..], &["--name-server", name_server(), "--migrate=false"], flags].concat().into_iter();
        while let Some(word) = words.next() {
            let (flag, value) = word.split_once('=').unwrap_or_else(|| (word, words.next().unwrap()));
            let name = flag.trim_start_matches('-').replace('-', "_").to_uppercase();
            host.env(if name == "DATABASE_URL" { name } else { format!("POSTRIDER_{name}") }, value);
        }
        let host = Serve::of(scratch, host).await;
        // It names its address first, and answers after the start.
        assert!(host.try_get("/health/live").await.is_some(), "{}", host.stderr());
        host
    }
}

/// Makes two tests from a function that takes a [`Process`].
macro_rules! in_serve_and_host {
    ($test:ident) => {
        mod $test {
            use crate::serve::either::Process;

            #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
            async fn in_serve() {
                super::$test(Process::Serve).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
            async fn in_a_host() {
                super::$test(Process::Host).await;
            }
        }
    };
}
pub(super) use in_serve_and_host;
