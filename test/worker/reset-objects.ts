/**
 * `reset` for suites that abort objects. workerd wipes only the objects that are in memory, and
 * hides a failure to do so, which leaves one test's frameworks and agents to the next.
 */
import { reset, runInDurableObject } from "cloudflare:test";
import { masterStub } from "./cluster.ts";

const MARK = "left-by-a-test";

export async function resetObjects(): Promise<void> {
  await runInDurableObject(masterStub(), (_, { storage }) => storage.put(MARK, true));
  do await reset();
  while (await runInDurableObject(masterStub(), (_, { storage }) => storage.get(MARK)));
  // The check has started a new master.
  await reset();
}
