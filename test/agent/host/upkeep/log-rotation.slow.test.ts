import { execFileSync, spawnSync } from "node:child_process";
import {
  appendFileSync,
  closeSync,
  existsSync,
  linkSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, describe, expect, test, vi } from "vitest";
import { cutEndedLogs, rotateLogs } from "../../../../agent/host/upkeep/log-rotation.ts";
import { requirement } from "../../../support/require.ts";
import { fill, smallDisk, unmountSmallDisks } from "../../../support/small-disk.ts";
import { inLab, start, until } from "../../containerizer/harness.ts";

const folders: string[] = [];
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

function sandbox(): string {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-rotation-"));
  folders.push(folder);
  return folder;
}

const said: string[] = [];
const options = { bytesMax: 100, filesMax: 2, log: (line: string) => void said.push(line) };
const read = (folder: string, name: string): string => readFileSync(join(folder, name), "utf8");

test("a log over its limit becomes .1, .1 becomes .2, and .2 is dropped", async () => {
  const folder = sandbox();
  const path = join(folder, "stdout");
  for (const letter of ["a", "b", "c"]) {
    appendFileSync(path, letter.repeat(101));
    await rotateLogs(folder, { ...options, bytesMax: 100 });
  }
  expect(statSync(path).size).toBe(0);
  expect(read(folder, "stdout.1")).toBe("c".repeat(101));
  expect(read(folder, "stdout.2")).toBe("b".repeat(101));
  expect(existsSync(join(folder, "stdout.3"))).toBe(false);
});

test("a log that grew far between checks keeps as much as all its files may", async () => {
  const folder = sandbox();
  writeFileSync(join(folder, "stdout"), `${"a".repeat(101)}${"b".repeat(200)}`);
  writeFileSync(join(folder, "stderr"), "c".repeat(300));
  for (const name of ["stdout.1", "stderr.1"]) writeFileSync(join(folder, name), "older");
  await rotateLogs(folder, options);
  expect(read(folder, "stdout.1")).toBe("b".repeat(200));
  expect(read(folder, "stderr.1")).toBe("c".repeat(300));
  expect(readdirSync(folder).sort()).toEqual(["stderr", "stderr.1", "stdout", "stdout.1"]);
});

test("a task that writes as fast as it can loses nothing in a rotation", () =>
  inLab("process", async (lab) => {
    const { sandboxDirectory: folder, containerId } = await start(
      lab,
      "while echo $((i += 1)); do :; done",
    );
    const path = join(folder, "stdout");
    // The 50 MB that are kept must exceed what the task writes while slow rotations last.
    for (let round = 0; round < 20; round++) {
      await until("it writes", () => statSync(path).size > 200_000);
      await rotateLogs(folder, { ...options, bytesMax: 200_000, filesMax: 250 });
    }
    await lab.containerizer.destroy(containerId);
    const files = Array.from({ length: 20 }, (_, at) => `${path}.${20 - at}`).concat(path);
    const compared = spawnSync(
      "sh",
      ["-c", 'cat "$@" >all; seq 999999999 | cmp - all', "sh", ...files],
      { cwd: folder, env: { ...process.env, LC_ALL: "C" } },
    );
    expect(String(compared.stdout + compared.stderr)).toMatch(/EOF on .?all/);
  }));

test("a log at its limit is unchanged; stderr is checked too", async () => {
  const folder = sandbox();
  writeFileSync(join(folder, "stdout"), "x".repeat(100));
  writeFileSync(join(folder, "stderr"), "x".repeat(101));
  await rotateLogs(folder, options);
  expect(existsSync(join(folder, "stdout.1"))).toBe(false);
  expect(statSync(join(folder, "stderr")).size).toBe(0);
});

test("a rotation warns if the logger does not pause in time", () =>
  inLab("process", async (lab) => {
    const { sandboxDirectory: folder } = await start(lab, "seq 100; sleep 600");
    await until("it writes", () => read(folder, "stdout").endsWith("100\n"));
    const log = vi.fn();
    let nowMs = performance.now();
    const clock = vi.spyOn(performance, "now").mockImplementation(() => (nowMs += 60_000));
    await rotateLogs(folder, { ...options, log }).finally(() => clock.mockRestore());
    expect(read(folder, "stdout")).toBe("");
    expect(log.mock.calls).toEqual([[expect.stringContaining("some output may be lost")]]);
  }));

test.each([
  ["stdout", "exec >>stdout", 1],
  ["stderr", "exec 2>>stderr", 1],
  ["stdout", "true", 0],
  ["stderr", "true", 0],
])(
  "a task goes on writing to %s after '%s' and a rotation with %i warnings",
  (name, redirect, warnings) =>
    inLab("process", async (lab) => {
      const to = name === "stderr" ? ">&2" : "";
      const script = `${redirect}; seq 100 ${to}; until [ -e go ]; do sleep 0.1; done; echo later ${to}`;
      const { sandboxDirectory: folder } = await start(lab, script);
      await until("it writes", () => read(folder, name).endsWith("100\n"));
      const log = vi.fn();
      await rotateLogs(folder, { ...options, log });
      writeFileSync(join(folder, "go"), "");
      await until("it writes again", () => read(folder, name) === "later\n");
      expect(log.mock.calls).toEqual(
        Array(warnings).fill([expect.stringContaining("may be lost")]),
      );
    }),
);

