// The servers and hub processes of a benchmark run. cluster.sh starts the servers and passes their folder and URLs.
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { sum } from "./report.ts";

export const execute = promisify(execFile);
export const [folder, postgresUrl, rabbitUrl] = process.argv.slice(2);

/** Reads the positive integer in the variable CIVILHUB_<name>. */
export function setting(name: string, fallback: number): number {
  const value = Number(process.env[`CIVILHUB_${name}`] || fallback);
  if (!Number.isInteger(value) || value < 1) throw new Error(`CIVILHUB_${name} must be a positive integer`);
  return value;
}

/** Returns the absolute path of a binary, given its path or its folder. */
export function binary(path: string): string {
  return statSync(path).isDirectory() ? resolve(path, "civilhub") : resolve(path);
}

const children = new Set<ChildProcess>();
process.on("exit", () => children.forEach((child) => child.kill("SIGKILL")));
process.on("SIGINT", () => process.exit(130));
process.on("SIGTERM", () => process.exit(143));

function track<Child extends ChildProcess>(child: Child): Child {
  children.add(child);
  return child.on("exit", () => children.delete(child));
}

/** Returns the CPU seconds of these processes and of all their descendants, including those that have exited. */
function cpuSeconds(roots: number[]): number {
  const processes = readdirSync("/proc").flatMap((pid) => {
    if (!/^\d+$/.test(pid)) return [];
    let stat: string;
    try {
      stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    } catch {
      return []; // The process has just exited, so its parent has its time.
    }
    // The fields after the command name start with the state. Linux reports times in hundredths of a second.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ").map(Number);
    return [{ pid: Number(pid), parent: fields[1], seconds: sum(fields.slice(11, 15)) / 100 }];
  });
  const tree = new Set(roots);
  for (const parent of tree) processes.filter((one) => one.parent === parent).forEach((one) => tree.add(one.pid));
  return sum(processes.filter((one) => tree.has(one.pid)).map((one) => one.seconds));
}

/** One psql session. Polling through it does not make PostgreSQL start a backend for each query. */
class Session implements AsyncDisposable {
  #psql;
  #lines;

  constructor(url: string) {
    const psql = join(process.env.CIVILHUB_PG_BIN ?? "", "psql");
    this.#psql = track(spawn(psql, ["-XAtq", "-v", "ON_ERROR_STOP=1", url], { stdio: ["pipe", "pipe", "inherit"] }));
    this.#lines = createInterface(this.#psql.stdout)[Symbol.asyncIterator]();
  }

  /** Runs the statements and returns the lines of their results. */
  async query(sql: string): Promise<string[]> {
    this.#psql.stdin.write(`${sql};\n\\echo END\n`);
    const lines = [];
    for (;;) {
      const { value, done } = await this.#lines.next();
      if (done) throw new Error(`this statement failed: ${sql}`);
      if (value === "END") return lines;
      lines.push(value);
    }
  }

