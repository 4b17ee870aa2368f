/** The runner on virtual time, with a scripted master and scripted commands. */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { type Fleet, parseFleets } from "../../agent/fleet/file.ts";
import { COMMANDS_AT_ONCE } from "../../agent/fleet/provider.ts";
import { serveFleets } from "../../agent/fleet/runner.ts";
import type { ShellCommand } from "../../agent/fleet/shell.ts";
import { Clock } from "../../agent/testing/hosts/clock.ts";
import type { FleetReport, FleetSpec } from "../../worker/protocol/fleets/fleets.ts";
import { sleep } from "../../worker/sdk/clock.ts";
import { InterceptedError, SchedulerError } from "../../worker/sdk/error.ts";
import { err, ok } from "../../worker/std/result.ts";

type Verb = keyof Fleet["commands"];

class Bench {
  readonly time = new Clock();
  readonly stop = new AbortController();
  readonly reports: FleetReport[] = [];
  readonly log: string[] = [];
  readonly commands: ShellCommand[] = [];
  readonly timers = new Set<() => void>();
  readonly beganMs = { start: [], stop: [], list: [] };
  /** The provider's machines. A listing shows them as they were when it began. */
  readonly exists = new Set<string>();
  readonly seconds = { start: 1, stop: 1, list: 1 };
  readonly failing = new Set<Verb>();
  running = 0;
  mostRunning = 0;
  toStart: string[] = [];
  /** As the master does, the script repeats each stop until a report lacks the name. */
  toStop: string[] = [];
  error: Error | undefined;
  outcome: unknown = "running";

  serve(size: Partial<FleetSpec> = { max: 5_000 }, rates: Partial<Fleet> = {}): this {
    const clock = {
      now: () => this.time.nowMs,
      after: (ms: number, action: () => void) => {
        const cancel = () => {
          this.timers.delete(cancel);
          Object.assign(timer, { cancelled: true });
        };
        const timer = this.time.after(ms, () => {
          this.timers.delete(cancel);
          action();
        });
        this.timers.add(cancel);
        return cancel;
      },
    };
    const spec = { name: "f", resources: "cpus:1", ...size };
    serveFleets([{ spec, commands: { start: "start", stop: "stop", list: "list" }, ...rates }], {
      clock,
      joinUrl: "https://master.example",
      signal: this.stop.signal,
      log: (line) => this.log.push(line),
      sync: async ([report]) => {
        this.reports.push(report);
        if (this.error) throw this.error;
        this.toStop = this.toStop.filter((name) => report.listed?.includes(name) ?? true);
        return {
          start: this.toStart.splice(0).map((name) => ({ fleet: "f", name, token: "s3cret" })),
          stop: this.toStop.map((name) => ({ fleet: "f", name })),
        };
      },
      shell: async (command) => {
        const { script, variables, signal } = command;
        const verb = script as Verb;
        const seen = [...this.exists].join("\t");
        this.commands.push(command);
        this.beganMs[verb].push(clock.now());
        if (verb !== "list") this.mostRunning = Math.max(this.mostRunning, ++this.running);
        await sleep(clock, this.seconds[verb] * 1_000, signal);
        if (verb !== "list") this.running--;
        if (signal.aborted) return err({ reason: signal.reason, output: "" });
        if (this.failing.has(verb)) return err({ reason: "exited with 1", output: "no s3cret\n" });
        if (verb === "start") this.exists.add(variables.RIMROCK_MACHINE);
        if (verb === "stop") this.exists.delete(variables.RIMROCK_MACHINE);
        return ok(seen);
      },
    }).then(
      () => Object.assign(this, { outcome: "ended" }),
      (outcome) => Object.assign(this, { outcome }),
    );
    return this;
  }

  async pass(seconds: number): Promise<FleetReport> {
    await this.time.runUntil(this.time.nowMs + seconds * 1_000);
    return this.reports.at(-1);
  }

  get ran(): string[] {
    return this.commands
      .filter(({ script }) => script !== "list")
      .map(({ script, variables }) => `${script} ${variables.RIMROCK_MACHINE}`);
  }
}

test("the runner calls every 10 s, and its first call has the list but no command", async () => {
  const bench = new Bench();
  bench.exists.add("a").add("b");
  await bench.serve({ max: 2 }).pass(60);
  const report = { name: "f", resources: "cpus:1", max: 2, listed: ["a", "b"], failed: [] };
  expect(bench.reports).toEqual(Array(6).fill(report));
});

test("a failed list is reported as absent, and its output is logged", async () => {
  const bench = new Bench().serve();
  expect((await bench.pass(2)).listed).toEqual([]);
  bench.failing.add("list");
  expect(await bench.pass(10)).not.toHaveProperty("listed");
  expect(bench.log).toContain("f: list exited with 1");
});

