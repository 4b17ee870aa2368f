/** The Python package, installed with pip, against a real cluster that requires credentials. */
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Operator } from "../../worker/sdk/index.ts";
import {
  endEverything,
  freePort,
  newFolder,
  rimrock,
  says,
  startAgent,
  startCluster,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
} from "../e2e/harness.ts";
import { sample } from "../support/repetitions.ts";
import { requirement } from "../support/require.ts";
import { GUIDE, PACKAGE, startPuppet } from "./python/programs.ts";

const needs = requirement("python-venv");
let url: string;
let operator: Operator;
let env: { RIMROCK_TOKEN: string };
let agent: TestProcess;
let restartAgent: () => Promise<unknown>;
let source: string;
let venv: string;

const LOGIN = { RIMROCK_PRINCIPAL: "old", RIMROCK_PASSWORD: "hunter2" };
const scalar = (name: string, value: number) => ({ name, type: "SCALAR", scalar: { value } });
const filesIn = (folder: string) => readdirSync(folder, { recursive: true }).toSorted();

async function install(): Promise<void> {
  [source, venv] = [newFolder(), newFolder()];
  cpSync(PACKAGE, source, { recursive: true });
  await succeed(startProcess("python3", ["-m", "venv", venv]));
  await succeed(startProcess(join(venv, "bin/pip"), ["install", source]));
}

async function startWithAgent(): Promise<void> {
  const credentials = join(newFolder(), "credentials");
  writeFileSync(credentials, "old hunter2\n");
  const cluster = await startCluster({ agents: 0, args: ["--credentials", credentials] });
  url = cluster.url;
  const token = readFileSync(join(cluster.dataDir, "admin-token"), "utf8").trim();
  operator = new Operator({ master: url, credentials: { token } });
  const create = async (...args: string[]): Promise<string> => {
    const options = { env: { RIMROCK_MASTER: url, RIMROCK_TOKEN: token } };
    return (await succeed(rimrock(["token", "create", "--kind", ...args], options))).out.join("");
  };
  env = { RIMROCK_TOKEN: await create("framework", "--principal", "python") };
  const args = ["--resources", "cpus:4;mem:2048", "--join", await create("join")];
  // During a restart, another test's agent could take the default port, and reject our executor.
  args.push("--port", String(await freePort()));
  const workDir = newFolder();
  restartAgent = () => {
    agent = startAgent(url, workDir, args);
    return says(agent, /registered/);
  };
  await restartAgent();
}

async function runInstalled(script: string): Promise<readonly string[]> {
  const args = ["-c", script.replace("http://127.0.0.1:5050", url)];
  return (await succeed(startProcess(join(venv, "bin/python"), args, { env }))).out;
}

