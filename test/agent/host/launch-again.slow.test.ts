import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { endMasters, joined } from "./agent-lab.ts";
import { cleanUp, startAgent, temporaryDirectory } from "./agent-process.ts";

afterEach(async () => {
  await endMasters();
  await cleanUp();
});

test("an agent that is killed among launches leaves them to the next one: each task runs once", async () => {
  const { master, args, agent } = await joined();
  const ran = join(temporaryDirectory(), "ran");
  const ids = Array.from({ length: 40 }, (_, at) => `t${at}`);
  const count = (): number => master.updates.length;
  for (const id of ids) master.run(id, `echo ${id} >> ${ran}`);
  // It has all of them on disk, and has launched a few.
  await master.until("the first is heard of", () => count() > 0 || undefined);
  agent.child.kill("SIGKILL");
  await agent.ended;
  await startAgent(args);
  for (const id of ids) await master.state(id, "TASK_FINISHED");
  const lines = readFileSync(ran, "utf8").trim().split("\n");
  expect(lines.toSorted()).toEqual(ids.toSorted());
});