test("a list that hangs delays no call, is not replaced by an old one, and is killed", async () => {
  const bench = new Bench().serve();
  await bench.pass(2);
  bench.seconds.list = 1_000;
  expect(await bench.pass(40)).not.toHaveProperty("listed");
  expect([bench.reports.length, bench.commands.length]).toEqual([5, 2]);
  bench.seconds.list = 1;
  expect((await bench.pass(40)).listed).toEqual([]);
  expect(bench.log).toContain("f: list was killed after 60 s");
});

test("a list that the master would reject counts as failed", async () => {
  const bench = new Bench();
  for (let at = 0; at <= 50_000; at++) bench.exists.add(`m${at}`);
  expect(Object.keys(await bench.serve().pass(2))).not.toContain("listed");
});

test("a name is listed while it starts, and no older listing shows it as gone", async () => {
  const bench = new Bench();
  Object.assign(bench.seconds, { start: 33, list: 24 });
  bench.toStart = ["a"];
  await bench.serve().pass(120);
  const lists = bench.reports.flatMap(({ listed }) => listed?.join() ?? []);
  expect(new Set(lists)).toEqual(new Set(["a"]));
  bench.exists.clear();
  expect((await bench.pass(60)).listed).toEqual([]);
});

test("a listing from before a stop does not show the machine as gone", async () => {
  const bench = new Bench();
  bench.toStart = ["a"];
  await bench.serve().pass(12);
  bench.toStop = ["a"];
  bench.seconds.stop = 40;
  await bench.pass(10);
  bench.exists.clear();
  expect((await bench.pass(40)).listed).toEqual(["a"]);
  expect((await bench.pass(10)).listed).toEqual([]);
});

test("a machine that is stopped before the first listing is listed until a later one", async () => {
  const bench = new Bench();
  Object.assign(bench.seconds, { list: 8, stop: 20 });
  bench.toStop = ["a"];
  expect((await bench.serve().pass(16)).listed).toEqual(["a"]);
});

test("a stopped machine becomes unlisted although the list is slower than the calls", async () => {
  const bench = new Bench();
  bench.exists.add("a");
  bench.seconds.list = 24;
  bench.toStop = ["a"];
  expect((await bench.serve().pass(90)).listed).toEqual([]);
  expect(bench.ran).toEqual(["stop a"]);
});

test.for(["stop", "stop list"])("a stop is repeated after a failure of %s", async (verbs) => {
  const bench = new Bench();
  bench.exists.add("a");
  for (const verb of verbs.split(" ")) bench.failing.add(verb as Verb);
  bench.toStop = ["a"];
  expect((await bench.serve().pass(25)).failed).toEqual([]);
  expect(bench.ran).toEqual(["stop a", "stop a", "stop a"]);
});

test("a stop waits for the start of its machine", async () => {
  const bench = new Bench();
  bench.seconds.start = 45;
  bench.toStart = ["a"];
  await bench.serve().pass(5);
  bench.toStop = ["a"];
  await bench.pass(90);
  expect([bench.ran, bench.mostRunning, bench.exists.size]).toEqual([["start a", "stop a"], 1, 0]);
});

test("1,000 starts run a few at a time, count as listed, and delay no stop", async () => {
  const bench = new Bench();
  bench.exists.add("old");
  bench.seconds.start = 30;
  bench.toStart = Array.from({ length: 1_000 }, (_, at) => `m${at}`);
  const size = { max: 5_000, startSeconds: 3_600 };
  expect((await bench.serve(size).pass(15)).listed).toHaveLength(1_001);
  expect(bench.mostRunning).toBe(COMMANDS_AT_ONCE);
  bench.toStop = ["old", "m999"];
  await bench.pass(10);
  expect(bench.ran.slice(COMMANDS_AT_ONCE).sort()).toEqual(["stop m999", "stop old"]);
  await bench.pass(2_000);
  expect([bench.exists.size, bench.ran.includes("start m999")]).toEqual([999, false]);
});

const named = (prefix: string, length: number) => Array.from({ length }, (_, at) => prefix + at);

test("starts and stops each keep their own rate, also when orders keep coming", async () => {
  const bench = Object.assign(new Bench(), { toStart: named("a", 30), toStop: named("old", 60) });
  for (const name of bench.toStop) bench.exists.add(name);
  await bench.serve({ max: 100 }, { startsPerSecond: 2, stopsPerSecond: 5 }).pass(5);
  bench.toStart = named("b", 10);
  await bench.pass(60);
  const gaps = (times: number[]) => times.slice(1).map((ms, at) => ms - times[at]);
  expect(gaps(bench.beganMs.start)).toEqual(Array(39).fill(500));
  expect(gaps(bench.beganMs.stop)).toEqual(Array(59).fill(200));
  expect(bench.exists.size).toBe(40);
});

