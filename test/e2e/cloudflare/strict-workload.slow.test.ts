/** A mixed workload under `rimrock start --strict`, through cut streams and evictions. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { CONNECTION_KINDS, OBJECT_KINDS } from "../../../worker/protocol/cloudflare/strict.ts";
import { Operator, Scheduler, takeResources } from "../../../worker/sdk/index.ts";
import { finished } from "../../frameworks/reach/balanced.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  rimrock,
  startCluster,
  startProcess,
  succeed,
  textOf,
  until,
} from "../harness.ts";
import { strictControl } from "./strict.ts";

afterEach(endEverything);

const small = { cpus: 0.1, mem: 32 };
const smallFlags = ["--cpus", "0.1", "--mem", "32"];

/** Launches one task. It has Mesos' default failover timeout of 0. */
function startFramework(master: string, command: string) {
  const scheduler = new Scheduler({ master, framework: { user: "", name: "mine" } });
  const seen = { subscriptions: 0, states: new Set<string>() };
  const follow = async (): Promise<void> => {
    let isLaunched = false;
    for await (const event of scheduler.subscribe()) {
      if (event.type === "SUBSCRIBED") seen.subscriptions++;
      if (event.type === "UPDATE") seen.states.add(event.status.state);
      for (const offer of event.type === "OFFERS" ? event.offers : []) {
        const taken = takeResources(offer.resources ?? [], small);
        if (isLaunched || !taken.ok) {
          await scheduler.decline({ offer_ids: [offer.id] });
          continue;
        }
        isLaunched = true;
        const task = { name: "own", task_id: { value: "own" }, command: { value: command } };
        await scheduler.launch(offer, [{ ...task, resources: taken.taken }]);
        await scheduler.suppress();
      }
    }
  };
  const ended = follow().catch((error: unknown) => seen.states.add(String(error)));
  return { seen, ended, scheduler };
}

test("services, a job, runs, logs, exec and a framework survive cuts and evictions", async () => {
  const cluster = await startCluster({ agents: 2, args: ["--strict", "--cpus", "4"] });
  const { url } = cluster;
  onTestFinished(({ task }) => {
    if (task.result?.state === "fail") console.error(textOf(cluster));
  });
  expect(textOf(cluster)).toContain(`Counts and settings: ${url}/strict`);
  const env = { RIMROCK_MASTER: url };
  const run = (...args: string[]) => rimrock(args, { env });
  const { services, jobs } = new Operator({ master: url });
  const folder = newFolder();
  const linesOf = (name: string) => readFileSync(join(folder, name), "utf8").trim().split("\n");
  // Each task records its start, and ends when the test lets it.
  const gated = (name: string) =>
    `echo $$ >> ${folder}/${name}; echo before; until [ -e ${folder}/go ]; do sleep 0.2; done; echo after`;

  const web = { ...small, id: "/web", cmd: `${gated("web")}; exec sleep 600` };
  await finished(services, await services.deploy(web));
  const cmd = `echo $$ >> ${folder}/restarts; sleep 0.5`;
  await services.deploy({ ...small, id: "/restarting", cmd, instances: 4, backoffSeconds: 0 });
  const framework = startFramework(url, gated("own"));
  await succeed(run("job", "create", "report", ...smallFlags, "--cmd", gated("job"), "--yes"));
  const followers = {
    job: run("job", "run", "report", "--follow"),
    attached: run("run", ...smallFlags, `${gated("attached")}; exit 3`),
    logs: run("logs", "/web", "--follow"),
  };
  const detached = await succeed(run("run", "--detach", ...smallFlags, gated("detached")));
  const waiter = run("runs", "wait", detached.out[0] ?? "");
  const awaitLine = async (line: string): Promise<void> => {
    for (const [name, follower] of Object.entries(followers))
      await until(() => follower.out.includes(line), {
        what: () => `${name} prints "${line}":\n${textOf(follower)}`,
      });
  };
  await awaitLine("before");
  await expect.poll(() => framework.seen.states).toContain("TASK_RUNNING");

  for (const order of [{ cut: CONNECTION_KINDS }, { evict: OBJECT_KINDS }]) {
    const { subscriptions } = framework.seen;
    await strictControl(url, order);
    await expect.poll(() => framework.seen.subscriptions).toBeGreaterThan(subscriptions);
    const restarts = linesOf("restarts").length;
    await expect.poll(() => linesOf("restarts").length).toBeGreaterThan(restarts + 8);
  }

  // The second line depends on the reply to the first, which a held body would never get.
  const exec = `${process.execPath} ${ROOT}agent/bin/rimrock.mjs exec -i /web -- cat`;
  const talk = `{ echo ping; until [ -s reply ]; do sleep 0.1; done; echo pong; } | ${exec} > reply`;
  const talker = startProcess("sh", ["-c", talk], { cwd: folder, env });
  await until(() => talker.child.exitCode !== null, { what: () => `exec ends: ${textOf(talker)}` });
  expect([await talker.ended, linesOf("reply")], textOf(talker)).toEqual([0, ["ping", "pong"]]);

  writeFileSync(join(folder, "go"), "");
  await awaitLine("after");
  await Promise.all([succeed(followers.job), succeed(waiter)]);
  expect(await followers.attached.ended).toBe(3);
  for (const { out } of Object.values(followers)) expect(out).toEqual(["before", "after"]);
  await expect.poll(() => framework.seen.states).toContain("TASK_FINISHED");
  expect([...framework.seen.states]).toEqual(["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]);
  await framework.scheduler.teardown();
  await framework.ended;
  expect((await jobs.history("report")).runs).toMatchObject([{ state: "succeeded" }]);
  for (const name of ["web", "own", "job", "attached", "detached"])
    expect(linesOf(name), `starts of ${name}`).toHaveLength(1);

  const { meter } = await strictControl(url);
  expect(meter).toMatchObject({ refusedCalls: 0, runtimeRestarts: 0, cuts: { sockets: 2 } });
  expect(meter.maxDepth, meter.deepestChain.join(" > ")).toBeLessThanOrEqual(8);
  expect(meter.maxDepth).toBeGreaterThan(3);
  expect(meter.cuts.streams).toBeGreaterThanOrEqual(2);
  expect(meter.evictions).toEqual({ master: 1, relay: 1, framework: 3, directory: 1 });
});
