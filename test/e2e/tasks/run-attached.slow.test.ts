/** `rimrock run` with input, a terminal, forwarded ports and large files, and `runs get`. */
import { createHash, randomBytes } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/operator.ts";
import {
  endEverything,
  freePort,
  newFolder,
  ROOT,
  rimrock,
  says,
  startProcess,
  textOf,
  until,
} from "../harness.ts";
import { createClusterWithAgent } from "../shared-cluster.ts";

const CLI = join(ROOT, "agent/bin/rimrock.mjs");
let env: Record<string, string>;
let runs: Operator["runs"];

beforeAll(async () => {
  const { url } = await createClusterWithAgent();
  env = { RIMROCK_MASTER: url };
  runs = new Operator({ master: url }).runs;
});
afterAll(endEverything);

const start = (args: readonly string[], cwd?: string) => rimrock(args, { env, cwd });
const withInput = (command: string, args: readonly string[]) =>
  startProcess(command, args, { env: { ...env, PS1: "" }, stdio: "pipe" });
const named = async (name: string) => (await runs.list({ run: name })).runs[0];
const sha1 = (bytes: Buffer) => createHash("sha1").update(bytes).digest("hex");

function isAlive(pid: number): boolean {
  try {
    return !/^\d+ \(.*\) Z/.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

test("-i passes all input, keeps the streams apart, and gives the run the exit code", async () => {
  const input = randomBytes(3 * 1024 ** 2);
  const flags = ["-i", "--name", "piped", "-e", "A=b", "-w", "/usr"];
  const run = withInput("node", [CLI, "run", ...flags, "sha1sum; echo $A $(pwd) >&2; exit 4"]);
  run.child.stdin.end(input);
  expect([await run.ended, run.out, run.err]).toEqual([4, [`${sha1(input)}  -`], ["b /usr"]]);
  expect((await runs.get((await named("piped")).id)).tasks[0].exitCode).toBe(4);
});

test("without -i, piped input is reported", async () => {
  const run = startProcess("sh", ["-c", `echo a | node ${CLI} run cat`], { env });
  expect([await run.ended, run.out]).toEqual([0, []]);
  expect(textOf(run)).toContain("add -i to pass it");
});

test("-it gives a shell, whose exit ends the run", async () => {
  const line = `stty rows 33 cols 77; node ${CLI} run -it --name shell -- sh`;
  const run = withInput("script", ["-qefc", line, "/dev/null"]);
  run.child.stdin.write("stty size\n");
  await says(run, /33 77/);
  run.child.stdin.write("sleep 1000 &\nexit 0\n");
  expect([await run.ended, (await named("shell")).state]).toEqual([0, "FINISHED"]);
});

test.each(["SIGKILL", "SIGTERM", "SIGHUP"])("%s to the CLI ends its -i run", async (signal) => {
  const run = withInput("node", [CLI, "run", "-i", "--name", signal, "echo $$; exec sleep 1000"]);
  const [pid] = await says(run, /^\d+$/m);
  process.kill(run.pid, signal);
  await run.ended;
  await until(async () => (await named(signal)).ended && !isAlive(Number(pid)), {
    what: () => `the run and its command have ended: ${textOf(run)}`,
  });
});

test.each([
  ["nohup", "FINISHED"],
  ["env", "KILLED"],
])("after its terminal closes, a run under %s is %s", async (name, state) => {
  const [gate, log] = ["gate", "log"].map((file) => join(newFolder(), file));
  const task = `echo up; until [ -e ${gate} ]; do sleep 0.1; done`;
  // The shell leads the session, so the kernel hangs up its foreground job when it dies.
  const line = `${name} node ${CLI} run --name ${name} '${task}' >${log} 2>&1; true`;
  const terminal = withInput("script", ["-qefc", line, "/dev/null"]);
  const what = () => `the run has started or ended: ${existsSync(log) && readFileSync(log)}`;
  await until(() => existsSync(log) && /^up$/m.test(readFileSync(log, "utf8")), { what });
  process.kill(terminal.pid, "SIGKILL");
  await terminal.ended;
  if (name === "nohup") {
    await new Promise((resolve) => setTimeout(resolve, 3_000));
    writeFileSync(gate, "");
  }
  const { records } = new Operator({ master: env.RIMROCK_MASTER });
  const ended = async () => (await records.search("tasks", { name, state: ["ended"] })).tasks[0];
  await until(ended, { what });
  expect((await ended()).state).toBe(`TASK_${state}`);
});

test("an -i run ends when it is killed, and at its time limit", async () => {
  const killed = withInput("node", [CLI, "run", "-i", "--name", "killed", "echo up; cat"]);
  const limited = withInput("node", [CLI, "run", "-i", "--limit", "1s", "cat"]);
  await says(killed, /up/);
  await runs.kill((await named("killed")).id);
  expect([await killed.ended, await limited.ended], textOf(killed) + textOf(limited)).toEqual([
    143, 124,
  ]);
});

test("--forward leads to the task, and a busy local port ends the second run", async () => {
  const port = await freePort();
  const server = `require("http").createServer((_, r) => r.end("hi")).listen(process.env.PORT, () => console.log("up"))`;
  const flags = ["--forward", `${port}`, "--mem", "128"];
  const run = start(["run", ...flags, "--name", "served", "--", process.execPath, "-e", server]);
  await Promise.all([says(run, /forwarding from/), says(run, /^up$/m)]);
  expect(await (await fetch(`http://127.0.0.1:${port}`)).text()).toBe("hi");

  const second = start(["run", ...flags, "--name", "second", "sleep 1000"]);
  expect([await second.ended, (await named("second")).state]).toEqual([1, "KILLED"]);
  expect(textOf(second)).toContain("it is in use");

  process.kill(run.pid, "SIGINT");
  expect([await run.ended, (await named("served")).state]).toEqual([130, "KILLED"]);
});

test("a large file goes in, and --output comes back even after a failure", async () => {
  const [cwd, data] = [newFolder(), randomBytes(3 * 1024 ** 2)];
  writeFileSync(join(cwd, "data"), data);
  const command = "mkdir -p a/b; sha1sum <data >a/b/sum; exit 3";
  const run = start(["run", "--file", "data", "--output", "a/b", command], cwd);
  expect(await run.ended, textOf(run)).toBe(3);
  expect(readFileSync(join(cwd, "a/b/sum"), "utf8")).toBe(`${sha1(data)}  -\n`);
});

test("a missing --output fails a run that has succeeded", async () => {
  const run = start(["run", "--output", "nothing", "true"], newFolder());
  expect(await run.ended).toBe(1);
  expect(textOf(run)).toContain('"nothing" was not found');
});

test("runs get takes each instance's last attempt, and overwrites only with --force", async () => {
  const cwd = newFolder();
  // Instance 2 succeeds at its second attempt, and instance 3 writes nothing.
  const command = `n=$RIMROCK_RUN_INSTANCE-$RIMROCK_RUN_ATTEMPT; [ $n = 3-1 ] || echo $n >out; [ $n != 2-1 ]`;
  const { id } = await runs.create({ command, instances: 3, retries: 1, backoff: { seconds: 0 } });
  await until(async () => (await runs.get(id)).ended, { what: () => "the run has ended" });
  const get = (...flags: string[]) => start(["runs", "get", id, "out", ...flags], cwd);
  const read = (number: number) => readFileSync(join(cwd, id, `${number}/out`), "utf8");

  const first = get();
  expect([await first.ended, read(1), read(2)]).toEqual([1, "1-1\n", "2-2\n"]);
  expect(textOf(first)).toContain(`task ${id}.3: "out" was not found`);
  expect(existsSync(join(cwd, id, "3/out"))).toBe(false);

  writeFileSync(join(cwd, id, "1/out"), "mine");
  await get().ended;
  expect(read(1)).toBe("mine");
  await get("--force").ended;
  expect(read(1)).toBe("1-1\n");
});

test("runs get reports a run that has not started", async () => {
  const { id } = await runs.create({ command: "true", cpus: 10_000 });
  const get = start(["runs", "get", id, "out"], newFolder());
  expect(await get.ended).toBe(1);
  expect(textOf(get)).toContain("has not started 1 instance");
});

test("--signal warns before the limit, and --requeue-exit-code starts the next attempt", async () => {
  const command = `trap 'exit 75' USR1; echo $RIMROCK_RUN_ATTEMPT
    while [ $RIMROCK_RUN_ATTEMPT = 1 ]; do sleep 0.1; done`;
  const flags = ["--limit", "600s", "--signal", "USR1@597", "--requeue-exit-code", "75"];
  const run = start(["run", ...flags, command]);
  expect([await run.ended, run.out], textOf(run)).toEqual([0, ["1", "2"]]);
});
