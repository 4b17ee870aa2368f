/** What a lab leaves behind slows down every later test that scans the process table. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readProcess } from "../../../agent/containerizer/supervisor/process-table.ts";
import { inLab, start } from "./harness.ts";

test("the idle loggers of all of a lab's containerizers exit with the lab", async () => {
  const loggers = [];
  await inLab("process", async (lab) => {
    for (const containerizer of [lab.containerizer, lab.create(lab.options)]) {
      const { containerId } = await start({ ...lab, containerizer }, "true");
      const record = join(lab.options.runtimeDirectory, `${containerId}.logger`);
      loggers.push(Number(readFileSync(record, "utf8").split(" ")[1]));
      await containerizer.wait(containerId);
    }
    expect(loggers.filter((pid) => readProcess(pid))).toHaveLength(2);
  });
  await expect.poll(() => loggers.filter((pid) => readProcess(pid))).toEqual([]);
});
