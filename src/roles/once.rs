//! The final phase of `serve --once`. The queues drain before periodic tasks have had their first run, so a hub that only
//! runs as a batch job must do that work here.

use super::{Role, RunningHub};
use adapter::source_status;
use control::{ControlView, PauseTarget};
use errors::{Code, Fault};
use retention::maintenance;
use sources::file::FOLDER;

/// A `--once` run left work that keeps failing for the next run.
const LEFT_UNDONE: Code = Code::new(1049);

impl RunningHub {
    /// Completes a `serve --once` run: waits until the hub is [drained](Self::drained) and has run
    /// supervision, maintenance and retention once, as its role requires. The background loops keep running meanwhile. Returns
    /// errors for the work that it gave up on.
    pub async fn finish(&self) -> Vec<Fault> {
        let mut left = Vec::new();
        self.wait_until_drained().await;
        let hub = &self.hub;
        if let Some(engine) = &self.engine
            && let Err(error) = Box::pin(engine.drain()).await
        {
            tracing::warn!(%error, "supervision failed and will continue in the next run");
        }
        if self.role.covers(Role::Deliver) {
            Box::pin(maintenance::round(&self.lakes, &hub.store, &self.cancel)).await;
            Box::pin(retention::round(hub, &self.lakes, &self.cancel)).await;
        }
        if self.role.covers(Role::Adapters) {
            retention::sweep_once(hub).await;
        }
        // Wait again, because the maintenance may have taken minutes during which sources were polled.
        for system in self.wait_for_rereads().await {
            let fault = Fault::new(LEFT_UNDONE, format!("the listing or another reread of `{system}` has not finished"));
            left.push(fault.hint("see the earlier warnings for the cause: the next run continues it"));
        }
        let is_read = |system: &String| {
            self.idle.iter().any(|(polled, _)| polled == system) && !self.control.is_paused(PauseTarget::Adapter, system)
        };
        for system in
            source_status::systems_failing_with(&hub.store, FOLDER).await.unwrap_or_default().into_iter().filter(is_read)
        {
            let fault = Fault::new(LEFT_UNDONE, format!("a file of `{system}` is not readable"));
            left.push(fault.hint("fix its permissions, and the next run will read it"));
        }
        left.extend(self.unstarted_work_errors());
        left
    }

    /// Returns errors for work that never started: configured systems that were skipped, and invalid supervision rules.
    fn unstarted_work_errors(&self) -> Vec<Fault> {
        let named = self.hub.config.hub.systems.iter().filter(|_| self.role.covers(Role::Adapters));
        let unread = named.filter(|system| self.idle.iter().all(|(polled, _)| polled != *system));
        let unread = unread.map(|system| format!("`{system}` was skipped, so none of its data was read"));
        let rules_invalid = self.role.covers(Role::Supervision) && self.hub.policies.rules.is_err();
        let all = unread.chain(
            rules_invalid.then(|| "the supervision rules are invalid, so no records were checked against them".to_owned()),
        );
        all.map(|message| Fault::new(LEFT_UNDONE, message).hint("run `civilhub doctor` for the cause: the next run catches up"))
            .collect()
    }

