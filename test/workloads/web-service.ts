/** The proof of a web service that runs behind HAProxy and lends its guarantee to batch work. */
import assert from "node:assert/strict";
import { get } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { commandsOf } from "./readme.ts";
import type { Site } from "./site.ts";
import type { Workload } from "./workload.ts";

const MACHINES = 3;
const CPUS = MACHINES * 4;

/** The service responds "Hello, NAME, from TASK_ID". `page` is the file that has those words. */
export function webService(name: string, page: string): Workload {
  return { name, machines: MACHINES, prove: (site) => prove(site, name, page) };
}

async function prove(site: Site, name: string, page: string): Promise<void> {
  site.start(commandsOf(name, "Proxy"));
  assert.match(await site.follow("Deploy"), /^Hello, Ada, from \S+$/m);

  await withoutFailedRequests(site, "an edited file rolled out and back", async () => {
    await site.sh(`sed -i s/Hello/Welcome/ ${page}; rimrock apply -f ${name}.yaml --wait`);
    await expectEveryInstance(site, name, 2, "Welcome");
    await site.sh(`rimrock service rollback ${name} --wait`);
    await expectEveryInstance(site, name, 2, "Hello");
  });

  await site.follow("Lend idle CPUs");
  await expectBatchTasks(site, CPUS - 2);
  await withoutFailedRequests(site, "the service grew from 2 to 4 instances", async () => {
    await site.follow("Scale up");
    await expectEveryInstance(site, name, 4, "Hello");
  });
  await expectBatchTasks(site, CPUS - 4);
  const { get_tasks } = await site.operator.ask({ type: "GET_TASKS" });
  const reasons = get_tasks?.completed_tasks?.map(({ statuses }) => statuses?.at(-1)?.reason);
  assert.equal(reasons?.filter((it) => it === "REASON_CONTAINER_PREEMPTED").length, 2);
  site.say("exactly 2 tasks were preempted");

  const [lost = ""] = await site.hostsOf(`/${name}`, 4);
  await site.removeMachine(lost);
  await expectEveryInstance(site, name, 4, "Hello");
  await withoutFailedRequests(site, "4 instances served again", async () => {
    for (let n = 0; n < 100; n++) await greeting(site);
  });
  await expectBatchTasks(site, CPUS - 4 - 4);
}

/** One request on a new connection, which is never retried. */
function greeting(site: Site): Promise<{ word: string; task: string }> {
  const options = { agent: false, signal: AbortSignal.timeout(60_000) };
  return new Promise<string>((resolve, reject) => {
    get(`http://${site.client.address}:8080/?name=Ada`, options, (response) => {
      if (response.statusCode === 200) resolve(text(response));
      else reject(new Error(`status ${response.resume().statusCode}`));
    }).on("error", reject);
  }).then((body) => {
    const [, word = "", task = assert.fail(body)] = /^(\w+), Ada, from (\S+)\n$/.exec(body) ?? [];
    return { word, task };
  });
}

async function withoutFailedRequests(
  site: Site,
  what: string,
  action: () => Promise<void>,
): Promise<void> {
  const failures: string[] = [];
  let [sent, isDone] = [0, false];
  const acting = action().finally(() => {
    isDone = true;
  });
  const load = async (): Promise<void> => {
    for (; !isDone; sent++) {
      await greeting(site).catch((error) => failures.push(String(error)));
      await sleep(20);
    }
  };
  await Promise.all([acting, load()]);
  assert.deepEqual(failures, []);
  site.say(`0 of ${sent} requests failed while ${what}`);
}

/** Waits until the proxy reaches the service's ready instances, and no others. */
async function expectEveryInstance(site: Site, name: string, count: number, word: string) {
  await site.eventually(`${count} instances respond with ${word}`, async () => {
    const ready = await site.endpointsOf(`/${name}`, count);
    const seen = new Set<string>();
    for (let n = 0; n < count * 5; n++) {
      const response = await greeting(site);
      assert.equal(response.word, word);
      assert.ok(ready.some(({ id }) => response.task.startsWith(id)));
      seen.add(response.task);
    }
    return seen.size === count;
  });
}

async function expectBatchTasks(site: Site, count: number): Promise<void> {
  await site.eventually(`${count} batch tasks run`, async () => {
    // The run also counts its attempts on a dead machine, until there is room to replace them.
    const { tasks } = await site.operator.records.search("tasks", { state: ["running"] });
    return tasks.filter(({ role }) => role === "batch").length === count;
  });
  site.say(`batch work uses the other ${count} CPUs`);
}
