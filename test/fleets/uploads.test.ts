/** The production agent's report of its uploads, from the drain to the stop. */
import { expect, test } from "vitest";
import { open } from "./open.ts";
import { CLOUD, RACK } from "./site.ts";

// With `discardOutput`, the master waits for only a minute.
test.for([CLOUD, RACK])("a machine of $name stops once its output is uploaded", async (spec) => {
  const site = await open([{ ...spec, idleSeconds: 30 }]);
  const { cluster } = site;
  await site.submit(10);
  await cluster.until(() => site.running().length > 0);
  const [name] = site.on();
  const agent = cluster.agent(name);
  agent.delayUploads("1h");
  while (!(await site.whys()).includes("uploading output")) await cluster.advance("2s");
  agent.delayUploads("30s");
  agent.crash();
  await cluster.advance("28s");
  expect(site.on()).toEqual([name]);
  await cluster.advance("17s");
  expect(site.on()).toEqual([]);
  const run = await site.submit(10);
  await cluster.advance("3min");
  expect([await site.stateOf(run), cluster.ran().length]).toEqual(["FINISHED", 2]);
});
