/** `rimrock run` on a `TestCluster`. Only the tasks' output is made up. */
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { afterAll, beforeEach, describe, expect, test, vi } from "vitest";
import { TASK_INFO_BYTES } from "../../../worker/protocol/limits.ts";
import { outputPath } from "../../../worker/sdk/task-io/sandbox.ts";
import { newCluster, RecordingProxy } from "../start-scheduler.ts";
import { FakeCli } from "./fake-cli.ts";

// The end of every task's id in this file.
beforeEach(() => {
  vi.spyOn(crypto, "randomUUID").mockReturnValue("5e1f0000-0000-4000-8000-000000000000");
});

interface Program {
  /** Without it, the task runs until it is killed. */
  readonly exits?: number;
  readonly stdout?: string;
  readonly stderr?: string;
}

/** `programs` is by task name. Other tasks succeed without output. */
function runOn(
  argv: readonly string[],
  programs: Record<string, Program> = {},
  cluster = newCluster(),
) {
  const { master, transport } = cluster.connection;
  const cli = new FakeCli();
  const proxy = new RecordingProxy({
    send: (request, signal) =>
      (request.url.startsWith(`${master}/agent/`) ? cli.files.transport : transport).send(
        request,
        signal,
      ),
  });
  cli.transport = proxy;
  const write = (taskId: string, stream: "stdout" | "stderr", text = ""): void => {
    const frameworkId = proxy.callsOf("ACCEPT")[0]?.framework_id?.value ?? "";
    cli.files.write(outputPath(frameworkId, taskId, stream), text);
  };
  cluster.tasks(({ id, name }) => {
    const { exits, stdout, stderr } = programs[name] ?? { exits: 0 };
    write(id, "stdout", stdout);
    write(id, "stderr", stderr);
    return exits === undefined ? { stops: "2s" } : { exits, after: "1s" };
  });
  let code: number | undefined;
  void cli.run("run", "--master", master, ...argv).then((it) => {
    code = it;
  });
  /** The command's own timers run in real time, so both kinds of time have to pass. */
  const until = async (condition: () => boolean): Promise<void> => {
    while (!condition()) await Promise.all([cluster.advance("100ms"), setTimeout(1)]);
  };
  const exitCode = () => until(() => code !== undefined).then(() => code);
  const launched = () =>
    proxy
      .callsOf("ACCEPT")
      .flatMap((call) => call.accept?.operations ?? [])
      .flatMap((operation) => operation.launch?.task_infos ?? []);
  return { cluster, cli, proxy, write, until, exitCode, launched };
}

async function running(...argv: readonly string[]) {
  const run = runOn(argv);
  await run.until(() => run.launched().length > 0);
  return run;
}

test("the task's output and exit code become the command's own, and the framework is torn down", async () => {
  const argv = ["--cpus", "0.5", "--mem", "64", "--", "sh", "-c", "exit 3"];
  const { cluster, cli, proxy, exitCode, launched } = runOn(argv, {
    sh: { exits: 3, stdout: "hi\n", stderr: "oh\n" },
  });
  expect(await exitCode()).toBe(3);
  expect(launched()).toMatchObject([
    {
      name: "sh",
      task_id: { value: "sh-5e1f00" },
      agent_id: { value: cluster.agent("a1").id },
      command: { shell: false, value: "sh", arguments: ["sh", "-c", "exit 3"] },
      resources: [
        { name: "cpus", scalar: { value: 0.5 } },
        { name: "mem", scalar: { value: 64 } },
      ],
    },
  ]);
  expect([cli.out, cli.err]).toEqual(["hi\n", "oh\n"]);
  expect(proxy.callsOf("TEARDOWN")).toHaveLength(1);
});