  async number(sql: string): Promise<number> {
    return Number((await this.query(sql))[0]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (children.has(this.#psql) && this.#psql.kill()) await once(this.#psql, "exit");
  }
}

export interface Sample {
  /** The time in seconds. The other fields are CPU seconds. */
  at: number;
  hub: number;
  database: number;
  broker: number;
}

export interface HubProcess {
  child: ChildProcess;
  /** Returns what the process has printed so far. */
  output(): string;
}

const rabbitctl = (...words: string[]) => execute("scripts/servers/rabbit.sh", ["ctl", join(folder, "rabbit"), ...words]);
const serverPid = (server: string) => Number(readFileSync(join(folder, server, `${server}.pid`), "utf8"));

/** One run of a benchmark, with an empty database, virtual host and working folder. Disposing of it deletes all three. */
export class Run implements AsyncDisposable {
  readonly folder = join(folder, "run");
  readonly databaseUrl = new URL("/bench", postgresUrl).href;
  /** A session in the hub's database. */
  readonly sql = new Session(this.databaseUrl);
  readonly #program: string;
  readonly #admin: Session;
  #hubs: HubProcess[] = [];

  private constructor(program: string, admin: Session) {
    this.#program = program;
    this.#admin = admin;
  }

  static async create(program: string): Promise<Run> {
    const admin = new Session(postgresUrl);
    await admin.query("CREATE DATABASE bench; CHECKPOINT");
    await rabbitctl("add_vhost", "bench");
    await rabbitctl("set_permissions", "-p", "bench", "guest", ".*", ".*", ".*");
    const run = new Run(program, admin);
    mkdirSync(run.folder);
    writeFileSync(join(run.folder, "empty.toml"), "");
    return run;
  }

  /** The binary uses its built-in files, and no configuration of this machine or this shell. */
  #options(settings: Record<string, string>) {
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("CIVILHUB"));
    const all = {
      BUS__KIND: "rabbitmq",
      BUS__URL: new URL("/bench", rabbitUrl).href,
      STORE__URL: this.databaseUrl,
      HUB__DATA: join(this.folder, "data"),
      HTTP__LISTEN: "127.0.0.1:0",
      ...settings,
    };
    const own = Object.entries(all).map(([name, value]) => [`CIVILHUB__${name}`, value]);
    return { cwd: this.folder, env: Object.fromEntries([...inherited, ...own, ["CIVILHUB_CONFIG", "empty.toml"]]) };
  }

  /** Starts a hub process. A setting such as ROUTER__BATCH is passed as CIVILHUB__ROUTER__BATCH. */
  start(words: string[], settings: Record<string, string> = {}): HubProcess {
    const log = join(this.folder, `process-${this.#hubs.length}.log`);
    const file = openSync(log, "w");
    const child = track(spawn(this.#program, words, { ...this.#options(settings), stdio: ["ignore", file, file] }));
    closeSync(file);
    const hub = { child, output: () => readFileSync(log, "utf8") };
    this.#hubs.push(hub);
    return hub;
  }

  /** Runs a command of the binary to its end and returns its standard output. */
  async command(words: string[]): Promise<string> {
    return (await execute(this.#program, words, this.#options({}))).stdout;
  }

  /** Stops the hub processes gracefully. */
  async stop(): Promise<void> {
    const running = this.#hubs.map((hub) => hub.child).filter((child) => children.has(child));
    this.#hubs = [];
    await Promise.all(running.map((child) => child.kill() && once(child, "exit")));
  }

  /** Polls until the condition holds. Fails if a hub process exits, or after CIVILHUB_TIMEOUT_MINUTES. */
  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const deadline = performance.now() + setting("TIMEOUT_MINUTES", 120) * 60_000;
    while (!(await condition())) {
      const exited = this.#hubs.find((hub) => !children.has(hub.child));
      if (exited || performance.now() > deadline) {
        const output = (exited ?? this.#hubs[0]).output().slice(-3000);
        throw new Error(`${exited ? "the hub exited" : "timed out"} while waiting until ${what}:\n${output}`);
      }
      await sleep(200);
    }
  }

  sample(): Sample {
    return {
      at: performance.now() / 1000,
      hub: cpuSeconds(this.#hubs.flatMap((hub) => hub.child.pid ?? [])),
      database: cpuSeconds([serverPid("postgres")]),
      broker: cpuSeconds([serverPid("rabbit")]),
    };
  }

  /** Waits until supervision has finished, and returns the sample of that moment. */
  async supervised(): Promise<Sample> {
    let quietSince: Sample | undefined;
    // A merge of persons makes facts due again shortly after the last one was evaluated, so wait for three quiet seconds.
    await this.until("supervision has finished", async () => {
      const due = await this.sql.query("SELECT due FROM fact WHERE due > 0 ORDER BY due LIMIT 1");
      quietSince = due.length > 0 ? undefined : (quietSince ?? this.sample());
      return quietSince !== undefined && performance.now() / 1000 > quietSince.at + 3;
    });
    return quietSince ?? this.sample();
  }

  /** Returns the hub's SQL statements per second, including BEGIN and COMMIT, over the next seconds. */
  async statementRate(seconds: number): Promise<number> {
    const trackStatements = (mode: string) => `ALTER SYSTEM SET pg_stat_statements.track = '${mode}'; SELECT pg_reload_conf()`;
    await this.#admin.query("SET client_min_messages = warning; CREATE EXTENSION IF NOT EXISTS pg_stat_statements");
    await this.#admin.query(trackStatements("top"));
    await sleep(2000);
    await this.#admin.query("SELECT pg_stat_statements_reset()");
    await sleep(seconds * 1000);
    const calls = await this.#admin.number(
      "SELECT COALESCE(SUM(calls), 0) FROM pg_stat_statements JOIN pg_database d ON d.oid = dbid WHERE d.datname = 'bench'",
    );
    await this.#admin.query(trackStatements("none"));
    return calls / seconds;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await using admin = this.#admin;
    await this.stop();
    await this.sql[Symbol.asyncDispose]();
    await admin.query("DROP DATABASE bench WITH (FORCE)");
    await rabbitctl("delete_vhost", "bench");
    rmSync(this.folder, { recursive: true });
  }
}

/** Returns the time and CPU seconds between two samples, with the sum of the CPU seconds. */
export function between(start: Sample, end: Sample) {
  const [hub, database, broker] = [end.hub - start.hub, end.database - start.database, end.broker - start.broker];
  return { seconds: end.at - start.at, hub, database, broker, cpu: hub + database + broker };
}
