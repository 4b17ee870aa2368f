/** The order of merged logs, and following a service, job or run from task to task. */
import { expect, test } from "vitest";
import { systemClock } from "../../../worker/sdk/clock.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { lastOutput } from "../../../worker/sdk/service-failure.ts";
import {
  CAUGHT_UP,
  LineDates,
  mergeByTime,
  withoutStalls,
} from "../../../worker/sdk/task-io/log-times.ts";
import { openProject } from "../../frameworks/api/project.ts";
import { app } from "../../frameworks/api/shell.ts";
import { FakeFiles } from "../fake-files.ts";
import { MASTER_URL } from "../scripted-master.ts";
import { FakeCli } from "./fake-cli.ts";

const hurried = { now: Date.now, after: (ms, act) => systemClock.after(ms / 100, act) };

/** A cluster whose tasks write "COMMAND LAUNCH" to stdout when they start. */
async function openLogs({ writes = true } = {}) {
  const it = await openProject();
  const { cluster } = it;
  const files = new FakeFiles();
  const sandboxOf = (task) =>
    `/frameworks/${task.launch.framework.id.value}/executors/${task.id}/runs/c`;
  const sizes = new Map<string, number>();
  /** As an agent that samples after each write. */
  const write = (task, stream, bytes, timeMs = cluster.nowMs()) => {
    const path = `${sandboxOf(task)}/${stream}`;
    sizes.set(path, (sizes.get(path) ?? 0) + Buffer.from(bytes).length);
    files.write(path, bytes);
    files.touch(path, timeMs);
    files.write(`${sandboxOf(task)}/.${stream}.times`, `${sizes.get(path)} ${timeMs}\n`);
  };
  let launches = 0;
  cluster.onLaunch = (task) => {
    write(task, "stdout", writes ? `${task.info.command.value} ${++launches}\n` : "");
    write(task, "stderr", "");
    task.report({ state: "TASK_RUNNING", container_status: { container_id: { value: "c" } } });
  };
  const removed = new Set<string>();
  const start = (line, timing = undefined) => {
    const cli = Object.assign(new FakeCli(), { timing });
    cli.master.other = (request) => {
      const [, agent] = /^\/agent\/([^/]+)/.exec(new URL(request.url).pathname) ?? [];
      return agent && !removed.has(agent) ? files.answer(request) : cluster.fetch(request);
    };
    const shows = (stream, text) =>
      expect.poll(() => cli[stream], { timeout: 20_000 }).toMatch(text);
    return { cli, shows, ended: cli.run(...line.split(" ")) };
  };
  const follow = (word) => start(`logs -f ${word}`, { clock: hurried });
  return { ...it, files, write, sandboxOf, removed, start, follow };
}

test("a task's streams are merged by time, and keep their exact bytes", async () => {
  const it = await openLogs({ writes: false });
  await it.apply(app("web", { cmd: "web" }));
  const task = it.task("web");
  const binary = Buffer.from([0, 255, 13, 10]);
  it.write(task, "stdout", "starting\nhalf ", 1_000);
  it.write(task, "stderr", binary, 2_000);
  it.write(task, "stdout", "a line\nrecovered\n", 3_000);
  it.write(task, "stderr", "no end", 4_000);
  const both = Buffer.concat(
    ["starting\nhalf a line\n", binary, "recovered\nno end"].map((it) => Buffer.from(it)),
  );
  const all = it.start("logs web");
  expect([await all.ended, all.cli.both]).toEqual([0, both]);
  expect(all.cli.out).toBe("starting\nhalf a line\nrecovered\n");
  const { lines } = await lastOutput(
    new Operator({ master: MASTER_URL, transport: all.cli.transport }),
    task.id,
  );
  expect(lines.map(({ stream }) => stream).join(" ")).toBe("stdout stdout stderr stdout stderr");
  const tail = it.start("logs web --tail 1");
  expect([await tail.ended, String(tail.cli.both)]).toEqual([0, "recovered\nno end"]);
  const followed = it.start("logs -f web");
  await followed.shows("err", "no end");
  it.write(task, "stdout", "new\n");
  await followed.shows("out", "new");
  expect(followed.cli.both).toEqual(Buffer.concat([both, Buffer.from("new\n")]));
  followed.cli.interrupt();
  expect(await followed.ended).toBe(130);
});