describe.skipIf(needs.missing)(needs.title("the Python package"), () => {
  beforeAll(() => Promise.all([install(), startWithAgent()]), 300_000);
  afterAll(endEverything);
  afterEach(async () => {
    const { get_frameworks } = await operator.ask({ type: "GET_FRAMEWORKS" });
    for (const { framework_info } of get_frameworks?.frameworks ?? []) {
      if (framework_info.name !== "puppet") continue;
      await operator.change({ type: "TEARDOWN", teardown: { framework_id: framework_info.id } });
    }
  });

  test("installs with its types, and leaves nothing in its folder", async () => {
    expect(filesIn(source)).toEqual(filesIn(PACKAGE));
    const [folder = ""] = await runInstalled("import rimrock; print(*rimrock.__path__)");
    expect(folder).toContain(venv);
    expect(existsSync(join(folder, "py.typed"))).toBe(true);
  });

  test("the guide's scheduler runs its task", async () => {
    const states = ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"];
    expect(await runInstalled(GUIDE.scheduler)).toEqual(states);
  });

  test("the guide's claim gets its offers", async () => {
    expect(await runInstalled(GUIDE.claims)).toEqual(["pair has room"]);
  });

  test("the guide's executor runs a task and replies, across a restart of its agent", async () => {
    const script = join(newFolder(), "executor.py");
    writeFileSync(script, GUIDE.executor);
    const puppet = startPuppet(url, { env, framework: { checkpoint: true } });
    await puppet.nth("OFFERS");
    const command = { value: `${venv}/bin/python ${script}` };
    await puppet.run(
      `launch("t", executor=${JSON.stringify({ executor_id: { value: "e" }, command })})`,
    );
    const { agent_id } = await puppet.state("TASK_RUNNING");
    await puppet.run(`scheduler.message("${agent_id.value}", "e", b"ping")`);
    expect((await puppet.nth("MESSAGE")).data).toBe("PING");
    agent.child.kill("SIGKILL");
    await agent.ended;
    await restartAgent();
    await puppet.run("scheduler.kill('t')");
    expect((await puppet.state("TASK_KILLED")).source).toBe("SOURCE_EXECUTOR");
  });

  test("a task group runs, and its tasks end together", async () => {
    const puppet = startPuppet(url, { env });
    const { framework_id } = await puppet.nth("SUBSCRIBED");
    const [{ agent_id }] = (await puppet.nth("OFFERS")).offers;
    const resources = [scalar("cpus", 0.1), scalar("mem", 32), scalar("disk", 32)];
    const tasks = Object.entries({ fails: "exit 1", waits: "sleep 600" }).map(([name, value]) => ({
      ...{ name, task_id: { value: name }, agent_id, resources, command: { value } },
    }));
    const executor = { type: "DEFAULT", executor_id: { value: "pod" }, framework_id, resources };
    const operation = { type: "LAUNCH_GROUP", launch_group: { executor, task_group: { tasks } } };
    await puppet.run(`scheduler.accept(offers[:1], [${JSON.stringify(operation)}])`);
    expect((await puppet.state("TASK_FAILED")).task_id.value).toBe("fails");
    expect((await puppet.state("TASK_KILLED")).task_id.value).toBe("waits");
  });

  test.each(sample(1, ["AUTOMATIC", "EXPLICIT"]))(
    "an operation's update is acknowledged: %s",
    async (mode) => {
      const framework = { role: "web", principal: "old" };
      const puppet = startPuppet(url, { env: LOGIN, framework, options: { acknowledge: mode } });
      await puppet.nth("OFFERS");
      const reservation = { principal: "old" };
      const reserve = { resources: [{ ...scalar("cpus", 0.1), role: "web", reservation }] };
      const operation = { type: "RESERVE", id: { value: "r" }, reserve };
      await puppet.run(`scheduler.accept(offers[:1], [${JSON.stringify(operation)}])`);
      const { status } = await puppet.nth("UPDATE_OPERATION_STATUS");
      expect(status).toMatchObject({ operation_id: { value: "r" }, state: "OPERATION_FINISHED" });
      const kept = async () =>
        (await operator.ask({ type: "GET_OPERATIONS" })).get_operations?.operations ?? [];
      if (mode === "EXPLICIT") {
        expect(await kept()).toHaveLength(1);
        await puppet.run(`scheduler.acknowledge(json.loads('${JSON.stringify(status)}'))`);
      }
      await expect.poll(kept, { timeout: 30_000 }).toEqual([]);
    },
  );

  test("a second scheduler takes over the tasks, and the first one ends", async () => {
    const first = startPuppet(url, { env });
    await first.nth("OFFERS");
    await first.run("launch('t', command={'value': 'sleep 600'})");
    await first.state("TASK_RUNNING");
    const { framework_id: id } = await first.nth("SUBSCRIBED");
    const second = startPuppet(url, { env, framework: { id } });
    await second.state("TASK_RUNNING");
    expect(await first.failure()).toMatch(/^1 FAILED_OVER/);
    const renamed = "{'name': 'renamed', 'user': '', 'failover_timeout': 60}";
    expect(await second.run(`scheduler.update_framework(${renamed}).wait()`)).toBeUndefined();
    await second.run("scheduler.kill('t')");
    await second.state("TASK_KILLED");
    second.start("scheduler.teardown()");
    await succeed(second);
    expect(textOf(second)).not.toContain("end-of-reconciliation");
    const late = startPuppet(url, { env, framework: { id } });
    expect(await late.failure()).toMatch(/^1 FRAMEWORK_REMOVED/);
  });

  test("a late kill or teardown leaves a successor alone, and works without one", async () => {
    const out = await runInstalled(`import time, rimrock
url = "http://127.0.0.1:5050"
api = rimrock.Client(url).api
def start(**more):
    scheduler = rimrock.Scheduler(url, {"name": "late", "user": "", **more})
    events = scheduler.subscribe()
    next(it for it in events if it["type"] == "SUBSCRIBED")
    return scheduler, events
def frameworks():
    listed = api.call("POST", "/api/v1", None, {"type": "GET_FRAMEWORKS"})["get_frameworks"]
    return [it["connected"] for it in listed.get("frameworks", [])]
first, events = start()
events.close()
second, events = start(id={"value": first.framework_id})
for late in (lambda: first.kill("t"), first.teardown):
    try: late()
    except rimrock.RimrockError as error: print(error.code)
second.revive().wait()
events.close()
while frameworks() != [False]: time.sleep(0.1)
second.kill("t")
second.teardown()
first.teardown()
print(frameworks())`);
    expect(out).toEqual(["FAILED_OVER", "FAILED_OVER", "[]"]);
  });

  test("a password works, and a refused token or role ends the loop", async () => {
    await startPuppet(url, { env: LOGIN }).nth("SUBSCRIBED");
    const wrong = startPuppet(url, { env, options: { token: "wrong" } });
    expect(await wrong.failure()).toMatch(/^1 UNAUTHENTICATED: .*token/);
    const other = startPuppet(url, { env, framework: { role: "other" } });
    expect(await other.failure()).toMatch(/^1 (REFUSED|FORBIDDEN): .*Not authorized/);
  });

  test("an invalid call raises where it is awaited, or else from the loop", async () => {
    const puppet = startPuppet(url, { env });
    await puppet.nth("OFFERS");
    for (const line of [
      "scheduler.claim([{'id': 'c', 'role': '*', 'resources': {}}]).wait()",
      "scheduler.kill({'value': b'bytes'})",
      "scheduler.send({'type': 'ACCEPT'})",
      "rimrock.take_resources([], {'cpus': -1})",
      "next(scheduler.subscribe())",
      "rimrock.Executor()",
    ])
      expect(await puppet.run(line), line).toBe("INVALID_CALL");
    await puppet.run("launch('no-command')");
    await puppet.state("TASK_ERROR");
    puppet.start("scheduler.kill({})");
    expect(await puppet.failure()).toMatch(/^1 INVALID_CALL: .*value.*HTTP 400/);
  });

  test.each([
    ["127.0.0.1:5050", {}, "URL is not valid"],
    ["http://me:secret@127.0.0.1", {}, "without credentials"],
    ["", { RIMROCK_TOKEN: "secret\ntoken" }, "invalid characters"],
    ["", { RIMROCK_PRINCIPAL: "old" }, "set only one"],
    ["", { RIMROCK_TOKEN_FILE: "missing" }, "RIMROCK_TOKEN_FILE"],
    ["", { RIMROCK_HEADERS: "Authorization: secret" }, "line 1 sets authorization"],
    ["", { RIMROCK_CA: "README.md" }, "RIMROCK_CA"],
  ])("rejects the URL '%s' with %j, and quotes no secret", async (master, env, message) => {
    const failure = await startPuppet(master || url, { env }).failure();
    expect(failure).toMatch(new RegExp(`^1 INVALID_CALL: .*${message}`));
    expect(failure).not.toContain("secret");
  });
});
