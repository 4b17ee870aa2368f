/** A fleet's commands as real processes. */
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { type ShellCommand, shellIn } from "../../agent/fleet/shell.ts";
import { err, ok } from "../../worker/std/result.ts";

const folder = realpathSync(mkdtempSync(join(tmpdir(), "rimrock-test-")));
afterAll(() => rmSync(folder, { recursive: true }));

const environment = {
  PATH: process.env.PATH,
  AWS_PROFILE: "ours",
  RIMROCK_TOKEN: "secret",
  RIMROCK_TOKEN_FILE: "secret",
  RIMROCK_PASSWORD: "secret",
  RIMROCK_HEADERS: "X: secret",
  RIMROCK_SECRET: "secret",
};

function run(script: string, more: Partial<ShellCommand> = {}, cwd = folder) {
  const { signal } = new AbortController();
  return shellIn(cwd, environment)({ script, variables: {}, isQuery: true, signal, ...more });
}

function pidIn(name: string): number {
  const path = join(folder, name);
  return existsSync(path) ? Number(readFileSync(path, "utf8")) : 0;
}

function isAlive(pid: number): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

test("a command runs in the file's folder, with names as data and without credentials", async () => {
  const variables = { RIMROCK_MACHINE: "a $(echo b)" };
  const script = 'pwd; echo "$RIMROCK_MACHINE" $AWS_PROFILE; env | grep secret; echo note >&2';
  expect(await run(script, { variables })).toEqual(ok(`${folder}\na $(echo b) ours\n`));
});

test("user data is private, and is deleted also after a failure", async () => {
  const script = "f=$RIMROCK_USER_DATA; echo $f $(stat -c %a $f) $(cat $f) >&2; exit 3";
  const result = await run(script, { userData: "text", isQuery: false });
  const output = expect.stringMatching(/ 600 text\n$/);
  expect(result).toEqual(err({ reason: "exited with 3", output }));
  expect(result.ok || existsSync(dirname(result.error.output.split(" ")[0]))).toBe(false);
});

test("a time limit kills the whole process group", async () => {
  const limit = new AbortController();
  const result = run("sleep 60 & echo $! >child; wait", { signal: limit.signal });
  await expect.poll(() => pidIn("child")).toBeGreaterThan(1);
  limit.abort("was killed");
  expect(await result).toEqual(err({ reason: "was killed", output: "" }));
  await expect.poll(() => isAlive(pidIn("child")), { timeout: 5_000 }).toBe(false);
});

test("a start may leave a process behind, but a list ends only with its output", async () => {
  expect(await run("sleep 100 & echo $! >daemon", { isQuery: false })).toEqual(ok(""));
  onTestFinished(() => void process.kill(pidIn("daemon")));
  expect(isAlive(pidIn("daemon"))).toBe(true);
  expect(await run("echo a; (sleep 0.5; echo b) &")).toEqual(ok("a\nb\n"));
});

test("endless output and a missing folder are failures", async () => {
  expect(await run("yes")).toMatchObject(err({ reason: "printed more than 4 MB" }));
  const reason = expect.stringContaining("could not run");
  expect(await run("true", {}, join(folder, "gone"))).toMatchObject(err({ reason }));
});
