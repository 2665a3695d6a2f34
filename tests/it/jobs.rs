//! Runs the manual's operator procedures verbatim. Code blocks marked as a job run on a server simulated by a folder.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use db::Store;
use identity::index::keys::PURPOSES;
use settings::keys::Keys;
use tempfile::TempDir;
use tokio::net::TcpSocket;

use crate::support::{
    eventually,
    folders::copy,
    inspector::{Inspector, sum},
    mariadb::MariaDb,
    postgres::Postgres,
    program, reserved_port, script,
};

/// The code block that follows `<!-- job: NAME -->` on a page.
fn job(page: &str, name: &str) -> String {
    let text = fs::read_to_string(root().join("docs").join(page)).unwrap();
    let (_, rest) = text.split_once(&format!("<!-- job: {name} -->\n")).unwrap_or_else(|| panic!("{page} has no job `{name}`"));
    let lines = rest.lines().skip(1).map(str::trim_start).take_while(|line| !line.starts_with("```"));
    lines.collect::<Vec<_>>().join("\n")
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// A server with one hub.
struct Machine {
    dir: TempDir,
    listen: String,
    _port: TcpSocket,
}

impl Machine {
    fn new() -> Self {
        let port = reserved_port();
        Self { dir: tempfile::tempdir().unwrap(), listen: port.local_addr().unwrap().to_string(), _port: port }
    }

    /// With the service of docs/install.md, and a partner for every record.
    fn installed() -> Self {
        let machine = Self::new();
        machine.follow(&job("install.md", "service"), &[]);
        machine
    }

    /// Installs only these adapters, because `check`, `doctor` and each partner change compile all installed ones.
    fn with_adapters(systems: &[&str]) -> Self {
        let machine = Self::installed();
        for system in systems {
            copy(&root().join("adapters").join(system), &machine.home().join("adapters").join(system));
        }
        machine
    }

    fn home(&self) -> PathBuf {
        self.dir.path().join("var/lib/civilhub")
    }

    /// Runs the shell lines, with absolute paths moved below the machine's folder. `instead` replaces placeholders.
    fn follow(&self, lines: &str, instead: &[(&str, &str)]) -> String {
        let root_dir = self.dir.path().display().to_string();
        let mut lines = lines.to_owned();
        for folder in ["/var/", "/mnt/"] {
            lines = lines.replace(&format!("sqlite://{folder}"), &format!("sqlite://{root_dir}{folder}"));
            lines = lines
                .replace(&format!(" {folder}"), &format!(" {root_dir}{folder}"))
                .replace(&format!("\"{folder}"), &format!("\"{root_dir}{folder}"));
            lines = lines.replace(&format!("INTO '{folder}"), &format!("INTO '{root_dir}{folder}"));
        }
        for (placeholder, value) in instead {
            assert!(lines.contains(placeholder), "the page says `{placeholder}` no more:\n{lines}");
            lines = lines.replace(placeholder, value);
        }
        // The adapter tutorial marks commands that must fail with this comment.
        let fails = |line: &str| match line.contains("# exit code 1") {
            true => format!("if {}; then exit 9; fi", line.split(" # ").next().unwrap_or_default()),
            false => line.to_owned(),
        };
        let lines = lines.lines().map(fails).collect::<Vec<_>>().join("\n");
        let program = Path::new(program::PROGRAM).parent().unwrap().display().to_string();
        let machine = root().join("tests/it/jobs/machine.sh");
        let script = format!("source '{}'\ncd \"$HOME\"\n{lines}\n", machine.display());
        let mut command = Command::new("timeout");
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("CIVILHUB")) {
            command.env_remove(name);
        }
        let home = if self.home().is_dir() { self.home() } else { self.dir.path().to_owned() };
        command.args(["240", "bash", "-c", &script]).env("MACHINE", self.dir.path()).env("HOME", home);
        command.env("PATH", format!("{program}:{}", std::env::var("PATH").unwrap())).env("CIVILHUB__HTTP__LISTEN", &self.listen);
        let output = command.output().unwrap();
        let printed = format!("{}\n{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "{printed}");
        printed
    }

    /// The received, delivered, rejected and parked totals.
    fn books(&self) -> [i64; 4] {
        let books = program::books(&self.home().join("data"));
        ["received", "delivered", "rejected", "parked"].map(|column| books.values().map(|line| line[column]).sum())
    }

    /// Waits until the totals fit. Closes the database afterwards, because the next job may replace it.
    async fn until(&self, what: &str, fit: impl Fn([i64; 4]) -> bool) {
        let inspector = Inspector::in_folder(&self.home().join("data")).await;
        eventually(Duration::from_secs(60), what, async || {
            let books = inspector.books().await;
            fit([
                sum(&books, |line| line.received),
                sum(&books, |line| line.delivered),
                sum(&books, |line| line.rejected),
                sum(&books, |line| line.parked),
            ])
        })
        .await;
        inspector.close().await;
    }

    async fn arrives(&self, expected: [i64; 4]) {
        self.until(&format!("{expected:?} in the books"), |sums| sums == expected).await;
        assert_eq!(self.books(), expected);
    }

    /// Copies a sample to the path where the page expects it.
    fn put(&self, sample: &str, target: &str) {
        let target = self.dir.path().join(target);
        fs::create_dir_all(target.parent().unwrap()).unwrap();
        fs::copy(root().join(sample), target).unwrap();
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if let Ok(process) = fs::read_to_string(self.dir.path().join("civilhub.pid")) {
            let _ = Command::new("kill").arg(process.trim()).status();
        }
    }
}

const CREMATIONS: &str = "adapters/funeral/samples/hh.170703.dbf";

async fn with_first_record() -> Machine {
    first_record(Machine::with_adapters(&["funeral"])).await
}

async fn first_record(machine: Machine) -> Machine {
    machine.put(CREMATIONS, "mnt/exchange/HH201707.DBF");
    machine.follow(&job("install.md", "first-record"), &[]);
    machine.arrives([3, 3, 0, 0]).await;
    machine
}

#[tokio::test(flavor = "multi_thread")]
async fn install_guide_leads_to_the_first_record_in_the_lake() {
    let machine = first_record(Machine::installed()).await;
    let python = script("interop/foreign.sh", &[]).await;
    let prints = |name: &str, expected: &str| {
        let output = Command::new(&python).args(["-c", &job("lake.md", name)]).current_dir(machine.home()).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{}", String::from_utf8_lossy(&output.stderr));
    };
    prints("lake", "(3, 3)\n");
    // The second person absorbs the third, is merged into the first, and is then split off alone.
    let first = |sql: &str| format!("$(sqlite3 -cmd '.timeout 9000' data/hub.db '{sql}')");
    let key = |seq: u8| first(&format!("SELECT person_key FROM person WHERE seq = {seq}"));
    let record = first("SELECT reference_id FROM source_record s JOIN person p ON p.person_key = s.first_key WHERE seq = 2");
    let merge = |one, other| format!("civilhub identity merge {} {} --reason mistake\n", key(one), key(other));
    machine.follow(&(merge(2, 3) + &merge(1, 2)), &[]);
    machine.arrives([5, 5, 0, 0]).await;
    prints("citizens", "(3, 1)\n");
    machine.follow(&format!("civilhub identity split {} --records {record} --reason mistake", key(1)), &[]);
    machine.arrives([6, 6, 0, 0]).await;
    prints("citizens", "(3, 2)\n");
}

/// A key that a split revives must not take along the rows of a person who stays.
#[tokio::test]
async fn lake_query_assigns_rows_correctly_after_a_split() {
    let tables = r#"
        CREATE TABLE person AS FROM (VALUES ('merged', 'b', 'a', NULL, 20), ('split', 'a', 'a', '{"split_key":"b","events":["goes"]}', 30))
            t(op, subject, person_key, extra, sequence);
        CREATE TABLE records AS SELECT event_id, 'b' AS person_key, to_timestamp(millis / 1000) AS row_taken_at
            FROM (VALUES ('goes', 10), ('stays', 10), ('later', 40), ('undated', NULL)) t(event_id, millis)"#;
    let recipe = job("lake.md", "citizens");
    let query = recipe.split(r#"""""#).nth(1).unwrap();
    let program = "import duckdb, sys; duckdb.execute(sys.argv[1]); print(sorted(duckdb.sql(sys.argv[2]).fetchall()))";
    let python = script("interop/foreign.sh", &[]).await;
    let output = Command::new(&python).args(["-c", program, tables, query]).output().unwrap();
    let expected = "[('goes', 'b'), ('later', 'b'), ('stays', 'a'), ('undated', 'b')]\n";
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{}", String::from_utf8_lossy(&output.stderr));
    // A table that has had no row since the upgrade lacks the column.
    let old = format!("{tables}; ALTER TABLE records DROP row_taken_at");
    let output = Command::new(&python).args(["-c", program, &old, query]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected.replace("'a'", "'b'"), "{output:?}");
    // A backfilled row has the current key, so it wins over a row that was delayed past the split.
    let again = format!("{tables}; INSERT INTO records VALUES ('later', 'a', to_timestamp(1))");
    let output = Command::new(&python).args(["-c", program, &again, query]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected.replace("'later', 'b'", "'later', 'a'"), "{output:?}");
}

/// Versions with the same sequence are ordered by arrival, as in the router, not by source time. Merge rows are not persons.
#[tokio::test]
async fn lake_query_picks_the_same_latest_version_as_the_router() {
    let rows = "(SELECT 's' AS system, 0 AS n, CASE WHEN row_taken_at = 1 THEN 2 ELSE 1 END AS ingest_date, * FROM (VALUES \
                ('changed', 'upsert', 5, 12, 1), ('changed', 'upsert', 5, 9, 2), \
                ('deleted', 'upsert', 5, 12, 3), ('deleted', 'delete', 5, 9, 4), \
                ('early', 'upsert', 5, 12, NULL), ('early', 'delete', 5, 9, NULL), \
                ('retired', 'merged', 5, 9, 5)) t(subject, op, sequence, occurred_at, row_taken_at))";
    let query = job("lake.md", "latest").replace("delta_scan('data/demo/lake/funeral-record')", rows);
    let program = "import duckdb, sys; print(duckdb.sql(sys.argv[1]).select('subject, occurred_at').order('subject').fetchall())";
    let python = script("interop/foreign.sh", &[]).await;
    let output = Command::new(&python).args(["-c", program, &query]).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert_eq!(printed, "[('changed', 9), ('early', 12)]\n", "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_record_guide_finds_and_delivers_the_record() {
    let machine = Machine::with_adapters(&["funeral", "marriage"]);
    let start = "sed -i 's/^# systems = .*/systems = [\"funeral\"]/' civilhub.toml\nsystemctl start civilhub";
    machine.follow(start, &[]);
    machine.put(CREMATIONS, "var/lib/civilhub/data/inbox/funeral/HH201707.DBF");
    assert!(!machine.follow("civilhub adapter read-now funeral", &[]).contains("hub.systems"));
    machine.arrives([3, 0, 0, 3]).await;
    let other = machine.follow("civilhub adapter read-now marriage", &[]);
    assert!(other.contains("`hub.systems` does not include `marriage`"), "{other}");
    let output = machine.follow(&job("missing-record.md", "missing"), &[]);
    assert!(output.contains("CH-5303") && output.contains("3 "), "{output}");
    machine.arrives([3, 3, 0, 0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_guide_rereads_everything_since_the_backup() {
    let machine = with_first_record().await;
    machine.follow(&job("backup.md", "backup"), &[]);
    machine.put("adapters/funeral/samples/hh.170704-quirks.dbf", "var/lib/civilhub/data/inbox/funeral/HH201708.DBF");
    machine.follow("civilhub adapter read-now funeral", &[]);
    machine
        .until("its five records have arrived", |[received, delivered, rejected, parked]| {
            received >= 8 && delivered > 3 && received == delivered + rejected + parked
        })
        .await;
    let expected = machine.books();
    // A backup run after the database is lost must not overwrite the only good backup.
    machine.follow("cp /var/backups/hub.db kept.db", &[]);
    machine
        .follow(&format!("{}\ncmp kept.db /var/backups/hub.db", job("backup.md", "backup")), &[("data/hub.db", "data/lost.db")]);
    let output = machine.follow(&job("backup.md", "restore"), &[]);
    assert!(output.contains("could be paid twice") && output.contains("are valid again"), "{output}");
    assert!(output.contains(" 0 faults"), "{output}");
    machine.arrives(expected).await;
}

/// The first release had no `civilhub restored`, so the hub must notice a restore by itself and reread later files.
#[tokio::test(flavor = "multi_thread")]
async fn restore_is_detected_without_the_restored_command() {
    let machine = with_first_record().await;
    machine.follow(&format!("systemctl stop civilhub\n{}", job("backup.md", "backup")), &[]);
    machine.put("adapters/funeral/samples/hh.170704-quirks.dbf", "var/lib/civilhub/data/inbox/funeral/HH201708.DBF");
    let once = || machine.follow("civilhub serve --once", &[]);
    assert!(!once().contains("CH-8008"));
    let expected = machine.books();
    assert!(expected[0] >= 8, "{expected:?}");
    machine.follow("rm -f data/hub.db-wal data/hub.db-shm\ncp /var/backups/hub.db data/hub.db", &[]);
    let output = once();
    assert!(output.contains("CH-8008") && output.contains("What to repeat"), "{output}");
    assert_eq!(machine.books(), expected);
    assert!(!once().contains("CH-8008"), "not at each start");
}

/// Starts from a database of the first release, in the service's data folder.
#[tokio::test(flavor = "multi_thread")]
async fn a_hub_of_the_first_version_is_upgraded_and_moves_to_postgresql() {
    // The `v1` tests check that the positions of all systems are still valid.
    let machine = Machine::with_adapters(&["funeral", "fund-payment"]);
    let fixture = root().join("tests/fixtures/v1/interrupted.tar.xz");
    let unpack = format!(
        "tar xJf '{}'\nmv interrupted data\nmv config/partners/examples/bigdata-platform.toml config/partners/",
        fixture.display()
    );
    machine.follow(&unpack, &[]);
    assert!(machine.follow(&job("upgrade.md", "upgrade"), &[]).contains("latest"), "the steps that are to come");
    // The changelog's step for a partner that holds records under keys which reveal withheld values.
    let rekey = "civilhub partner rekey bigdata-platform\nsoon civilhub doctor";
    machine.follow(&job("upgrade.md", "upgraded"), &[("civilhub doctor", rekey), ("civilhub books", "soon civilhub books")]);
    let before = machine.books();
    assert!(before[0] > 1_000, "{before:?}");
    let new = Postgres::database().await;
    let moved = machine.follow(&job("upgrade.md", "postgres"), &[("postgres://hub:secret@db/hub", &new)]);
    assert!(moved.contains("the reconciliation matches"), "{moved}");
    machine.follow(
        &format!("sed -i 's|^\\[store\\]|&\\nurl = \"{new}\"|' civilhub.toml\nsystemctl start civilhub\nsoon civilhub books"),
        &[],
    );
    let store = Store::open(&new).await.unwrap();
    eventually(Duration::from_secs(20), "the new store is in use", async || !db::process::list(&store).await.unwrap().is_empty())
        .await;
}

/// Scans every text column to check that nothing needs the old key any more.
#[tokio::test(flavor = "multi_thread")]
async fn keys_are_rotated_while_the_hub_runs() {
    let machine = with_first_record().await;
    // Use the demo province, whose database has every kind of encrypted data.
    let data = machine.home().join("data");
    machine.follow("systemctl stop civilhub\nrm -r data", &[]);
    let copied = Command::new("cp").arg("-r").arg(crate::support::demo::demo()).arg(&data).status().unwrap();
    assert!(copied.success());
    machine.follow("systemctl start civilhub", &[]);
    let old = Keys::load(&data.join("keys.toml")).unwrap();
    let before = machine.books();
    machine.follow("civilhub ledger root > roots.ndjson\ncp data/keys.toml old.toml", &[]);
    let output = machine.follow(&job("keys.md", "keys"), &[]);
    assert!(
        machine.follow("civilhub ledger verify --root roots.ndjson", &[]).contains(" 0 faults"),
        "a root from before is no forgery"
    );
    assert!(output.contains(" 0 faults") && output.contains("re-encrypted"), "{output}");
    let new = Keys::load(&data.join("keys.toml")).unwrap();
    assert!(new.previous.is_none() && new.encryption != old.encryption && new.hmac == old.hmac);
    let store = Store::open(&format!("sqlite://{}", data.join("hub.db").display())).await.unwrap();
    let columns = "SELECT m.name, c.name FROM sqlite_master m, pragma_table_info(m.name) c WHERE m.type = 'table' AND c.type = 'TEXT' AND m.name NOT GLOB '_sqlx_*'";
    let (mut sealed, mut left) = (0, Vec::new());
    let reseals = Keys {
        previous: Some(settings::keys::PreviousKeys { encryption: old.encryption, ledger: old.ledger.verifying_key() }),
        ..new.clone()
    };
    let reads = Keys {
        previous: Some(settings::keys::PreviousKeys { encryption: new.encryption, ledger: new.ledger.verifying_key() }),
        ..old
    };
    for column in store.read(columns, &[]).await.unwrap() {
        let (table, name) = (column.text(0), column.text(1));
        for row in store.read(&format!("SELECT \"{name}\" FROM \"{table}\""), &[]).await.unwrap() {
            for token in row.text(0).split(|c: char| !c.is_ascii_alphanumeric() && !"+/=".contains(c)) {
                sealed += usize::from(reads.reseal(token, &PURPOSES).is_some());
                left.extend(reseals.reseal(token, &PURPOSES).map(|_| format!("{table}.{name}")));
            }
        }
    }
    left.dedup();
    assert!(left.is_empty() && sealed > 1_000, "{sealed} are sealed with the new key; with the old one: {left:?}");
    assert_eq!(machine.books(), before);
    machine.follow("civilhub keys rotate --finish && exit 1 || true", &[]);
    // The old key file is kept, because earlier backups still need it.
    let old_key_file = std::fs::read_dir(&data)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .find(|path| path.to_string_lossy().contains("until-"));
    assert!(Keys::load(&old_key_file.unwrap()).unwrap().previous.map(|before| before.encryption) == Some(reads.encryption));
    // A machine with the old key file cannot sign anything. A rotation cannot be finished on a database that no hub uses.
    let refused = machine.follow("CIVILHUB__KEYS__FILE=old.toml civilhub adapter pause funeral --reason x 2>&1 || true", &[]);
    assert!(refused.contains("CH-5002"), "{refused}");
    let refused = machine.follow("CIVILHUB__KEYS__FILE=old.toml civilhub restored 2>&1 || true", &[]);
    assert!(refused.contains("CH-5002") && refused.contains("keys.until-"), "{refused}");
    let refused = machine.follow("mkdir -m 700 bare\ntouch bare/hub.db\ncivilhub --data bare restored 2>&1 || true", &[]);
    assert!(refused.contains("CH-1003") && refused.contains("is empty"), "{refused}");
    let refused = machine.follow("CIVILHUB__KEYS__FILE=/dev/null civilhub restored 2>&1 || true", &[]);
    assert!(refused.contains("is malformed") && !refused.contains("keys.until-"), "{refused}");
    let refused =
        machine.follow("systemctl stop civilhub\ncivilhub keys rotate\ncivilhub keys rotate --finish 2>&1 || true", &[]);
    assert!(refused.contains("no process has run on this database") && refused.contains("wait for it to start"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_bank_guide_installs_the_partner_file_and_key() {
    let machine = with_first_record().await;
    machine.follow("civilhub partner keygen --out bank-icbc.pem > bank-icbc.pub", &[]);
    let output = machine.follow(&job("agreements.md", "bank"), &[]);
    assert!(output.contains("bank-icbc/1"), "{output}");
    // The bank's first request succeeds once the running hub has reloaded the file.
    let call = "until civilhub partner call GET http://$CIVILHUB__HTTP__LISTEN/v1/meta/allowed --key bank-icbc.pem --keyid bank-icbc/1; do sleep 0.5; done";
    assert!(machine.follow(call, &[]).contains("bank-icbc-query"));
}

const SHELTER: [&str; 4] = [
    "BH,XM,SFZH,XB,RZSJ,HKDM,LXDH",
    "RZ0001,张三,220171197001010053,1,2017-07-03 09:00:00,220104,13900000001",
    "RZ0002,李四,220171197211050029,2,2017-07-03 10:30:00,220105,13900000002",
    "RZ0003,王五,220171199008210137,1,2017-07-03 11:10:00,220104,13900000003",
];

#[tokio::test(flavor = "multi_thread")]
async fn file_with_a_changed_header_is_read_after_the_adapter_is_updated() {
    let machine = Machine::installed();
    fs::write(machine.home().join("first.csv"), SHELTER.join("\n")).unwrap();
    machine.follow(
        "mv config/partners/examples/bigdata-platform.toml config/partners/\nmv first.csv rz20170703.csv\n\
         civilhub adapter new night-shelter --from rz20170703.csv\nmkdir -p data/inbox/night-shelter\n\
         sed -i 's/^# systems = .*/systems = [\"night-shelter\"]/' civilhub.toml\nsystemctl start civilhub",
        &[],
    );
    fs::write(machine.home().join("data/inbox/night-shelter/rz20170704.csv"), SHELTER.join("\n").replace("SFZH", "ZJHM") + "\n")
        .unwrap();
    machine.follow("civilhub adapter read-now night-shelter", &[]);
    machine.arrives([1, 0, 1, 0]).await;
    let refused = machine.home().join("data/inbox/night-shelter/.quarantine/rz20170704.csv");
    eventually(Duration::from_secs(60), "the file is put away", async || refused.is_file()).await;
    let output = machine.follow(&job("files.md", "header"), &[]);
    assert!(output.contains("- column SFZH") && output.contains("+ column ZJHM"), "{output}");
    machine.arrives([3, 3, 0, 0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn table_guide_turns_a_mysql_table_into_an_adapter() {
    let (machine, url) = (Machine::installed(), MariaDb::database().await);
    let pool = sqlx::any::AnyPoolOptions::new().max_connections(1).connect(&url).await.unwrap();
    let rows = SHELTER[1..].iter().map(|row| format!("('{}')", row.replace(',', "','"))).collect::<Vec<_>>().join(", ");
    let columns = SHELTER[0].replace("BH", "BH VARCHAR(20) PRIMARY KEY").replace(",RZSJ", ",RZSJ DATETIME").replace(',', ", ");
    let columns: Vec<String> = columns
        .split(", ")
        .map(|name| if name.contains(' ') { name.to_owned() } else { format!("{name} VARCHAR(40)") })
        .collect();
    for sql in
        [format!("CREATE TABLE RZ ({}) CHARACTER SET utf8mb4", columns.join(", ")), format!("INSERT INTO RZ VALUES {rows}")]
    {
        sqlx::raw_sql(sqlx::AssertSqlSafe(sql)).execute(&pool).await.unwrap();
    }
    let output = machine.follow(&job("tables.md", "table"), &[("mysql://reader:secret@10.1.2.3/shelter", &url)]);
    assert!(output.contains("\"type\":\"person.upsert\"") && !output.contains("CH-3"), "{output}");
}
