import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { TASK_INFO_BYTES } from "../../../worker/protocol/limits.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { outputPath } from "../../../worker/sdk/sandbox.ts";
import { anOffer } from "../fake-master.ts";
import { FakeCli } from "./fake-cli.ts";

// The end of every task's id in this file.
beforeEach(() => {
  vi.spyOn(crypto, "randomUUID").mockReturnValue("5e1f0000-0000-4000-8000-000000000000");
});

const stdout = (taskId: string) => outputPath("F1", taskId, "stdout");
const stderr = (taskId: string) => outputPath("F1", taskId, "stderr");
const exited = (code: number) => ({ message: `Command exited with status ${code}` });

const launched = (cli: FakeCli): readonly mesos.TaskInfo[] =>
  cli.master
    .callsOf("ACCEPT")
    .flatMap((call) => call.accept?.operations ?? [])
    .flatMap((operation) => operation.launch?.task_infos ?? []);

/** A task's whole life, with its output. */
function live(cli: FakeCli, taskId: string, code: number, output = ""): void {
  cli.files.write(stdout(taskId), output);
  cli.files.write(stderr(taskId), "");
  cli.master.update(taskId, "TASK_STARTING");
  cli.master.update(taskId, "TASK_RUNNING");
  cli.master.update(taskId, code === 0 ? "TASK_FINISHED" : "TASK_FAILED", exited(code));
}

/**
 * Started, and offered one big agent. `exitCode` is wrapped, or awaiting this would wait for the
 * end.
 */
async function running(...argv: readonly string[]) {
  const cli = new FakeCli();
  const done = { exitCode: cli.run("run", ...argv) };
  await cli.master.until(() => cli.master.connected);
  cli.master.offer(anOffer("O1"));
  await cli.master.until(() => cli.master.callsOf("ACCEPT").length > 0);
  return { cli, done };
}

test("the task's output and exit code become the command's own, and the framework is torn down", async () => {
  const { cli, done } = await running("--cpus", "0.5", "--mem", "64", "--", "sh", "-c", "exit 3");
  expect(launched(cli)).toMatchObject([
    {
      name: "sh",
      task_id: { value: "sh-5e1f00" },
      agent_id: { value: "A1" },
      command: { shell: false, value: "sh", arguments: ["sh", "-c", "exit 3"] },
      resources: [
        { name: "cpus", scalar: { value: 0.5 } },
        { name: "mem", scalar: { value: 64 } },
      ],
    },
  ]);
  cli.files.write(stderr("sh-5e1f00"), "oh\n");
  live(cli, "sh-5e1f00", 3, "hi\n");
  expect(await done.exitCode).toBe(3);
  expect(cli.out).toBe("hi\n");
  expect(cli.err).toBe("oh\n");
  expect(cli.master.callsOf("TEARDOWN")).toHaveLength(1);
});

