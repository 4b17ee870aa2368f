import { afterEach, expect, test } from "vitest";
import { endEverything, newFolder, startProcess } from "../e2e/harness.ts";
import { processesUsing } from "./leftovers.ts";

afterEach(endEverything);

test.each([
  ["a variable", 'TMPDIR="$0" exec sleep 600'],
  ["its working directory", 'cd "$0" && exec env -i sleep 600'],
  ["an open file", 'exec env -i sleep 600 >"$0/log"'],
])("a leftover process is found by %s", async (_, script) => {
  const folder = newFolder();
  const { pid, child, ended } = startProcess("sh", ["-c", script, folder]);
  await expect.poll(() => processesUsing(folder)).toEqual([{ pid, command: "sleep 600" }]);
  child.kill();
  await ended;
  expect(processesUsing(folder)).toEqual([]);
});