test("one word without -- is a line for the shell, and --env reaches the task", async () => {
  const { launched, exitCode } = await running("--env", "A=1", "--env", "B=x=y", "echo $A; exit 0");
  expect(launched()).toMatchObject([
    {
      name: "echo",
      command: {
        shell: true,
        value: "echo $A; exit 0",
        environment: {
          variables: [
            { name: "RIMROCK_RUN_ID", value: "echo-5e1f00" },
            { name: "RIMROCK_RUN_INSTANCE", value: "1" },
            { name: "A", value: "1" },
            { name: "B", value: "x=y" },
          ],
        },
      },
    },
  ]);
  expect(await exitCode()).toBe(0);
});

test("several instances prefix their lines, and the first exit code that is not 0 counts", async () => {
  const { cli, exitCode, launched } = runOn(["--instances", "3", "--name", "w", "--", "true"], {
    "w-1": { exits: 0, stdout: "a\nb" },
    "w-2": { exits: 4 },
    "w-3": { exits: 5, stdout: "three\n" },
  });
  expect(await exitCode()).toBe(4);
  expect(launched().map(({ name }) => name)).toEqual(["w-1", "w-2", "w-3"]);
  expect(cli.out.split("\n").sort()).toEqual(["", "w-1 | a", "w-1 | b", "w-3 | three"]);
});

test("--json prints one event a line, the exit code last", async () => {
  const { cli, exitCode } = runOn(["--json", "--", "true"], { true: { exits: 0, stdout: "hi\n" } });
  await exitCode();
  const events = cli.out
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  expect(events).toContainEqual({
    event: "OUTPUT",
    task: "true-5e1f00",
    stream: "stdout",
    text: "hi\n",
  });
  expect(events.filter(({ event }) => event === "STATE").map(({ state }) => state)).toEqual([
    "TASK_STARTING",
    "TASK_RUNNING",
    "TASK_FINISHED",
  ]);
  expect(events.at(-1)).toEqual({ event: "EXIT", exit_code: 0 });
});

test("offers that do not fit are declined, and after 2 s it is said why nothing runs", async () => {
  const cluster = newCluster({
    agents: { a1: { resources: "cpus:4", attributes: "rack:r1" }, a2: "cpus:4" },
  });
  const argv = ["--cpus", "8", "--agent-attribute", "rack=r1", "--", "true"];
  const { cli, proxy, until, exitCode } = runOn(argv, {}, cluster);
  await until(() => cli.err !== "");
  const refusals = proxy.callsOf("DECLINE").map(({ decline }) => decline?.filters?.refuse_seconds);
  expect(refusals.slice(0, 2).sort()).toEqual([30, 3_600]);
  expect(cli.err).toMatch(/^rimrock: the task is waiting: .*\n$/);
  expect(cli.err).toMatch(/agent a1 \(\S+\) has insufficient cpus \(needs 8, 4 available\)/);
  expect(cli.err).toMatch(/agent a2 \(\S+\) has no attribute rack/);
  cli.interrupt();
  expect(await exitCode()).toBe(130);
  expect(proxy.callsOf("TEARDOWN")).toHaveLength(1);
});

test("a pending task names its role's quota limit, which the offers do not show", async () => {
  const cluster = newCluster({ agents: { a1: "cpus:4" } });
  const quota_configs = [{ role: "team", limits: { cpus: { value: 1 } } }];
  await cluster.operator.change({ type: "UPDATE_QUOTA", update_quota: { quota_configs } });
  const argv = ["--cpus", "2", "--role", "team", "--", "true"];
  const { cli, until, exitCode } = runOn(argv, {}, cluster);
  await until(() => cli.err.includes("quota"));
  expect(cli.err).toContain("the team 'team' has a quota limit of cpus=1");
  cli.interrupt();
  expect(await exitCode()).toBe(130);
});