test("one word without -- is a line for the shell, and --env reaches the task", async () => {
  const { cli, done } = await running("--env", "A=1", "--env", "B=x=y", "echo $A; exit 0");
  expect(launched(cli)).toMatchObject([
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
  live(cli, "echo-5e1f00", 0);
  expect(await done.exitCode).toBe(0);
});

test("several instances prefix their lines, and the first exit code that is not 0 counts", async () => {
  const { cli, done } = await running("--instances", "3", "--name", "w", "--", "true");
  expect(launched(cli).map(({ name }) => name)).toEqual(["w-1", "w-2", "w-3"]);
  live(cli, "w-3-5e1f00", 5, "three\n");
  live(cli, "w-1-5e1f00", 0, "a\nb");
  live(cli, "w-2-5e1f00", 4, "");
  expect(await done.exitCode).toBe(4);
  expect(cli.out.split("\n").sort()).toEqual(["", "w-1 | a", "w-1 | b", "w-3 | three"]);
});

test("what is written after the terminal state arrived is still shown", async () => {
  const { cli, done } = await running("--", "true");
  live(cli, "true-5e1f00", 0, "early\n");
  cli.files.write(stdout("true-5e1f00"), "late\n");
  await done.exitCode;
  expect(cli.out).toBe("early\nlate\n");
});

test("--json prints one event a line, the exit code last", async () => {
  const { cli, done } = await running("--json", "--", "true");
  live(cli, "true-5e1f00", 0, "hi\n");
  await done.exitCode;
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
  const cli = new FakeCli();
  const done = cli.run("run", "--cpus", "8", "--agent-attribute", "rack=r1", "--", "true");
  await cli.master.until(() => cli.master.connected);
  const rack = { name: "rack", type: "TEXT", text: { value: "r1" } } as const;
  cli.master.offer(
    anOffer("O1", { attributes: [rack] }),
    anOffer("O2", { agent_id: { value: "A2" } }),
  );
  await cli.master.until(() => cli.master.callsOf("DECLINE").length === 2);
  expect(cli.master.callsOf("DECLINE")).toMatchObject([
    { decline: { offer_ids: [{ value: "O1" }], filters: { refuse_seconds: 30 } } },
    { decline: { offer_ids: [{ value: "O2" }], filters: { refuse_seconds: 3_600 } } },
  ]);
  await new Promise((resolve) => setTimeout(resolve, 2_200));
  expect(cli.err).toBe(
    "rimrock: the task is pending: agent a1.test (A1) has insufficient cpus (needs 8, 4 available); agent a1.test (A2) has no attribute rack\n",
  );
  cli.interrupt();
  expect(await done).toBe(130);
  expect(cli.master.callsOf("TEARDOWN")).toHaveLength(1);
});

test("once everything is launched, offers are suppressed and what still comes is declined", async () => {
  const { cli, done } = await running("--", "true");
  await cli.master.until(() => cli.master.callsOf("SUPPRESS").length === 1);
  cli.master.offer(anOffer("O2"));
  await cli.master.until(() => cli.master.callsOf("DECLINE").length === 1);
  live(cli, "true-5e1f00", 0);
  expect(await done.exitCode).toBe(0);
  expect(cli.master.callsOf("ACCEPT")).toHaveLength(1);
});

test("a task that was dropped before it ran is launched again, but not after it ran", async () => {
  const { cli, done } = await running("--", "true");
  cli.master.update("true-5e1f00", "TASK_DROPPED", { reason: "REASON_INVALID_OFFERS" });
  await cli.master.until(() => cli.master.callsOf("REVIVE").length === 1);
  cli.master.offer(anOffer("O2"));
  await cli.master.until(() => launched(cli).length === 2);
  expect(launched(cli)[1]?.task_id.value).toBe("true-5e1f00.2");
  // The first one turns up after all: two of them must not run.
  cli.master.update("true-5e1f00", "TASK_RUNNING");
  await cli.master.until(() => cli.master.callsOf("KILL").length === 1);
  expect(cli.master.callsOf("KILL")[0]).toMatchObject({
    kill: { task_id: { value: "true-5e1f00" } },
  });
  cli.files.write(stdout("true-5e1f00.2"), "");
  cli.files.write(stderr("true-5e1f00.2"), "");
  cli.master.update("true-5e1f00.2", "TASK_RUNNING");
  cli.master.update("true-5e1f00.2", "TASK_GONE", { reason: "REASON_RECONCILIATION" });
  expect(await done.exitCode).toBe(125);
  expect(cli.err).toContain("true is TASK_GONE (REASON_RECONCILIATION)");
});

test.each(["TASK_UNKNOWN", "TASK_LOST"] as const)(
  "a task that the master reconciles as %s may have run, and is not launched again",
  async (state) => {
    const { cli, done } = await running("--", "true");
    const answer = { reason: "REASON_RECONCILIATION", source: "SOURCE_MASTER" } as const;
    cli.master.update("true-5e1f00", "TASK_UNREACHABLE", answer);
    cli.master.update("true-5e1f00", state, answer);
    await cli.master.until(() => ["REVIVE", "TEARDOWN"].some((it) => cli.master.callsOf(it)[0]));
    expect(cli.master.callsOf("REVIVE")).toEqual([]);
    expect(await done.exitCode).toBe(125);
    expect(cli.err).toContain(`true is ${state} (REASON_RECONCILIATION)`);
  },
);

test("a launch that is always refused is given up", async () => {
  const { cli, done } = await running("--", "true");
  for (let launch = 1; launch < 5; launch++) {
    cli.master.update(launched(cli).at(-1)?.task_id.value ?? "", "TASK_DROPPED");
    await cli.master.until(() => cli.master.callsOf("REVIVE").length === launch);
    cli.master.offer(anOffer(`O${launch + 1}`));
    await cli.master.until(() => launched(cli).length === launch + 1);
  }
  cli.master.update("true-5e1f00.5", "TASK_DROPPED", { message: "no room" });
  expect(await done.exitCode).toBe(125);
  expect(cli.err).toContain("true is TASK_DROPPED (no room)");
});

describe("Ctrl-C", () => {
  test("kills the tasks and waits for their terminal state", async () => {
    const { cli, done } = await running("--instances", "2", "--name", "w", "--", "sleep", "9");
    for (const id of ["w-1-5e1f00", "w-2-5e1f00"]) {
      for (const path of [stdout(id), stderr(id)]) cli.files.write(path, "");
      cli.master.update(id, "TASK_RUNNING");
    }
    cli.interrupt();
    await cli.master.until(() => cli.master.callsOf("KILL").length === 2);
    expect(cli.master.callsOf("TEARDOWN")).toEqual([]);
    cli.files.write(stdout("w-1-5e1f00"), "bye\n");
    const message = "Command terminated with signal Terminated";
    for (const id of ["w-1-5e1f00", "w-2-5e1f00"])
      cli.master.update(id, "TASK_KILLED", { message });
    expect(await done.exitCode).toBe(130);
    expect(cli.out).toBe("w-1 | bye\n");
    expect(cli.master.callsOf("TEARDOWN")).toHaveLength(1);
  });
});

test("--timeout kills what still runs and exits with 124", async () => {
  const { cli, done } = await running("--timeout", "0.1", "--", "sleep", "9");
  await cli.master.until(() => cli.master.callsOf("KILL").length === 1);
  cli.master.update("sleep-5e1f00", "TASK_KILLED", {
    message: "Command terminated with signal Terminated",
  });
  expect(await done.exitCode).toBe(124);
  expect(cli.err).toContain("timed out after 0.1 s; killing the tasks");
});

test("a master that is lost in the middle is reported once, and the run goes on", async () => {
  const { cli, done } = await running("--", "true");
  cli.master.update("true-5e1f00", "TASK_RUNNING");
  cli.master.away = true;
  cli.master.cut();
  await new Promise((resolve) => setTimeout(resolve, 700));
  cli.master.away = false;
  await cli.master.until(() => cli.master.callsOf("RECONCILE").length === 1);
  expect(cli.master.callsOf("SUBSCRIBE")[1]?.framework_id).toEqual({ value: "F1" });
  live(cli, "true-5e1f00", 0, "hi\n");
  expect(await done.exitCode).toBe(0);
  expect(cli.out).toBe("hi\n");
  expect(cli.err.match(/lost the connection to the master/g)).toHaveLength(1);
  expect(cli.err).toContain("reconnected to http://master.test:5050");
});

describe("a run ends, whatever the cluster does:", () => {
  // It waits up to 25 s for a master that is away: here a second of its time takes 20 ms.
  let clock: NodeJS.Timeout | undefined;
  beforeEach(() => {
    clock = setInterval(() => void vi.advanceTimersByTimeAsync(250), 5);
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date", "performance"] });
    vi.spyOn(AbortSignal, "timeout").mockImplementation((ms) => {
      const aborting = new AbortController();
      setTimeout(() => aborting.abort(new DOMException("timed out", "TimeoutError")), ms);
      return aborting.signal;
    });
  });
  afterEach(() => {
    clearInterval(clock);
    vi.useRealTimers();
    vi.mocked(AbortSignal.timeout).mockRestore();
  });

  test("--timeout and a signal, with a task that gets no updates, or a master that went away", async () => {
    const silent = await running("--timeout", "100ms", "--", "sleep", "9");
    const away = await running("--", "sleep", "9");
    away.cli.master.update("sleep-5e1f00", "TASK_RUNNING");
    away.cli.master.away = true;
    away.cli.master.cut();
    away.cli.interrupt();
    const exitCodes = [silent.done.exitCode, away.done.exitCode];
    expect(await Promise.all(exitCodes)).toEqual([124, 130]);
    expect(silent.cli.master.callsOf("KILL")).toHaveLength(1);
    expect(silent.cli.master.callsOf("TEARDOWN")).toHaveLength(1);
    expect(silent.cli.err).toContain("the master will kill the remaining tasks");
    expect(away.cli.err).toContain(
      "the master is not responding, so the tasks may still be running; the master will kill them, at the earliest 120 s after this command disconnects",
    );
  });

  test("its output cannot be written while the task runs", async () => {
    const { cli, done } = await running("--", "yes");
    cli.outError = new Error("cannot write to standard output (ENOSPC)");
    for (const path of [stdout("yes-5e1f00"), stderr("yes-5e1f00")]) cli.files.write(path, "y\n");
    cli.master.update("yes-5e1f00", "TASK_RUNNING");
    expect(await done.exitCode).toBe(1);
    expect(cli.err).toContain("rimrock: cannot write to standard output (ENOSPC)\n");
    expect(cli.master.callsOf("TEARDOWN")).toHaveLength(1);
  });

  test("a second signal leaves at once, with tasks that do not end and a master that does not answer", async () => {
    const { cli, done } = await running("--", "sleep", "9");
    cli.master.update("sleep-5e1f00", "TASK_RUNNING");
    cli.interrupt();
    await cli.master.until(() => cli.master.callsOf("KILL").length === 1);
    cli.master.away = true;
    cli.master.cut();
    const startMs = Date.now();
    cli.interrupt();
    expect(await done.exitCode, cli.err).toBe(130);
    expect(Date.now() - startMs).toBeLessThan(1_500);
  });

  test("a signal after --timeout leaves at once", async () => {
    const { cli, done } = await running("--timeout", "10ms", "--", "sleep", "9");
    await cli.master.until(() => cli.master.callsOf("KILL").length === 1);
    const startMs = Date.now();
    cli.interrupt();
    expect(await done.exitCode).toBe(124);
    expect(Date.now() - startMs).toBeLessThan(1_500);
  });

  test("--timeout, with a master that never answers", async () => {
    const cli = new FakeCli();
    cli.master.welcomes = false;
    expect(await cli.run("run", "--timeout", "10ms", "--", "true")).toBe(124);
  });

  test("all tasks have ended, and the master goes before the teardown", async () => {
    const { cli, done } = await running("--", "true");
    cli.master.onCall = ({ type }) => {
      if (type !== "ACKNOWLEDGE") return;
      cli.master.away = true;
      cli.master.cut();
    };
    const uuid = new Uint8Array(16);
    for (const path of [stdout("true-5e1f00"), stderr("true-5e1f00")]) cli.files.write(path, "");
    cli.master.update("true-5e1f00", "TASK_RUNNING");
    cli.master.update("true-5e1f00", "TASK_FINISHED", { ...exited(0), uuid });
    expect(await done.exitCode).toBe(0);
  });
});

test("two runs of one command have different ids, and the same name", async () => {
  const first = await running("--", "true");
  vi.spyOn(crypto, "randomUUID").mockRestore();
  const second = await running("--", "true");
  const tasks = [first, second].flatMap(({ cli }) => launched(cli));
  expect(tasks.map(({ name }) => name)).toEqual(["true", "true"]);
  expect(new Set(tasks.map(({ task_id }) => task_id.value)).size).toBe(2);
  for (const { cli, done } of [first, second]) {
    live(cli, launched(cli)[0]?.task_id.value ?? "", 0);
    expect(await done.exitCode).toBe(0);
  }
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
    const { cli, done } = await running(...files.flatMap((file) => ["--file", file]), "--", "x");
    const worker = `data:;base64,${btoa("#!/bin/sh\n")}`;
    const [ab, extract] = [`data:;base64,${btoa("ab")}`, false];
    expect(launched(cli)[0]?.command?.uris).toEqual([
      { value: "data:,", output_file: "worker", extract },
      { value: worker, output_file: "worker", extract, executable: true },
      { value: worker, output_file: "bin/worker", extract, executable: true },
      { value: ab, output_file: "a:b", extract, executable: false },
      { value: ab, output_file: "c", extract, executable: false },
    ]);
    live(cli, "x-5e1f00", 0);
    expect(await done.exitCode).toBe(0);
  });

  test("an agent that is too old to take files is named as the reason", async () => {
    const { cli, done } = await running("--file", path("worker"), "--", "./worker");
    cli.master.update("worker-5e1f00", "TASK_FAILED", {
      message: "Failed to launch container: Failed to fetch 'data:,': the path is relative",
    });
    expect(await done.exitCode).toBe(125);
    expect(cli.err).toContain("its agent is too old to support --file");
  });

  test("a master accepts a task with the largest files allowed", async () => {
    const { cli, done } = await running("--instances", "5", "--file", path("large"), "--", "x");
    const tasks = launched(cli);
    expect(JSON.stringify(tasks[0]).length).toBeLessThan(TASK_INFO_BYTES - 50_000);
    // One call takes no more of them; the others wait for the next offer.
    expect(tasks.map(({ name }) => name)).toEqual(["x-1", "x-2"]);
    expect(cli.master.callsOf("ACCEPT")[0]?.accept?.filters).toEqual({ refuse_seconds: 0 });
    cli.interrupt();
    cli.interrupt();
    expect(await done.exitCode).toBe(130);
  });

  test("image, volumes, user and folder", async () => {
    const { cli, done } = await running(
      ...["--image", "alpine:3", "--volume", "/srv/a:/a:ro", "--volume", "/b:/b"],
      ...["--user", "web", "--workdir", "/a b", "pwd; id"],
    );
    expect(launched(cli)[0]).toMatchObject({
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
    live(cli, "pwd-5e1f00", 0);
    expect(await done.exitCode).toBe(0);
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
