/** `rimrock run` with updates in a chosen order, or a master that stops at a chosen moment. */
import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { outputPath } from "../../../worker/sdk/task-io/sandbox.ts";
import { anOffer } from "../scripted-master.ts";
import { gate } from "../start-scheduler.ts";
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

test("what is written after the terminal state arrived is still shown", async () => {
  const { cli, done } = await running("--", "true");
  live(cli, "true-5e1f00", 0, "early\n");
  cli.files.write(stdout("true-5e1f00"), "late\n");
  await done.exitCode;
  expect(cli.out).toBe("early\nlate\n");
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
  expect(cli.err).toContain("true is TASK_GONE (Reported during a status check)");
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
    expect(cli.err).toContain(`true is ${state} (Reported during a status check)`);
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

test("an agent that is too old to take files is named as the reason", async () => {
  const { cli, done } = await running(
    "--file",
    `${fileURLToPath(import.meta.url)}:worker`,
    "--",
    "./worker",
  );
  cli.master.update("worker-5e1f00", "TASK_FAILED", {
    message: "Failed to launch container: Failed to fetch 'data:,': the path is relative",
  });
  expect(await done.exitCode).toBe(125);
  expect(cli.err).toContain("its agent is too old to support --file");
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

describe("round trips", () => {
  const TASK = "true-5e1f00";

  /** Launches one task, and resolves when the agent has responded to a read of each stream. */
  async function readEarly(prepare: (cli: FakeCli) => void) {
    const cli = new FakeCli();
    prepare(cli);
    const done = { exitCode: cli.run("run", "--", "true") };
    await cli.master.until(() => cli.master.connected);
    const requests = vi.spyOn(cli.files, "answer");
    cli.master.offer(anOffer("O1"));
    await cli.master.until(() => requests.mock.settledResults.length >= 2);
    return { cli, done };
  }

  test("connections for the later calls are opened before the first offer", async () => {
    const cli = new FakeCli();
    const paths: string[] = [];
    cli.master.other = (request) => {
      paths.push(new URL(request.url).pathname);
      throw new TypeError("fetch failed");
    };
    const exitCode = cli.run("run", "--", "true");
    await cli.master.until(() => cli.master.connected && paths.length === 4);
    expect([...paths, cli.err]).toEqual(["/health", "/health", "/health", "/health", ""]);
    cli.interrupt();
    expect(await exitCode).toBe(130);
  });

  test("updates are handled while SUPPRESS is under way, but REVIVE waits for it", async () => {
    const suppressed = gate();
    const { cli, done } = await readEarly((cli) => {
      cli.transport = {
        send: async (request, signal) => {
          if ((await request.clone().text()).includes('"SUPPRESS"')) await suppressed.opened;
          return cli.master.transport.send(request, signal);
        },
      };
    });
    cli.master.update("orphan", "TASK_RUNNING");
    cli.master.update(TASK, "TASK_DROPPED", { reason: "REASON_INVALID_OFFERS" });
    await cli.master.until(() => cli.master.callsOf("KILL").length === 1);
    suppressed.open();
    await cli.master.until(() => cli.master.callsOf("REVIVE").length === 1);
    const types = cli.master.calls.map(({ type }) => type);
    expect(types.slice(0, types.indexOf("REVIVE"))).toContain("SUPPRESS");
    cli.master.offer(anOffer("O2"));
    await cli.master.until(() => launched(cli).length === 2);
    live(cli, `${TASK}.2`, 0, "second\n");
    expect([await done.exitCode, cli.out, cli.err]).toEqual([0, "second\n", ""]);
  });

  test("output is read before the first update, and shown once after it", async () => {
    const { cli, done } = await readEarly((cli) => cli.files.write(stdout(TASK), "early\n"));
    expect(cli.out).toBe("");
    live(cli, TASK, 0, "late\n");
    expect([await done.exitCode, cli.out, cli.err]).toEqual([0, "early\nlate\n", ""]);
  });

  test("an agent that refuses the read before it knows the task is asked again", async () => {
    const { cli, done } = await readEarly((cli) => {
      cli.files.failWith = 403;
    });
    cli.files.failWith = undefined;
    live(cli, TASK, 0, "out\n");
    expect([await done.exitCode, cli.out, cli.err]).toEqual([0, "out\n", ""]);
  });

  test("a task that never starts shows no output, and none is reported as missing", async () => {
    const { cli, done } = await readEarly((cli) => cli.files.write(stdout(TASK), "unwanted"));
    cli.master.update(TASK, "TASK_ERROR");
    expect([await done.exitCode, cli.out]).toEqual([125, ""]);
    expect(cli.err).not.toContain("incomplete");
  });

  test("output that was rotated before the first read is shown", async () => {
    const { cli, done } = await readEarly((cli) => {
      cli.files.write(stdout(TASK), "one\n");
      cli.files.rotate(stdout(TASK), 2);
    });
    live(cli, TASK, 0, "two\n");
    expect([await done.exitCode, cli.out]).toEqual([0, "one\ntwo\n"]);
  });
});
