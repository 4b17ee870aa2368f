import { expect, test, vi } from "vitest";
import { AttachedTasks } from "../../../agent/host/containers/attached-tasks.ts";
import { deferred } from "../../../agent/system/waiting.ts";
import { ok } from "../../../worker/std/result.ts";

test("a command whose client leaves is killed before its input ends", async () => {
  const killed = deferred();
  const tasks = new AttachedTasks({ wait: () => killed.promise, destroy: () => killed.promise });
  const launched = tasks.launch({ containerId: "c" }, "pipes", async () => ok({}));
  const output = await tasks.attach("c");
  await launched;
  const { socket } = tasks.inputOf("c");
  output.close();
  expect(socket.destroyed).toBe(false);
  killed.resolve();
  await vi.waitFor(() => expect(socket.destroyed).toBe(true));
});