test("a start that has waited for all of startSeconds fails without its command", async () => {
  const bench = Object.assign(new Bench(), { toStart: named("m", 40) });
  bench.seconds.start = 20;
  await bench.serve({ max: 40, startSeconds: 30 }).pass(70);
  expect(bench.ran).toHaveLength(2 * COMMANDS_AT_ONCE);
  expect(bench.reports.flatMap(({ failed }) => failed)).toEqual(named("m", 40).slice(32));
  expect(bench.reports.at(-1).listed).toHaveLength(32);
  expect(bench.log.at(-1)).toMatch(/^f: start of m39 was skipped, .* raise startSeconds/);
});

test("a stop may wait for longer than startSeconds", async () => {
  const bench = Object.assign(new Bench(), { toStop: ["a", "b"] });
  bench.exists.add("a").add("b");
  await bench.serve({ max: 2, startSeconds: 1 }, { stopsPerSecond: 0.2 }).pass(8);
  expect(bench.exists.size).toBe(0);
});

test("a runner that ends leaves no timer of a rate, which would keep its process", async () => {
  const bench = Object.assign(new Bench(), { toStart: ["a", "b"] });
  await bench.serve({ max: 2 }, { startsPerSecond: 0.01 }).pass(3);
  bench.stop.abort();
  await bench.pass(11);
  expect([bench.outcome, bench.ran, bench.timers.size]).toEqual(["ended", ["start a"], 0]);
});

test("a failed start is reported until a call succeeds, and its token is not logged", async () => {
  const bench = new Bench();
  bench.failing.add("start");
  bench.toStart = ["a"];
  await bench.serve().pass(5);
  bench.error = new SchedulerError("UNAVAILABLE", "connection refused");
  await bench.pass(20);
  bench.error = undefined;
  await bench.pass(20);
  expect(bench.reports.map(({ failed }) => failed.join())).toEqual(["", "a", "a", "a", ""]);
  expect(bench.log.slice(2)).toEqual([
    "f: start of a exited with 1",
    "f:   no [token]",
    "cannot reach the master, retrying: connection refused",
    "connected to the master",
  ]);
});

test("a start is killed after startSeconds, and has then failed", async () => {
  const bench = new Bench();
  bench.seconds.start = 1_000;
  bench.toStart = ["a"];
  expect((await bench.serve({ max: 1, startSeconds: 25 }).pass(35)).failed).toEqual(["a"]);
});

test("only a machine that is created gets user data", async () => {
  const userDataOf = async (size: Partial<FleetSpec>) => {
    const bench = Object.assign(new Bench(), { toStart: ["a"] });
    await bench.serve(size).pass(2);
    expect(bench.commands[1].variables).toEqual({ RIMROCK_FLEET: "f", RIMROCK_MACHINE: "a" });
    return bench.commands[1].userData;
  };
  expect(await userDataOf({ max: 1 })).toMatch(/master.example\/agent\/install.*a --join s3cret/);
  expect(await userDataOf({ machines: ["a"] })).toBeUndefined();
});

test.for([
  [new SchedulerError("INVALID_CALL", "no bucket"), true],
  [new SchedulerError("UNAUTHENTICATED", "revoked"), true],
  [new SchedulerError("FORBIDDEN", "a viewer"), true],
  [new SchedulerError("NOT_FOUND", "no route"), false],
  [new InterceptedError("https://master.example", 403, "a challenge"), false],
] as const)("%s ends a new runner; one that has worked too: %s", async ([error, isFinal]) => {
  const fresh = Object.assign(new Bench(), { error }).serve();
  await fresh.pass(2);
  expect(fresh.outcome).toBe(error);
  const working = new Bench().serve();
  await working.pass(2);
  await Object.assign(working, { error }).pass(30);
  expect(working.outcome).toBe(isFinal ? error : "running");
});

test.for([
  [8, COMMANDS_AT_ONCE],
  [60, 0],
])("at the end, starts of %i s leave %i machines, and no more begin", async ([start, made]) => {
  const bench = new Bench();
  bench.seconds.start = start;
  bench.toStart = Array.from({ length: 40 }, (_, at) => `m${at}`);
  await bench.serve().pass(2);
  bench.stop.abort();
  await bench.pass(11);
  expect([bench.outcome, bench.running, bench.exists.size]).toEqual(["ended", 0, made]);
  expect(bench.ran).toHaveLength(COMMANDS_AT_ONCE);
});

const FILE = "- name: a\n  max: 2\n  resources: cpus:1\n  start: x\n  stop: y\n  list: z\n";

