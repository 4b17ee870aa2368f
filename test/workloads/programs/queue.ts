/** One proof for the work queue in each of its languages. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { ROOT, type TestProcess, textOf, until } from "../../e2e/harness.ts";
import { commandsOf } from "../readme.ts";
import type { Site } from "../site.ts";
import type { Workload } from "../workload.ts";

/** The examples refer to the built SDK, but their builds must not write into the checkout. */
const COPY = "/srv/rimrock";
const PORT = 8000;
/** The queue's file: line 1 always fails, line 2 is empty, and the last line fails once. */
const SUM_LINES = [3, 4, 5, 6, 7, 8];
const FLAKY_LINE = 9;

export const queues: readonly Workload[] = [
  {
    ...queue("typescript", { builds: true }),
    examples: [],
    build: () => npmRun("build"),
    // Unlike the others, it waits 15 minutes for an unreachable machine.
    patienceMs: 1_200_000,
  },
  queue("python", { builds: false }),
  queue("cpp", { builds: true }),
  { ...queue("java", { builds: true }), build: () => npmRun("build:java") },
];

function npmRun(script: string): void {
  execFileSync("npm", ["run", script], { cwd: ROOT });
}

function queue(language: string, { builds }: { readonly builds: boolean }): Workload {
  const name = `queue-${language}`;
  return {
    name,
    machines: 2,
    resources: "cpus:2;mem:1024",
    async prove(site) {
      await site.sh(`mkdir -p ${COPY}/docs; cp -r "${ROOT}/docs/examples" ${COPY}/docs; cd ${COPY}
        cp "${ROOT}/package.json" .; ln -s "${ROOT}/dist" "${ROOT}/node_modules" .
        mkdir -p worker; cp -r "${ROOT}/worker/sdk" worker`);
      const enter = `cd ${COPY}/docs/examples/${name}\n`;
      if (builds) await site.sh(enter + commandsOf(name, "Build"));
      const run = enter + commandsOf(name, "Run");
      const results = (await site.sh(run)).split("\n").sort();
      assert.deepEqual(
        results,
        [1, 2, 3].map((line) => succeeded(line, 1)),
      );
      site.say("the README's three commands succeeded");
      await expectErrors(site, run);
      await expectRetries(site, run);
    },
  };
}

function succeeded(line: number, attempt: number): string {
  return `line ${line}, attempt ${attempt}: succeeded`;
}

async function expectErrors(site: Site, run: string): Promise<void> {
  for (const [good, bad, message] of [
    ["commands.txt 3", "commands.txt 0", /usage: work-queue FILE \[ATTEMPTS\]/],
    ["commands.txt", "missing.txt", /missing\.txt/],
    ["=$token", "=wrong", /token/],
    ["--principal queue", "--principal queue --role other", /Not authorized/],
  ] as const) {
    const started = site.start(run.replace(good, bad));
    assert.equal(await endOf(started), 2, textOf(started));
    assert.match(started.err.at(-1) ?? "", message);
  }
  site.say("a bad limit, a missing file, a wrong token and a forbidden role each exit with 2");
}

async function endOf(started: TestProcess): Promise<unknown> {
  await until(() => started.child.exitCode !== null, {
    what: () => `the queue has exited:\n${textOf(started)}`,
    withinMs: 600_000,
  });
  return started.ended;
}