const frames = (count, indent = "    ") =>
  Array.from({ length: count }, (_, at) => `${indent}at step${at} (app:1)`);

test.each([
  [
    "Node",
    ["up", "Error", ...frames(30), "Node.js"],
    ["Error", "…", ...frames(30).slice(21), "Node.js"],
  ],
  ["Java", ["up", "Error", ...frames(10, "\t")], ["Error", ...frames(10, "\t")]],
  [
    "several lines",
    ["Error: no module", "- app", ...frames(10)],
    ["Error: no module", "…", ...frames(10)],
  ],
  [
    "an earlier trace",
    ["Error", ...frames(1), "oops", "", ...frames(10)],
    ["oops", "…", ...frames(10)],
  ],
  ["no message", frames(12), frames(12).slice(2)],
  ["a message within the ten lines", ["up", "Error", ...frames(9)], ["Error", ...frames(9)]],
])("the last output keeps the message of a long stack trace: %s", async (_, written, shown) => {
  const it = await openLogs({ writes: false });
  await it.apply(app("web", { cmd: "web" }));
  it.write(it.task("web"), "stderr", `${written.join("\n")}\n`);
  const { cli, ended } = it.start("logs web");
  await ended;
  const operator = new Operator({ master: MASTER_URL, transport: cli.transport });
  const { lines } = await lastOutput(operator, it.task("web").id);
  expect(lines.map(({ text }) => text)).toEqual(shown);
});

test("without recorded times, the stream that was written last comes last", async () => {
  const it = await openLogs({ writes: false });
  await it.apply(app("web", { cmd: "web" }));
  const sandbox = it.sandboxOf(it.task("web"));
  for (const [stream, timeMs] of Object.entries({ stdout: 2_000, stderr: 1_000 })) {
    it.files.write(`${sandbox}/${stream}`, `${stream}\n`);
    it.files.touch(`${sandbox}/${stream}`, timeMs);
  }
  const { cli, ended } = it.start("logs web");
  expect([await ended, String(cli.both)]).toEqual([0, "stderr\nstdout\n"]);
});

test.each(["", " -f"])("service logs%s merges the instances by time", async (flag) => {
  const it = await openLogs({ writes: false });
  await it.apply(app("web", { cmd: "web", instances: 2 }));
  const tasks = it.cluster.tasks();
  for (const at of [1, 2, 3, 4, 5, 6])
    it.write(tasks[at % 2], at % 3 ? "stdout" : "stderr", `${at}\n`, at * 1_000);
  const { cli, ended, shows } = it.start(`service logs web${flag}`);
  await shows("err", "| 6");
  if (flag) cli.interrupt();
  await ended;
  expect(
    String(cli.both)
      .match(/(?<=\| )\d/g)
      ?.join(""),
  ).toBe("123456");
});

test("logs -f follows a service through a crash, an update and a move, until its deletion", async () => {
  const it = await openLogs();
  await it.apply(app("web", { cmd: "web", backoffSeconds: 0 }));
  const { cli, shows, ended } = it.follow("web");
  const ofTask = it.follow(it.task("web").id);
  await Promise.all([shows("out", "web 1"), ofTask.shows("out", "web 1")]);
  await it.end("web", "TASK_FAILED");
  await shows("out", "web 2");
  expect(cli.err).toMatch(/has ended \(failed\).* of service \/shop\/web\n.*now following task/);
  expect([await ofTask.ended, ofTask.cli.out, ofTask.cli.err]).toEqual([0, "web 1\n", ""]);
  await it.apply(
    app("web", {
      cmd: "new",
      unreachableStrategy: { inactiveAfterSeconds: 1, expungeAfterSeconds: 500 },
    }),
  );
  await shows("out", "new 3");
  it.task("new").agent.disconnect();
  await it.cluster.advance(120_000);
  await shows("out", "new 4");
  expect((await it.run("delete /shop/web -y")).code).toBe(0);
  await it.cluster.advance(600_000);
  await shows("err", "no longer exists");
  expect([await ended, cli.out]).toEqual([0, "web 1\nweb 2\nnew 3\nnew 4\n"]);
  expect(cli.err).toMatch(/is unreachable; waiting.*\n.*now following/);
});