test("a file is a list, one fleet or several documents, with any line ends", async () => {
  const fleet = {
    spec: { name: "a", max: 2, resources: "cpus:1" },
    commands: { start: "x", stop: "y", list: "z" },
  };
  for (const text of [
    FILE,
    FILE.replaceAll("\n", "\r\n"),
    `---\n${FILE.replace(/^../gm, "")}---\n`,
  ])
    expect(await parseFleets(text)).toEqual(ok([fleet]));
});

test.for([
  ["idleSeconds: 15m", { idleSeconds: 900 }],
  ["startSeconds: 1h 30 min", { startSeconds: 5_400 }],
  ["idleSeconds: '90'", { idleSeconds: 90 }],
  ["roles: ml", { roles: ["ml"] }],
  ["roles: ml, lab/%", { roles: ["ml", "lab/%"] }],
  ["machines: n1 n2", { machines: ["n1", "n2"] }],
  ["resources: {mem: 30GB, ports: [1-9]}", { resources: "mem:30GB;ports:[1-9]" }],
  ["attributes: {kind: spot}", { attributes: "kind:spot" }],
] as const)("a file may say %s", async ([line, spec]) => {
  const replaced = line.startsWith("machines") ? "max" : line.split(":")[0];
  const text = `${FILE.replace(new RegExp(`  ${replaced}: .*\n`), "")}  ${line}\n`;
  expect(await parseFleets(text)).toMatchObject(ok([{ spec }]));
});

test("the rates stay with the runner, and those of the EC2 example are within EC2's", async () => {
  const [fleet] = (await parseFleets(readFileSync("docs/examples/fleets/ec2.yaml", "utf8"))).value;
  expect(fleet).toMatchObject({ startsPerSecond: 2, stopsPerSecond: 5 });
  expect(Object.keys(fleet.spec).join()).not.toContain("PerSecond");
});

const rack = (machines: unknown[]) => FILE.replace("max: 2", `machines: [${machines}]`);

test("a list of machines may be as long as the limit, which a longer one is shown", async () => {
  expect(await parseFleets(rack(named("n", 5_000)))).toMatchObject({ ok: true });
  expect(await parseFleets(rack(named("n", 5_001)))).toEqual(
    err("Fleet a has 5,001 entries in 'machines', but the limit is 5,000."),
  );
});

test.for([
  [rack(["n1", "n 2"]), `has the invalid entry "n 2" in 'machines'; use a list of hostnames.`],
  [`${FILE}  roles: [ml, 7]\n`, "has the invalid entry 7 in 'roles'"],
  [`${FILE}  startSeconds: 1 5m\n`, "has an invalid 'startSeconds'"],
  [`${FILE}  roles: ""\n`, "has an invalid 'roles'"],
  [`${FILE}  idleSeconds: soon\n`, "invalid 'idleSeconds'; use seconds, or a number with its unit"],
  [`${FILE}  attributes: {a: {b: c}}\n`, "has an invalid 'attributes'"],
  [`${FILE}  stopsPerSecond: 0\n`, "invalid 'stopsPerSecond'; use a number from 0.01 to 1000."],
  [`${FILE}  startPerSecond: 2\n`, "unknown field 'startPerSecond'; use 'startsPerSecond'."],
  [
    `${FILE.replace("2", "601")}  startsPerSecond: 2\n`,
    "needs 301 s to start its 601 machines at its 'startsPerSecond'",
  ],
  ["# nothing\n", "it defines no fleet"],
  [`fleets:\n${FILE}`, "Entry 1 has no 'name'"],
  [`${FILE}- 7\n`, "Entry 2 has no 'name'"],
  [FILE + FILE, "Fleet a is defined twice."],
  [FILE + FILE.replace(": a", ": B"), "Fleet B has an invalid 'name'"],
  [FILE.replace("start", "strat"), "Fleet a needs the command 'start', but has 'strat'."],
  [FILE.replace(": y", ":"), "Fleet a needs the command 'stop'."],
  [FILE.replace(": z", ": true"), "Fleet a has an invalid 'list'; use a shell command, in quotes."],
  [FILE.replace("2", "two"), "Fleet a has an invalid 'max'"],
  [`${FILE}  listed: []\n`, "Fleet a has the unknown field 'listed'."],
  [`${FILE}  max: 3\n`, "line 7"],
])("the file %j is rejected: %s", async ([text, message]) => {
  expect(await parseFleets(text)).toEqual(err(expect.stringContaining(message)));
});

test("the examples are valid, and the guide shows one of them", async () => {
  const read = (name: string): string => readFileSync(`docs/examples/fleets/${name}`, "utf8");
  for (const name of readdirSync("docs/examples/fleets").filter((it) => it.endsWith(".yaml")))
    expect(await parseFleets(read(name))).toMatchObject({ ok: true });
  expect(readFileSync("docs/guides/fleets.md", "utf8")).toContain(read("ipmi.yaml"));
});
