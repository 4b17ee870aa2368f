/** Hibernation in real workerd, which the pool of the Worker's tests cannot bring about. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Miniflare } from "miniflare";
import { expect, onTestFinished, test } from "vitest";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import { workerSettings } from "../../../agent/dev/control-plane.ts";
import { BenchFramework } from "../../bench/bench-framework.ts";
import { PaperFleet } from "../../bench/paper-agents/fleet.ts";

/** workerd needs ten idle seconds. Nothing can watch for the moment without waking the object. */
const IDLE_MS = 12_500;

/** The real Worker, with objects that name their instance and count the master's batches. */
const WATCHED = `
import worker, * as real from "worker.mjs";
export { DirectoryObject, FrameworkObject } from "worker.mjs";
let batches = 0;
const named = (Base) => class extends Base {
  #instance = crypto.randomUUID();
  instance() { return this.#instance; }
  reset() { this.ctx.abort(); }
  relayBatch(batch) { batches++; return super.relayBatch(batch); }
};
export const MasterObject = named(real.MasterObject), RelayObject = named(real.RelayObject);
export default { async fetch(request, env) {
  const master = () => env.MASTER.getByName("default");
  if (request.url.endsWith("/reset")) await master().reset().catch(() => {});
  else if (!request.url.endsWith("/instances")) return worker.fetch(request, env);
  const before = batches;
  const relay = await env.RELAY.getByName("default/relay-1").instance();
  await scheduler.wait(100);
  const askedMaster = batches > before;
  await master().hasRelay("relay-1");
  return Response.json({ relay, askedMaster, master: await master().instance() });
} };`;

test("relay and master sleep beside open sockets, which then carry a task", async () => {
  const worker = readFileSync(join(await bundleIntoCache(), "worker.mjs"), "utf8");
  const miniflare = new Miniflare({
    ...workerSettings,
    modules: [
      { type: "ESModule", path: "watched.mjs", contents: WATCHED },
      { type: "ESModule", path: "worker.mjs", contents: worker },
    ],
    bindings: { RIMROCK_OPEN: "yes" },
    unsafeDirectSockets: [{ host: "127.0.0.1", port: 0 }],
    cf: false,
  });
  onTestFinished(() => miniflare.dispose());
  const { origin } = await miniflare.unsafeGetDirectURL();
  const ask = async (path: string) => JSON.parse(await (await fetch(origin + path)).text());
  const fleet = new PaperFleet(origin);
  onTestFinished(() => fleet.stop());
  await fleet.add({ agents: 40, resources: "cpus:4;mem:1024", link: "socket", agentsPerLink: 32 });
  // The instance that saw the registrations would wait five minutes to save its series.
  let before = await ask("/reset");
  for (let attempt = 1; ; attempt++) {
    await sleep(attempt * IDLE_MS);
    const after = await ask("/instances");
    if (after.relay !== before.relay && after.master !== before.master && !after.askedMaster) break;
    expect(attempt, `both have slept: ${JSON.stringify([before, after])}`).toBeLessThan(4);
    before = after;
  }
  const framework = new BenchFramework(origin);
  await framework.launch((await framework.offer(1)).offer, [{ id: "t", command: "sleep 0" }]);
  await framework.reached("t", "TASK_FINISHED");
  expect(fleet.status()).toBe("40 agents, 0 tasks running, 1 ended, 0 requests failed");
  await framework.end();
});