test("after a crash, logs -f does not replay an instance that has run for long", async () => {
  const it = await openLogs();
  await it.apply(app("web", { cmd: "web", backoffSeconds: 0 }));
  const [first, { cli, shows, ended }] = [it.task("web"), it.follow("web")];
  await shows("out", "web 1");
  await it.run("scale /shop/web 2");
  await it.cluster.advance(900_000);
  first.end("TASK_FAILED", "Command exited");
  await it.cluster.advance(5_000);
  await shows("out", "web 3");
  await it.run("delete /shop/web -y");
  await it.cluster.advance(600_000);
  expect([await ended, cli.out]).toEqual([0, "web 1\nweb 3\n"]);
});

test.each([
  ["job", ["job create work --retries 1 --command work", "job run work"]],
  ["run", ["run -d --name work --retries 1 work"]],
])("logs -f follows a %s through its retry", async (_, lines) => {
  const it = await openLogs();
  for (const line of lines) expect((await it.cli(line)).code).toBe(0);
  await it.cluster.advance(2_000);
  const { cli, shows, ended } = it.follow("work");
  await shows("out", "work 1");
  await it.end("work", "TASK_FAILED");
  await it.cluster.advance(120_000);
  await shows("out", "work 2");
  await it.end("work", "TASK_FAILED");
  expect([await ended, cli.out]).toEqual([0, "work 1\nwork 2\n"]);
});

test("runs logs says that the machine was removed", async () => {
  const it = await openLogs();
  await it.cli("run -d --name work work");
  await it.cluster.advance(2_000);
  const { agent } = it.task("work");
  await it.end("work");
  expect((await it.cli(`agent gone ${agent.hostname} -y`)).code).toBe(0);
  it.removed.add(agent.id);
  const { cli, ended } = it.start("runs logs work");
  expect(await ended).toBe(1);
  expect(cli.err).toMatch(/^[^\n]*its machine \S+ was removed from the cluster[^\n]*\n$/);
});

test("dating loses no byte, wherever the reads are cut", () => {
  const bytes = Buffer.from("a\nbb\n\ncc\nd");
  const marks = [3, 6, 7].map((size) => ({ size, timeMs: size }));
  for (let cut = 0; cut <= bytes.length; cut++) {
    const dates = new LineDates();
    const times = [
      ...dates.cut(bytes.subarray(0, cut), { offset: 0, marks, nowMs: 9 }),
      ...dates.cut(bytes.subarray(cut), { offset: cut, marks, nowMs: 9 }),
    ].map(({ timeMs, data }) => String(timeMs).repeat(data.length));
    expect(times.join("")).toBe("3333367779");
  }
});

test("a followed log that stalls does not hold up another, and loses nothing", async () => {
  const piece = (timeMs) => ({ timeMs, data: Uint8Array.of(timeMs) });
  let resume = () => {};
  async function* stalled() {
    await new Promise<void>((resolve) => {
      resume = resolve;
    });
    yield* [piece(1), piece(3)];
  }
  async function* prompt() {
    yield* [piece(2), CAUGHT_UP];
  }
  const logs = [stalled(), prompt()].map((log) => withoutStalls(hurried, log));
  const times = [];
  for await (const { timeMs } of mergeByTime(logs)) times.push(timeMs);
  resume();
  for await (const { timeMs } of logs[0]) times.push(timeMs);
  expect(times).toEqual([2, 1, 3]);
});