test("Ctrl-C kills the tasks and waits for their terminal state", async () => {
  const argv = ["--instances", "2", "--name", "w", "--", "sleep", "9"];
  const { cluster, cli, proxy, write, until, exitCode } = runOn(argv, { "w-1": {}, "w-2": {} });
  await until(() => cluster.ran().length === 2);
  cli.interrupt();
  await until(() => proxy.callsOf("KILL").length === 2);
  expect(proxy.callsOf("TEARDOWN")).toEqual([]);
  write("w-1-5e1f00", "stdout", "bye\n");
  expect(await exitCode()).toBe(130);
  expect(cli.out).toBe("w-1 | bye\n");
  expect(cluster.ran().map(({ state }) => state)).toEqual(["killed", "killed"]);
  expect(proxy.callsOf("TEARDOWN")).toHaveLength(1);
});

test("a master that is lost in the middle is reported once, and the run goes on", async () => {
  const { cluster, cli, proxy, until, exitCode } = runOn(["--", "true"], {
    true: { stdout: "hi\n" },
  });
  await until(() => cli.out !== "");
  cluster.lose("SUBSCRIBE");
  cluster.master.restart();
  await until(() => proxy.callsOf("RECONCILE").length > 0);
  expect(proxy.callsOf("SUBSCRIBE")[1]?.framework_id).toEqual(
    proxy.callsOf("ACCEPT")[0]?.framework_id,
  );
  cluster.task("true").exit(0);
  expect(await exitCode()).toBe(0);
  expect(cli.out).toBe("hi\n");
  expect(cli.err.match(/lost the connection to the master/g)).toHaveLength(1);
  expect(cli.err).toContain(`reconnected to ${cluster.connection.master}`);
});

test("two runs of one command have different ids, and the same name", async () => {
  const first = await running("--", "true");
  vi.spyOn(crypto, "randomUUID").mockRestore();
  const second = await running("--", "true");
  const tasks = [first, second].flatMap(({ launched }) => launched());
  expect(tasks.map(({ name }) => name)).toEqual(["true", "true"]);
  expect(new Set(tasks.map(({ task_id }) => task_id.value)).size).toBe(2);
  for (const { exitCode } of [first, second]) expect(await exitCode()).toBe(0);
});

