/** The work directory lock, and other processes that may hold its name. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import {
  describeWorkDirectoryError,
  takeWorkDirectory,
} from "../../../agent/host/stored/work-directory.ts";
import { requirement } from "../../support/require.ts";

const perl = requirement("perl");

function folder(): string {
  const path = mkdtempSync(join(tmpdir(), "rimrock-work-"));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

test("a folder belongs to one agent until that agent releases it", async () => {
  const path = folder();
  const first = await takeWorkDirectory(path);
  if (!first.ok) expect.fail(describeWorkDirectoryError(first.error));
  const second = await takeWorkDirectory(path);
  expect(second).toMatchObject({ error: { code: "IN_USE", pid: String(process.pid) } });
  first.value.release();
  const third = await takeWorkDirectory(path);
  expect(third.ok).toBe(true);
  if (third.ok) third.value.release();
});

test("a task that holds the name of the lock is named as such", async () => {
  const path = folder();
  mkdirSync(join(path, "meta"), { mode: 0o700 });
  const listen = `require("net").createServer().listen("\\0${lockName(path)}", () => console.log("up"))`;
  const task = spawn(process.execPath, ["-e", listen], {
    stdio: ["ignore", "pipe", "inherit"],
    env: { RIMROCK_CONTAINER_ID: "c1" },
  });
  const ended = new Promise((resolve) => task.once("close", resolve));
  onTestFinished(async () => {
    task.kill("SIGKILL");
    await ended;
  });
  await new Promise((resolve) => task.stdout.once("data", resolve));
  const taken = await takeWorkDirectory(path);
  if (taken.ok) expect.fail("the name is taken");
  expect(taken.error).toEqual({ code: "NAME_TAKEN", path, holder: String(task.pid) });
  expect(describeWorkDirectoryError(taken.error)).toContain(
    `process ${task.pid}, which is not an agent`,
  );
});

describe("the lock's name, which some versions of Node fill up with NULs and others do not", () => {
  /** Not held through Node, whose version would decide the form. */
  async function hold(path: string, form: "BARE" | "FILLED"): Promise<ChildProcess> {
    mkdirSync(join(path, "meta"), { mode: 0o700 });
    const address = `pack("S a${form === "BARE" ? "*" : 108}", 1, "\\0${lockName(path)}")`;
    const listen = `socket(S, 1, 1, 0); bind(S, ${address}) or die $!; listen(S, 1); print "up\n"; sleep`;
    const holder = spawn("perl", ["-e", `$| = 1; ${listen}`], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const ended = new Promise((resolve) => holder.once("close", resolve));
    onTestFinished(async () => {
      holder.kill("SIGKILL");
      await ended;
    });
    await new Promise((resolve) => holder.stdout.once("data", resolve));
    return holder;
  }

  test.skipIf(perl.missing)(perl.title("keeps an agent out in either form"), async () => {
    for (const form of ["BARE", "FILLED"] as const) {
      const path = folder();
      const holder = await hold(path, form);
      const taken = await takeWorkDirectory(path);
      expect(taken, form).toMatchObject({ error: { holder: String(holder.pid) } });
    }
  });

  test("is held in its full length by an agent, and given back in both forms", async () => {
    const path = folder();
    const taken = await takeWorkDirectory(path);
    if (!taken.ok) expect.fail(describeWorkDirectoryError(taken.error));
    const name = lockName(path);
    const names = (): readonly string[] =>
      readFileSync("/proc/net/unix", "latin1")
        .split("\n")
        .filter((line) => line.includes(` @${name}`))
        .map((line) => line.slice(line.indexOf("@") + 1));
    expect(names()).toContain(name.padEnd(107, "@"));
    taken.value.release();
    expect(names()).toEqual([]);
  });
});

function lockName(path: string): string {
  const { dev, ino } = statSync(join(path, "meta"));
  return `rimrock-agent-${dev}-${ino}`;
}
