// `make bench NAME=scale`: four router processes against one. See docs/performance.md.
import { existsSync, mkdirSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Run, between, binary, setting } from "./environment.ts";
import { payroll } from "./payments.ts";
import { type Delay, startProxy } from "./proxy.ts";
import { type Measures, alternate, printTable } from "./report.ts";

const program = binary(process.env.CIVILHUB_BIN ?? "");
const milliseconds = setting("DELAY_MS", 5);
const records = setting("RECORDS", 20_000);
const rounds = setting("ROUNDS", 1);

interface Scenario {
  title: string;
  records: number;
  settings: Record<string, string>;
  delay?: Delay;
}

// Small batches make the round trips, and not the CPU of this machine, limit the rate.
const small = { ROUTER__BATCH: "32" };
const SCENARIOS: Record<string, Scenario> = {
  delayed: { title: `replies delayed by ${milliseconds} ms`, records, settings: small, delay: { milliseconds, isSerial: false } },
  serial: { title: `one reply per ${milliseconds} ms and process`, records, settings: small, delay: { milliseconds, isSerial: true } },
  direct: { title: "no proxy", records: setting("DIRECT_RECORDS", 10 * records), settings: {} },
};

const SETTINGS = { HUB__SYSTEMS: "fund-payment", BUS__PARTITIONS: "8", PATHS__PARTNERS: "partners", PATHS__INBOX: "inbox" };
const PARTNER = `slug = "lake"
name = "Lake"
[transport]
kind = "lake"
[[agreement]]
id = "payments"
dataset = "assistance-payment"
purpose = "statistics"
legal_basis = "benchmark"
valid_from = "2017-01-01"
valid_to = "2099-12-31"
divisions = ["22"]
key = ["payment_no"]
[agreement.fields]
payment_no = "plain"
amount = "plain"
`;

/** Publishes the payroll of a month while no router runs. */
async function fillQueues(run: Run, month: number, payees: number): Promise<void> {
  const [inbox, file] = [join(run.folder, "inbox", "fund-payment"), `PAY${month}.txt`];
  mkdirSync(inbox, { recursive: true });
  writeFileSync(join(inbox, file), payroll(month, payees));
  // The adapter waits for a recent file to stop changing.
  const anHourAgo = Date.now() / 1000 - 3600;
  utimesSync(join(inbox, file), anHourAgo, anHourAgo);
  run.start(["serve", "adapters"], SETTINGS);
  await run.until("the queues are filled", () => !existsSync(join(inbox, file)));
  await run.stop();
  if (!existsSync(join(inbox, ".done", file))) throw new Error("the adapter rejected the payment file");
}

/** Routes the queued payments. The measurement starts after a fifth of them, when the routers have shared out the work. */
async function route(run: Run, scenario: Scenario, processes: number): Promise<Measures> {
  const routed = () =>
    run.sql.number("SELECT COALESCE(SUM(records), 0) FROM tally WHERE system = 'fund-payment' AND what = 'open'");
  const before = await routed();
  const reach = async (share: number) => {
    let done = 0;
    await run.until(`${share * 100} % of the records are routed`, async () => (done = (await routed()) - before) >= share * scenario.records);
    return { done, sample: run.sample() };
  };

  using cleanup = new DisposableStack();
  for (let started = 0; started < processes; started++) {
    const proxy = scenario.delay && cleanup.use(await startProxy(run.databaseUrl, scenario.delay));
    run.start(["serve", "router"], { ...SETTINGS, ...scenario.settings, STORE__URL: proxy?.url ?? run.databaseUrl });
  }
  const first = await reach(0.2);
  if (first.done > 0.8 * scenario.records) throw new Error("the run is too short to measure: raise the number of records");
  if (!scenario.delay) {
    await reach(1);
    const { cpu } = between(first.sample, await run.supervised());
    await run.stop();
    return { "total CPU microseconds per record": (cpu * 1e6) / (scenario.records - first.done) };
  }
  // The rate leaves out the end, when some partitions are already empty.
  const last = await reach(0.9);
  await reach(1);
  await run.stop();
  const { seconds, cpu } = between(first.sample, last.sample);
  return { "records per second": (last.done - first.done) / seconds, "busy cores": cpu / seconds };
}

async function measure(scenario: Scenario, processes: number): Promise<Measures> {
  await using run = await Run.create(program);
  mkdirSync(join(run.folder, "partners"));
  writeFileSync(join(run.folder, "partners", "lake.toml"), PARTNER);
  const measures: Measures = {};
  for (const [month, kind] of [[1, "new"], [2, "known"]] as const) {
    await fillQueues(run, month, scenario.records);
    for (const [label, value] of Object.entries(await route(run, scenario, processes))) measures[`${kind} persons: ${label}`] = value;
    const persons = await run.sql.number("SELECT COUNT(*) FROM person");
    if (persons !== scenario.records) throw new Error(`${scenario.records} payees became ${persons} persons`);
  }
  return measures;
}

const scenarios = (process.env.CIVILHUB_SCENARIOS?.split(",") ?? Object.keys(SCENARIOS)).map((name) => {
  if (!Object.hasOwn(SCENARIOS, name)) throw new Error(`CIVILHUB_SCENARIOS may list: ${Object.keys(SCENARIOS).join(",")}`);
  return SCENARIOS[name];
});
for (const scenario of scenarios) {
  const sides = [1, 4].map((count) => ({ name: count === 1 ? "1 process" : `${count} processes`, run: () => measure(scenario, count) }));
  printTable(scenario.title, sides.map((side) => side.name), await alternate(sides, rounds));
}