describe("what a task brings along", () => {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-run-"));
  const path = (name: string): string => join(folder, name);
  writeFileSync(path("worker"), "#!/bin/sh\n", { mode: 0o755 });
  writeFileSync(path("a:b"), "ab");
  writeFileSync(path("large"), randomBytes(1024 ** 2));
  writeFileSync(path("larger"), randomBytes(3 * 1024 ** 2));
  afterAll(() => rmSync(folder, { recursive: true }));

  test("files travel as data, with their executable bit and the name that they are given", async () => {
    const files = [path("worker"), `${path("worker")}:bin/`, path("a:b"), `${path("a:b")}:c`];
    const { launched, exitCode } = await running(
      ...files.flatMap((file) => ["--file", file]),
      "--",
      "x",
    );
    const worker = `data:;base64,${btoa("#!/bin/sh\n")}`;
    const [ab, extract] = [`data:;base64,${btoa("ab")}`, false];
    expect(launched()[0]?.command?.uris).toEqual([
      { value: "data:,", output_file: "worker", extract },
      { value: worker, output_file: "worker", extract, executable: true },
      { value: worker, output_file: "bin/worker", extract, executable: true },
      { value: ab, output_file: "a:b", extract, executable: false },
      { value: ab, output_file: "c", extract, executable: false },
    ]);
    expect(await exitCode()).toBe(0);
  });

  test("a master accepts a task with the largest files allowed", async () => {
    const { proxy, exitCode } = await running(
      "--instances",
      "3",
      "--file",
      path("large"),
      "--",
      "x",
    );
    const tasks = proxy.callsOf("ACCEPT")[0]?.accept?.operations?.[0]?.launch?.task_infos ?? [];
    expect(JSON.stringify(tasks[0]).length).toBeLessThan(TASK_INFO_BYTES - 50_000);
    // One call takes no more of them; the others wait for the next offer.
    expect(tasks.map(({ name }) => name)).toEqual(["x-1", "x-2"]);
    expect(proxy.callsOf("ACCEPT")[0]?.accept?.filters).toEqual({ refuse_seconds: 0 });
    expect(await exitCode()).toBe(0);
  });

  test("image, volumes, user and folder", async () => {
    const { launched, exitCode } = await running(
      ...["--image", "alpine:3", "--volume", "/srv/a:/a:ro", "--volume", "/b:/b"],
      ...["--user", "web", "--workdir", "/a b", "pwd; id"],
    );
    expect(launched()[0]).toMatchObject({
      name: "pwd",
      command: {
        user: "web",
        shell: false,
        value: "sh",
        arguments: ["sh", "-c", 'cd -- "$0" && exec "$@"', "/a b", "sh", "-c", "pwd; id"],
      },
      container: {
        type: "MESOS",
        mesos: { image: { type: "DOCKER", docker: { name: "alpine:3" } } },
        volumes: [
          { host_path: "/srv/a", container_path: "/a", mode: "RO" },
          { host_path: "/b", container_path: "/b", mode: "RW" },
        ],
      },
    });
    expect(await exitCode()).toBe(0);
  });

  test.each([
    [["--file", path("larger")], "total 3 MB (3 MB compressed), but the limit for a run is 1 MB"],
    [["--file", path("large"), "--file", path("worker")], "the limit for a run is 1 MB"],
    [["--file", path("none")], "none does not exist"],
    [["--file", `${folder}:.`], "Largest: larger (3 MB), large (1 MB), worker (10 B), a:b (2 B)."],
    [
      ["--file", `${path("worker")}:/etc/x`],
      'mount it in a definition file: volumes: ["./worker:/etc/x:ro"]',
    ],
    [["--file", `${path("worker")}:../x`], "is not a relative path inside the sandbox"],
    [["--file", `${path("worker")}:stdout`], "is reserved for the logs"],
    [["--file", path("worker"), "--file", path("worker")], "two are named 'worker'"],
    [["--volume", "data:/data"], "must be an absolute path"],
    [["--volume", "/data"], "use HOST:CONTAINER or HOST:CONTAINER:ro"],
    [["--volume", "/a:/b:rx"], "use HOST:CONTAINER or HOST:CONTAINER:ro"],
    [["--image", ""], "--image must not be empty"],
  ])("%j is refused before anything starts", async (flags, message) => {
    const cli = new FakeCli();
    // This cluster has no image store for large files.
    cli.master.other = () => new Response("", { status: 404 });
    expect(await cli.run("run", ...flags, "--", "x")).toBe(2);
    expect(cli.err).toContain(message);
    expect(cli.master.calls).toEqual([]);
  });
});

test("without a master it ends at once with what to do", async () => {
  const cli = new FakeCli();
  cli.master.away = true;
  expect(await cli.run("run", "--", "true")).toBe(1);
  expect(cli.err).toBe(
    "rimrock: no response from http://master.test:5050/api/v1/scheduler: ECONNREFUSED: " +
      "check that the cluster is running, or start a local one with: rimrock start\n",
  );
});

test.each([
  [["--env", "A", "--", "x"], '--env "A" is invalid: use --env NAME=VALUE'],
  [["--env", "=1", "--", "x"], '--env "=1" is invalid: use --env NAME=VALUE'],
  [["--agent-attribute", "rack", "--", "x"], '--agent-attribute "rack" is invalid'],
  [["--name", "a/b", "--", "x"], `--name "a/b" is not a valid task name`],
  [["--name", "..", "--", "x"], `--name ".." is not a valid task name`],
])("run %o is wrong usage", async (argv, message) => {
  const cli = new FakeCli();
  expect(await cli.run("run", ...argv)).toBe(2);
  expect(cli.err).toContain(message);
  expect(cli.master.calls).toEqual([]);
});
