/** `rimrock start --temporary` leaves nothing behind, however it or its parent ends. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { afterEach, expect, test } from "vitest";
import type { ProcessList } from "../../../agent/dev/data-folder.ts";
import { killNow } from "../../../agent/dev/supervised-process.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  rimrock,
  runningProcesses,
  says,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
  until,
} from "../harness.ts";

afterEach(endEverything);

const START = ["start", "--temporary", "--agents", "1"];
const LAUNCHER = join(ROOT, "agent/bin/rimrock.mjs");

async function ready(started: TestProcess) {
  const [line] = await says(started, /^\{.*\}$/m);
  const address = JSON.parse(line);
  const processes: ProcessList = JSON.parse(
    readFileSync(join(address.data, "processes.json"), "utf8"),
  );
  return { ...address, ...processes };
}

/** The task ignores SIGTERM, and has a child without its variables and a read-only directory. */
async function runStubbornTask(url: string): Promise<void> {
  const cmd = "trap '' TERM; mkdir -p a/b; chmod 500 a; env -i sleep 9876 & wait";
  await new Operator({ master: url }).services.deploy([
    { id: "stubborn", cmd, cpus: 0.1, mem: 32 },
  ]);
  const runs = () => runningProcesses().some(({ command }) => command === "sleep 9876");
  await until(runs, { what: () => "the task runs" });
}

function untilNothingIsLeft(TMPDIR: string): Promise<boolean> {
  const left = () => [...readdirSync(TMPDIR), ...runningProcesses().map((it) => it.command)];
  return until(() => left().length === 0, { what: () => `nothing is left:\n${left().join("\n")}` });
}

test("two temporary clusters share no port, ignore a lasting cluster's settings, and stop cleanly", async () => {
  const [TMPDIR, cwd, XDG_CONFIG_HOME] = [newFolder(), newFolder(), newFolder()];
  mkdirSync(join(XDG_CONFIG_HOME, "rimrock"));
  writeFileSync(join(XDG_CONFIG_HOME, "rimrock/contexts.json"), "not JSON");
  const lasting = {
    DATABASE_URL: "postgres://",
    RIMROCK_OUTPUT_BUCKET: "not a URL",
    RIMROCK_SECRET: "too short",
    RIMROCK_AGENT_CONFIG: join(cwd, "missing.json"),
  };
  const env = { TMPDIR, XDG_CONFIG_HOME, ...lasting };
  const both = [["--port", "0"], []].map((port) => rimrock([...START, ...port], { cwd, env }));
  const clusters = await Promise.all(both.map(ready));
  const ports: number[] = [];
  for (const { url, router, agents } of clusters) {
    const { get_agents } = await new Operator({ master: url }).ask({ type: "GET_AGENTS" });
    const info = get_agents?.agents?.[0]?.agent_info;
    const [range] = info?.resources?.find(({ name }) => name === "ports")?.ranges?.range ?? [];
    expect(agents).toMatchObject([{ id: info?.id?.value }]);
    ports.push(Number(new URL(url).port), Number(new URL(router).port), info?.port ?? 0);
    for (let port = Number(range?.begin); port <= Number(range?.end); port++) ports.push(port);
  }
  expect(new Set(ports).size).toBe(2 * 103);
  expect(Math.min(...ports)).toBeGreaterThanOrEqual(20_000);
  await runStubbornTask(clusters[0].url);

  both[0]?.child.kill("SIGTERM");
  both[1]?.child.kill("SIGINT");
  for (const started of both) {
    await succeed(started);
    expect([started.out.length, started.err]).toEqual([1, []]);
  }
  expect([readdirSync(TMPDIR), readdirSync(cwd)]).toEqual([[], []]);
  await untilNothingIsLeft(TMPDIR);
});

test("a temporary cluster ends when the program that started it through npx is killed", async () => {
  const TMPDIR = newFolder();
  const command = `npx --call '"${process.execPath}" "${LAUNCHER}" ${START.join(" ")}'; exit`;
  const env = { TMPDIR, NODE_DISABLE_COMPILE_CACHE: "1", npm_config_update_notifier: "false" };
  const parent = startProcess("sh", ["-c", command], { env });
  await runStubbornTask((await ready(parent)).url);
  parent.child.kill("SIGKILL");
  await untilNothingIsLeft(TMPDIR);
});

test("a temporary cluster that is killed together with its agent is cleaned up by its proxy", async () => {
  const TMPDIR = newFolder();
  const { url, supervisor, children } = await ready(rimrock(START, { env: { TMPDIR } }));
  await runStubbornTask(url);
  killNow(supervisor);
  killNow(children.find(({ name }) => name === "agent-1"));
  await untilNothingIsLeft(TMPDIR);
});

test("after all processes of a temporary cluster were killed, the next start removes its tasks and files", async () => {
  const TMPDIR = newFolder();
  const { url, data, supervisor, children } = await ready(rimrock(START, { env: { TMPDIR } }));
  await runStubbornTask(url);
  for (const { pid } of [supervisor, ...children]) process.kill(pid, "SIGSTOP");
  for (const each of [...children, supervisor]) killNow(each);
  expect(existsSync(data)).toBe(true);
  // The same process number in another container says nothing about that cluster.
  const foreign = basename(data).replace(/tmp-\w{8}/, "tmp-00000000");
  mkdirSync(join(TMPDIR, foreign));

  // This start fails, which must leave nothing either.
  const failed = rimrock(START, { env: { TMPDIR, RIMROCK_AGENT_GC_DELAY: "soon" } });
  expect(await failed.ended).toBe(1);
  expect(textOf(failed)).toMatch(/^agent-1.log: .*RIMROCK_AGENT_GC_DELAY/m);
  expect(failed.err.at(-1)).toContain("1 of 1 agent did not join");
  expect([failed.out, readdirSync(TMPDIR)]).toEqual([[], [foreign]]);
  await until(() => runningProcesses().length === 0, {
    what: () => JSON.stringify(runningProcesses()),
  });
});

test("--temporary rejects --data, and names a directory that it cannot write to", async () => {
  const data = newFolder();
  const both = rimrock([...START, "--data", data]);
  const nowhere = rimrock(START, { env: { TMPDIR: join(data, "missing") } });
  expect([await both.ended, await nowhere.ended, readdirSync(data)]).toEqual([2, 1, []]);
  expect(textOf(both)).toContain("remove --data");
  expect(textOf(nowhere)).toContain(`cannot write to ${data}/missing (ENOENT): set TMPDIR`);
});