async function expectRetries(site: Site, run: string): Promise<void> {
  const collector = new Collector();
  await collector.listen();
  const url = `http://${new URL(site.master).hostname}:${PORT}`;
  const report = (line: number): string =>
    `curl -fsS "${url}/${line}/$(hostname)/$(seq ${line}000 | awk '{ s += $1 } END { print s }')"`;
  const lines = ["exit 7", "", ...[...SUM_LINES, FLAKY_LINE].map(report)];
  site.client.write("/srv/items.txt", `${lines.join("\n")}\n`);
  const program = site.start(
    `echo $$ >/run/shell.pid\n${run.replace("commands.txt", "/srv/items.txt")}exit`,
  );
  const signal = (name: string): Promise<string> =>
    site.sh(`read pid </run/shell.pid; kill -${name} $(cat /proc/$pid/task/$pid/children)`);
  const wait = (what: string, isTrue: () => boolean | Promise<boolean>): Promise<unknown> =>
    site
      .eventually(what, async () => program.child.exitCode !== null || (await isTrue()))
      .then(() => assert.equal(program.child.exitCode, null, textOf(program)));

  await wait("tasks use all four CPUs", () => collector.reports.length === 4);
  const lost = collector.reports.filter(({ host }) => host === "node1").map(({ line }) => line);
  assert.equal(lost.length, 2);
  // While the queue is frozen and disconnected, two tasks finish and two are lost.
  await signal("STOP");
  await site.killControlPlane();
  await site.removeMachine("node1");
  collector.release(({ line, host }) => host === "node2" && line !== FLAKY_LINE);
  await signal("CONT");

  await wait("only the last line is left", () => program.out.length === SUM_LINES.length + 1);
  await wait("the queue holds no offers, and wants none", () => isIdle(site));
  site.say("the queue reconnected, and suppressed offers when nothing was waiting");
  await wait("the last line runs", () => collector.reports.some((it) => it.line === FLAKY_LINE));
  collector.reports
    .find(({ line }) => line === FLAKY_LINE)
    ?.response.writeHead(500)
    .end();
  collector.release(({ host }) => host === "node2");

  assert.equal(await endOf(program), 1, textOf(program));
  const attemptsOf = (line: number): number => ([...lost, FLAKY_LINE].includes(line) ? 2 : 1);
  const reporting = [...SUM_LINES, FLAKY_LINE];
  assert.deepEqual(program.out.toSorted(), [
    "line 1, attempt 3: failed with TASK_FAILED: Command exited with status 7",
    ...reporting.map((line) => succeeded(line, attemptsOf(line))),
  ]);
  for (const line of reporting) {
    const sums = collector.reports.filter((it) => it.line === line).map(({ sum }) => sum);
    assert.deepEqual(sums, Array(attemptsOf(line)).fill(line * 500 * (line * 1_000 + 1)));
  }
  assert.deepEqual(await frameworksOf(site), []);
  site.say(
    "7 sums are exact; only 2 lost lines and 1 failed line ran twice; 1 line failed 3 times",
  );
}

async function frameworksOf(site: Site) {
  const { get_frameworks } = await site.operator.ask({ type: "GET_FRAMEWORKS" });
  return (get_frameworks?.frameworks ?? []).filter((it) => it.framework_info.name === "work-queue");
}

async function isIdle(site: Site): Promise<boolean> {
  const [framework] = await frameworksOf(site);
  const { get_metrics } = await site.operator.ask({ type: "GET_METRICS", get_metrics: {} });
  const metric = `/${framework?.framework_info.id?.value}/roles/*/suppressed`;
  const suppressed = get_metrics?.metrics?.find(({ name }) => name.endsWith(metric));
  return suppressed?.value === 1 && (framework?.offers ?? []).length === 0;
}

interface Report {
  readonly line: number;
  readonly host: string;
  readonly sum: number;
  readonly response: ServerResponse;
}

/** Receives each attempt's sum. The attempt runs until it gets a response. */
class Collector {
  readonly reports: Report[] = [];
  #mayFinish: (report: Report) => boolean = () => false;

  async listen(): Promise<void> {
    const server = createServer(({ url = "" }, response) => {
      const [, line, host = "", sum] = url.split("/");
      this.reports.push({ line: Number(line), host, sum: Number(sum), response });
      this.release(this.#mayFinish);
    });
    await once(server.listen(PORT), "listening");
  }

  /** Lets these attempts succeed, now and later. */
  release(mayFinish: (report: Report) => boolean): void {
    this.#mayFinish = mayFinish;
    for (const { response } of this.reports.filter(mayFinish)) response.end();
  }
}
