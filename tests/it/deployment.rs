//! Site requirements: national cryptography, notifications, source checks, and running on Kubernetes.

mod keys;
mod kubernetes;
mod notifications;
mod source_check;

use std::{path::PathBuf, process::Command};

use tempfile::TempDir;

use crate::support::{
    demo::demo,
    folders::copy,
    program::{self, CommandOutput, Running},
};

/// A working folder for the binary, with its own environment variables.
struct Site {
    dir: TempDir,
    env: Vec<(String, String)>,
}

impl Site {
    fn new() -> Self {
        let mut site = Self { dir: tempfile::tempdir().unwrap(), env: Vec::new() };
        site.set("CIVILHUB__HTTP__LISTEN", "127.0.0.1:0");
        site
    }

    /// Starts from the data of the demo province, which has alerts and every kind of encrypted value.
    fn with_demo_data() -> Self {
        let site = Self::new();
        copy(demo().as_ref(), &site.path("data"));
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn set(&mut self, name: &str, value: &str) {
        self.env.push((name.to_owned(), value.to_owned()));
    }

    fn command(&self, line: &str) -> Command {
        let mut command = program::command(&line.split(' ').collect::<Vec<_>>());
        command.current_dir(self.dir.path()).envs(self.env.clone());
        command
    }

    /// Runs the binary, checks its exit code, and returns its output followed by its errors.
    fn expect(&self, code: i32, line: &str) -> String {
        let output = CommandOutput::from(self.command(line).output().unwrap());
        assert_eq!(output.code, Some(code), "{line}\n{}\n{}", output.stdout, output.stderr);
        output.stdout + &output.stderr
    }

    fn serve(&self, role: &str) -> Running {
        let mut hub = Running::start(self.command(&format!("serve {role}")), &self.path("hub.log"));
        hub.wait_for("listen=", std::time::Duration::from_secs(60));
        hub
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn installed_manual_is_served_and_nothing_beside_it() {
    let mut site = Site::new();
    std::fs::create_dir_all(site.path("manual/zh")).unwrap();
    std::fs::write(site.path("manual/zh/index.html"), "手册").unwrap();
    std::fs::write(site.path("secret"), "secret").unwrap();
    site.set("CIVILHUB__PATHS__MANUAL", "manual");
    let port = crate::support::reserved_port();
    let address = port.local_addr().unwrap().to_string();
    site.set("CIVILHUB__HTTP__LISTEN", &address);
    let _hub = site.serve("api");
    let get = async |path: &str| reqwest::get(format!("http://{address}/console/manual/{path}")).await.unwrap();
    assert_eq!(get("zh/index.html").await.text().await.unwrap(), "手册");
    assert_eq!(get("..%2fsecret").await.status(), 404);
}
