// `make bench NAME=mix`: the cost of the 28 simulated systems, until supervision has finished. See docs/performance.md.
import { cpSync, globSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Run, between, binary, execute, folder, setting } from "./environment.ts";
import { type Measures, alternate, printTable, sum } from "./report.ts";

const persons = setting("PERSONS", 20_000);
const seed = setting("SEED", 7);
const idleSeconds = setting("IDLE_SECONDS", 60);
const rounds = setting("ROUNDS", process.env.CIVILHUB_OLD ? 3 : 1);
const provinceOptions = ["--persons", String(persons), "--seed", String(seed)];
const province = join(folder, "province");
const MIB = 2 ** 20;

interface Result {
  costs: Measures;
  /** What the hub made of its input, which must not depend on the version. */
  counts: Measures;
}

/** Returns the number of records that the hub received. Fails unless reconciliation balances and nothing is left over. */
async function reconciledRecords(run: Run): Promise<number> {
  const books: { rows: Record<"received" | "gap" | "in_flight" | "parked", number>[] } = JSON.parse(
    await run.command(["books", "-o", "json"]),
  );
  const unfinished = books.rows.filter((row) => row.gap !== 0 || row.in_flight !== 0 || row.parked !== 0);
  if (unfinished.length > 0) throw new Error(`reconciliation does not balance: ${JSON.stringify(unfinished)}`);
  return sum(books.rows.map((row) => row.received));
}

/** Counts the rows of each Delta table by replaying its log. */
function lakeRows(lake: string): Map<string, number> {
  const tables = globSync("**/_delta_log", { cwd: lake }).map(dirname).toSorted();
  const count = (table: string) => {
    const files = new Map<string, number>();
    for (const commit of globSync(join(lake, table, "_delta_log", "*.json")).toSorted()) {
      for (const line of readFileSync(commit, "utf8").trim().split("\n")) {
        const { add, remove }: Partial<Record<"add" | "remove", { path: string; stats: string }>> = JSON.parse(line);
        if (add) files.set(add.path, JSON.parse(add.stats).numRecords);
        if (remove) files.delete(remove.path);
      }
    }
    return sum(files.values());
  };
  return new Map(tables.map((table) => [table, count(table)]));
}

function folderBytes(path: string): number {
  const entries = globSync("**", { cwd: path }).map((name) => statSync(join(path, name)));
  return sum(entries.filter((entry) => entry.isFile()).map((entry) => entry.size));
}

async function measure(program: string, options: string[]): Promise<Result> {
  await using run = await Run.create(program);
  const lake = join(run.folder, "data", "lake");
  cpSync(province, join(run.folder, "data", "province"), { recursive: true });

  // Only the demo serves all simulated systems. It prints its first table when every record is delivered, and keeps running.
  const start = run.sample();
  const hub = run.start(["demo", ...provinceOptions, ...options]);
  await run.until("all records are delivered", () => hub.output().includes("┌"));
  const delivered = between(start, run.sample());
  const used = between(start, await run.supervised());
  const peakKib = Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${hub.child.pid}/status`, "utf8"))?.[1]);
  const idleRate = await run.statementRate(idleSeconds);
  const records = await reconciledRecords(run);
  await run.stop();

  const databaseSize = "SELECT SUM(pg_total_relation_size(relid)) FROM pg_stat_user_tables";
  const [database, lakeBytes] = [await run.sql.number(databaseSize), folderBytes(lake)];
  const compacted = await run.sql.number(`VACUUM FULL; ${databaseSize}`);
  const tables = lakeRows(lake);
  return {
    costs: {
      "records": records,
      "seconds until delivered": delivered.seconds,
      "seconds until supervised": used.seconds,
      "records per second, until supervised": records / used.seconds,
      "CPU seconds, hub": used.hub,
      "CPU seconds, database": used.database,
      "CPU seconds, broker": used.broker,
      "CPU seconds, total": used.cpu,
      "CPU microseconds per record": (used.cpu * 1e6) / records,
      "MiB kept, database": database / MIB,
      "MiB kept, lake": lakeBytes / MIB,
      "MiB kept, total": (database + lakeBytes) / MIB,
      "MiB kept, total after VACUUM FULL": (compacted + lakeBytes) / MIB,
      "bytes kept per record": (database + lakeBytes) / records,
      "peak MiB of the hub's memory": peakKib / 1024,
      "SQL statements per second, idle": idleRate,
    },
    counts: {
      "persons": await run.sql.number("SELECT COUNT(*) FROM person WHERE state = 'active'"),
      "open alerts": await run.sql.number("SELECT COUNT(*) FROM alert WHERE state = 'open'"),
      "lake rows": sum(tables.values()),
      ...Object.fromEntries(tables.entries().map(([table, rows]) => [`lake rows, ${table}`, rows])),
    },
  };
}

const current = binary(process.env.CIVILHUB_BIN ?? "");
const old = process.env.CIVILHUB_OLD ? [{ name: "old", program: binary(process.env.CIVILHUB_OLD) }] : [];
// The released demo is always idle, and has no option for it.
const sides = [...old, { name: "new", program: current }].map(({ name, program }) => ({
  name,
  run: () => measure(program, name === "new" ? ["--idle"] : []),
}));

// Every run reads a copy of the same exports. The stamp file keeps the demo from writing them again on the clock.
await execute(current, ["simulate", ...provinceOptions, "--out", province], { cwd: folder });
writeFileSync(join(province, `persons-${persons}-seed-${seed}`), "");

const results = await alternate(sides, rounds);
const names = sides.map((side) => side.name);
printTable(`${persons} persons, seed ${seed}`, names, results.map((runs) => runs.map((result) => result.costs)));
printTable("results", names, results.map((runs) => runs.map((result) => result.counts)));

if (old.length > 0) {
  // Some counts depend on the order of arrival, so compare the ranges over all rounds.
  const labels = new Set(results.flat().flatMap((result) => Object.keys(result.counts)));
  const differing = [...labels].filter((label) => {
    const [before, after] = results.map((runs) => runs.map((result) => result.counts[label] ?? 0));
    return Math.max(...before) < Math.min(...after) || Math.max(...after) < Math.min(...before);
  });
  console.log(differing.length === 0 ? "\nThe results of both binaries agree." : `\nThe results differ in: ${differing.join("; ")}.`);
}
