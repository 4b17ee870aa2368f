/** Loggers serve one container after another. */

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { findHostTools } from "../../../agent/containerizer/supervisor/host-tools.ts";
import { instructions } from "../../../agent/containerizer/supervisor/instructions.ts";
import { Loggers } from "../../../agent/containerizer/supervisor/logger.ts";
import { withLoggerPaused } from "../../../agent/containerizer/supervisor/logger-pause.ts";
import { openOutput } from "../../../agent/containerizer/supervisor/output.ts";
import { isAlive } from "../host/agent-lab.ts";
import { cleanUp, temporaryDirectory } from "../host/agent-process.ts";
import { until } from "./harness.ts";

afterAll(() => cleanUp());

const kind = { enter: [], hasInit: false, seesMachine: false };
const OLD_BASH = "bash before 5.1, whose here-documents are files";

async function setUp(program = "/bin/sh") {
  const shell = join(temporaryDirectory(), "sh");
  if (program !== OLD_BASH) symlinkSync(program, shell);
  else writeFileSync(shell, '#!/bin/sh\nBASH_COMPAT=50 exec bash --posix "$@"', { mode: 0o755 });
  const { value: tools } = await findHostTools(shell);
  const loggers = new Loggers(2, temporaryDirectory());
  onTestFinished(() => loggers.close());
  const start = async (script, joinFiles = []) => {
    const folder = temporaryDirectory();
    const record = join(folder, "record");
    const { value } = await loggers.start({ kind, tools, record }, openOutput(folder).value);
    const command = { exported: [], argv: ["/bin/sh", "-c", script] };
    value.supervisor.run(instructions({ entry: { joinFiles }, sandboxDirectory: folder, command }));
    const read = (name) => readFileSync(join(folder, name), "utf8");
    return { ...value, folder, read, pid: Number(value.logger.split(" ")[1]) };
  };
  const run = async (...given) => {
    const started = await start(...given);
    await started.drained;
    return started;
  };
  return { loggers, start, run };
}

const shells = ["/bin/dash", "/bin/bash", "/bin/busybox"].filter((path) => existsSync(path));

describe.each([...shells, ...(shells.includes("/bin/bash") ? [OLD_BASH] : [])])(
  "in %s",
  (shell) => {
    test("each container gets new pipes, its own files and no other descriptor", async () => {
      const { loggers, run } = await setUp(shell);
      const script = "readlink /proc/$$/fd/1 >/dev/stdout; ls /proc/self/fd >/dev/stderr";
      const runs = [await run(script), await run(script), await run(script)];
      expect(new Set(runs.map(({ pid }) => pid)).size).toBe(1);
      expect(new Set(runs.map(({ read }) => read("stdout"))).size).toBe(3);
      for (const { read } of runs) {
        expect(read("stdout")).toMatch(/^pipe:\[\d+\]\n$/);
        // The test itself may have inherited some.
        expect(read("stderr")).toBe(String(execFileSync("ls", ["/proc/self/fd"])));
      }
      loggers.close();
      await until("the logger exits", () => !isAlive(runs[0].pid));
    });
  },
);

test("a logger is not used again while a process holds its pipe", async () => {
  const { start, run } = await setUp();
  const first = await start(
    "(until [ -e go ] || [ ! -e stdout ]; do sleep 0.02; done; echo late) &",
  );
  await first.supervisor.ended;
  const second = await run("echo own");
  writeFileSync(join(first.folder, "go"), "");
  await first.drained;
  expect([first.read("stdout"), second.read("stdout")]).toEqual(["late\n", "own\n"]);
});

test("a rotation pauses the output, but not the supervisor", async () => {
  const { start } = await setUp();
  const task = await start("until [ -e go ] || [ ! -e stdout ]; do sleep 0.02; done; echo late");
  await withLoggerPaused(statSync(join(task.folder, "stdout")), async () => {
    writeFileSync(join(task.folder, "go"), "");
    await task.supervisor.ended;
    expect(task.read("stdout")).toBe("");
  });
  await task.drained;
  expect(task.read("stdout")).toBe("late\n");
});

test("a logger exits after a launch that did not reach its command", async () => {
  const { run } = await setUp();
  const { pid, read } = await run("true", ["/nonexistent/tasks"]);
  expect(read("record.ended")).toContain("refused");
  expect(isAlive(pid)).toBe(false);
});

test.each([1, -1])("a launch replaces an idle logger that was killed (sign %i)", async (sign) => {
  const { run } = await setUp();
  process.kill(sign * (await run("true")).pid, "SIGKILL");
  expect((await run("echo next")).read("stdout")).toBe("next\n");
});

test("a container outlives its logger, with its output and exit status", async () => {
  const { start } = await setUp();
  const task = await start(
    "until [ -e go ] || [ ! -e stdout ]; do sleep 0.02; done; echo on; exit 7",
  );
  await task.supervisor.taken;
  process.kill(task.pid, "SIGKILL");
  await until("the logger is gone", () => !isAlive(task.pid));
  expect(task.supervisor.isGone).toBe(false);
  writeFileSync(join(task.folder, "go"), "");
  await task.drained;
  expect(task.read("stdout")).toBe("on\n");
  expect(task.read("record.ended")).toMatch(/^7 end$/m);
});