    /// Waits until the hub has no work left, including newly requested rereads of source systems. Returns the names of the
    /// systems whose rereads are still open because they keep failing.
    async fn wait_for_rereads(&self) -> Vec<String> {
        loop {
            if self.drained().await
                && let Ok((now, _)) = ControlView::of(&self.hub.store).await
            {
                let unread = self.pending_rereads(&now);
                if unread.iter().all(|system| self.is_stalled(system)) {
                    return unread;
                }
            }
            self.wait_until_drained().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{Arc, atomic::AtomicBool},
        time::{Duration, Instant},
    };

    use super::*;
    use crate::roles::tests::{bank, empty_config};
    use ::supervision::{engine::RuleEngine, rule::Rule};
    use adapter::reread::stall::Stall;
    use runtime::Hub;

    /// Before it succeeds, `serve --once` must run the rules and apply retention.
    #[tokio::test(flavor = "multi_thread")]
    async fn single_run_completes_the_periodic_work() {
        let dir = tempfile::tempdir().unwrap();
        let config = empty_config(dir.path());
        std::fs::write(config.paths.partners.join("bank-icbc.toml"), bank()).unwrap();
        let hub = Hub::open(config, None).await.unwrap();
        // This role runs none of the loops, so all work is done by `finish`.
        let mut running = RunningHub::start(&hub, Role::Api).await.unwrap();
        running.role = Role::All;
        running.engine = Some(Arc::new(RuleEngine::new(hub.store.clone(), hub.keys.clone(), Vec::<Rule>::new())));
        for sql in [
            "INSERT INTO push_seen (system, object, delivery, digest, at) VALUES ('toy', 'PAY', 'a', '', 1)",
            "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('a', 'b', '', '', 1)",
        ] {
            hub.store.write(sql, &[]).await.unwrap();
        }
        // New work arrives in the middle of the maintenance round.
        running.idle.push(("toy".to_owned(), Arc::new(AtomicBool::new(true))));
        let comes = "CREATE TRIGGER comes AFTER DELETE ON push_seen BEGIN INSERT INTO reread (id, system, object, turn, since, file, \
                     deliver, listing, state, position, seen, sent, mended, refused, reason, asked_at, at) \
                     VALUES ('r', 'toy', 'PAY', 0, '', '', 0, 0, 'open', 'null', 0, 0, 0, 0, '', 0, 0); END";
        hub.store.write(comes, &[]).await.unwrap();
        let finishing = async {
            assert!(Box::pin(running.finish()).await.is_empty());
            assert!(running.drained().await, "finished with work still pending");
        };
        let reading = async {
            while hub.store.read("SELECT bytes FROM held", &[]).await.unwrap().is_empty() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            tokio::time::sleep(Duration::from_millis(300)).await;
            assert_eq!(hub.store.write("UPDATE reread SET state = 'done'", &[]).await.unwrap(), 1);
        };
        tokio::join!(Box::pin(finishing), Box::pin(reading));
        for (sql, rows) in [
            ("SELECT at FROM push_seen", 0),
            ("SELECT at FROM person_redirect WHERE looked = 0", 0),
            ("SELECT bytes FROM held WHERE what = 'store'", 1),
        ] {
            assert_eq!(hub.store.read(sql, &[]).await.unwrap().len(), rows, "{sql}");
        }
        running.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn single_run_gives_up_on_work_that_keeps_failing_and_reports_it() {
        let dir = tempfile::tempdir().unwrap();
        let config = empty_config(dir.path());
        std::fs::write(config.paths.partners.join("bank-icbc.toml"), bank()).unwrap();
        let hub = Hub::open(config, None).await.unwrap();
        let mut running = RunningHub::start(&hub, Role::Api).await.unwrap();
        running.role = Role::Router;
        let sql = "INSERT INTO reread (id, system, object, turn, since, file, deliver, listing, state, position, seen, sent, mended, \
                   refused, reason, asked_at, at) VALUES ('r', 'toy', 'PAY', 0, '', '', 0, 1, 'open', 'null', 0, 0, 0, 0, '', 0, 0)";
        hub.store.write(sql, &[]).await.unwrap();
        let stall = Stall::default();
        running.idle.push(("toy".to_owned(), Arc::new(AtomicBool::new(true))));
        running.stalls.insert("toy".to_owned(), stall.clone());
        stall.record(Some(Instant::now()));
        assert!(!running.drained().await, "a single failure may be temporary");
        stall.record(Some(Instant::now() + Duration::from_secs(600)));
        let left = tokio::time::timeout(Duration::from_secs(60), Box::pin(running.finish())).await.unwrap();
        assert_eq!(left.iter().map(|fault| fault.code).collect::<Vec<_>>(), [LEFT_UNDONE]);
        assert!(left[0].message.contains("`toy`"), "{left:?}");
        running.stop().await;
    }

    /// Otherwise a nightly job would succeed while reading nothing.
    #[tokio::test(flavor = "multi_thread")]
    async fn single_run_reports_a_skipped_system_and_invalid_rules() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = empty_config(dir.path());
        (config.paths.adapters, config.hub.systems) = ("adapters".into(), vec!["funeral".to_owned(), "urban-dibao".to_owned()]);
        config.paths.schemas = "schemas".into();
        config.paths.rules = dir.path().join("rules");
        std::fs::create_dir(&config.paths.rules).unwrap();
        std::fs::write(config.paths.rules.join("R1.toml"), "id = ").unwrap();
        let running = RunningHub::start(&Hub::open(config, None).await.unwrap(), Role::All).await.unwrap();
        let left = Box::pin(running.finish()).await;
        assert!(left.len() == 2 && left[0].message.contains("`urban-dibao`") && left[1].message.contains("rules"), "{left:?}");
        running.stop().await;
    }
}