// The agent writes a Docker task's log in this way: synchronously, and without a logger.
test("a log that the agent appends to at every step of a rotation loses nothing", async () => {
  const folder = sandbox();
  const file = openSync(join(folder, "stdout"), "a");
  let written = "x".repeat(1_000_001);
  appendFileSync(file, written);
  let isRotated = false;
  void rotateLogs(folder, { ...options, bytesMax: 1_000_000, filesMax: 100 }).then(() => {
    isRotated = true;
  });
  for (let line = 0; !isRotated; line++) {
    await new Promise((resolve) => setImmediate(resolve));
    appendFileSync(file, `${line}\n`);
    written += `${line}\n`;
  }
  closeSync(file);
  expect(read(folder, "stdout")).not.toBe("");
  expect(read(folder, "stdout.1") + read(folder, "stdout") === written).toBe(true);
});

describe("the log of a task that has ended", () => {
  test("keeps its end as stdout, and what was before as stdout.1", async () => {
    const folder = sandbox();
    writeFileSync(join(folder, "stdout"), `${"a".repeat(100)}${"b".repeat(1)}`);
    writeFileSync(join(folder, "stderr"), `${"a".repeat(100)}${"b".repeat(100)}`);
    writeFileSync(join(folder, "stderr.1"), "older");
    await cutEndedLogs(folder, options);
    expect([read(folder, "stdout.1"), read(folder, "stdout")]).toEqual(["a".repeat(100), "b"]);
    expect(read(folder, "stderr")).toBe("b".repeat(100));
    expect(read(folder, "stderr.1")).toBe("a".repeat(100));
    expect(read(folder, "stderr.2")).toBe("older");
  });

  test("keeps what all its files may if it is larger, and everything if at the limit", async () => {
    const folder = sandbox();
    writeFileSync(join(folder, "stdout"), `${"a".repeat(101)}${"b".repeat(100)}${"c".repeat(100)}`);
    writeFileSync(join(folder, "stderr"), "x".repeat(100));
    await cutEndedLogs(folder, options);
    expect(read(folder, "stdout.1")).toBe("b".repeat(100));
    expect(read(folder, "stdout")).toBe("c".repeat(100));
    expect(read(folder, "stderr")).toBe("x".repeat(100));
    expect(readdirSync(folder).sort()).toEqual(["stderr", "stdout", "stdout.1"]);
  });
});

const root = requirement("root");
test.skipIf(root.missing)(
  root.title("a log that has filled its disk makes room for its own rotation"),
  async () => {
    for (const work of [rotateLogs, cutEndedLogs]) {
      const folder = smallDisk(sandbox(), { megabytes: 8 });
      writeFileSync(join(folder, "stderr"), "");
      fill(folder);
      renameSync(join(folder, "filler"), join(folder, "stdout"));
      await work(folder, { ...options, bytesMax: 1_000_000, filesMax: 1 });
      const left = ["stdout", "stdout.1"].filter((name) => existsSync(join(folder, name)));
      const sizes = left.map((name) => statSync(join(folder, name)).size);
      expect(Math.max(...sizes)).toBe(1_000_000);
    }
    unmountSmallDisks();
  },
);

test("links, pipes and files with a second name are left alone", async () => {
  const folder = sandbox();
  const outside = join(sandbox(), "precious");
  writeFileSync(outside, "x".repeat(1_000));
  symlinkSync(outside, join(folder, "stdout"));
  linkSync(outside, join(folder, "stderr"));
  await rotateLogs(folder, options);
  expect(statSync(outside).size).toBe(1_000);
  rmSync(join(folder, "stdout"));
  execFileSync("mkfifo", [join(folder, "stdout")]);
  await rotateLogs(folder, options);
  expect(existsSync(join(folder, "stdout.1"))).toBe(false);
});

test("a link in place of an older file is replaced, not followed", async () => {
  const folder = sandbox();
  const outside = join(sandbox(), "precious");
  writeFileSync(outside, "precious");
  symlinkSync(outside, join(folder, "stdout.1"));
  writeFileSync(join(folder, "stdout"), "x".repeat(101));
  await rotateLogs(folder, { ...options, filesMax: 1 });
  expect(readFileSync(outside, "utf8")).toBe("precious");
  expect(read(folder, "stdout.1")).toBe("x".repeat(101));
});

test("a missing sandbox is ignored", async () => {
  said.length = 0;
  await rotateLogs("/nowhere/at/all", options);
  expect(said).toEqual([]);
});
