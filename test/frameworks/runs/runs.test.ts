import { inspect } from "node:util";
import { expect, test } from "vitest";
import type * as maintenance from "../../../worker/protocol/v1/maintenance.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import { startRuns } from "./cluster.ts";

const command = "work";

test("instances spread, and a failed one is not launched again", async () => {
  const { cluster, api, started } = await startRuns({ agents: 2 });
  const { id } = await api.create({ command, instances: 2 });
  const [first, second] = cluster.tasks();
  expect(first?.agent).not.toBe(second?.agent);
  first?.end("TASK_FAILED", "Command exited with status 3");
  second?.end("TASK_FINISHED");
  await cluster.advance(5_000);
  cluster.restartFramework("runs");
  const run = await api.get(id);
  expect(run).toMatchObject({ state: "FAILED", message: "Command exited with status 3" });
  expect(run.tasks.map(({ exitCode }) => exitCode).sort()).toEqual([0, 3]);
  expect(started.sort()).toEqual([`${id}.1`, `${id}.2`]);
});

test("a waiting run says why, lets others pass, and starts when there is room", async () => {
  const { cluster, api, started } = await startRuns();
  const far = await api.create({ command, attributes: { rack: "r1" } });
  const large = await api.create({ command, cpus: 5, instances: 2 });
  await cluster.advance(1_000);
  cluster.restartFramework("runs");
  expect((await api.get(far.id)).why).toBe("Agent agent-1 is excluded by the constraint rack=r1.");
  expect((await api.get(large.id)).why).toMatch(/Insufficient CPU.*needs 5, only \d is free/);
  cluster.tasks()[0]?.end("TASK_FINISHED");
  await cluster.advance(1_000);
  await cluster.addAgent({ attributes: "rack:r1" });
  expect(started).toEqual([`${large.id}.1`, `${large.id}.2`, far.id]);
});

test("a run names the quota or the maintenance that holds it back", async () => {
  const { cluster, api, operator, started } = await startRuns();
  const quota_configs = [{ role: "batch", limits: { cpus: { value: 1 } } }];
  await cluster.request("POST", "/api/v1", {
    type: "UPDATE_QUOTA",
    update_quota: { quota_configs },
  });
  expect((await api.plan({ command, role: "batch", cpus: 2 })).starts).toBe("NEVER");
  const limited = await api.create({ command, role: "batch", cpus: 0.6, instances: 2 });
  expect((await api.get(limited.id)).why).toMatch(/Quota exceeded.*limit of 1/);
  const unavailability = { start: { nanoseconds: BigInt(cluster.nowMs()) * 1_000_000n } };
  const schedule = (windows: readonly maintenance.Window[]) =>
    operator.change({
      type: "UPDATE_MAINTENANCE_SCHEDULE",
      update_maintenance_schedule: { schedule: { windows } },
    });
  await schedule([{ machine_ids: [{ hostname: "agent-1", ip: "10.0.0.1" }], unavailability }]);
  const { id } = await api.create({ command });
  await cluster.advance(1_000);
  expect((await api.get(id)).why).toMatch(/maintenance/);
  await schedule([]);
  await cluster.advance(60_000);
  expect(started).toEqual([`${limited.id}.1`, id]);
});

test("the time limit cancels what waits and kills what runs, also after a restart", async () => {
  const { cluster, api, started } = await startRuns();
  const { id } = await api.create({ command, cpus: 5, instances: 2, timeoutSeconds: 10 });
  cluster.restartFramework("runs");
  await cluster.advance(9_999);
  expect(cluster.tasks()).toHaveLength(1);
  await cluster.advance(2_000);
  expect(await api.get(id)).toMatchObject({ state: "TIMED_OUT", counts: { KILLED: 2 } });
  expect(started).toHaveLength(1);
});

test("an unreachable task is not replaced, and its kill waits for the agent", async () => {
  const { cluster, api, started } = await startRuns({ agents: 2 });
  const { id } = await api.create({ command });
  const agent = cluster.tasks()[0]?.agent;
  agent?.disconnect();
  await cluster.advance(150_000);
  expect((await api.get(id)).tasks).toMatchObject([{ state: "TASK_UNREACHABLE" }]);
  expect((await api.kill(id)).state).toBe("KILLING");
  cluster.restartFramework("runs");
  agent?.reconnect();
  await cluster.advance(5_000);
  expect([(await api.get(id)).state, started]).toEqual(["KILLED", [id]]);
});

test.each(["answer", "framework", "master"])(
  "a run starts once, in whichever call the %s is lost",
  async (lost) => {
    const { cluster, api, started } = await startRuns();
    cluster.onLaunch = (task) => {
      started.push(task.id);
      task.end("TASK_FINISHED");
    };
    for (let at = 0; at < 6; at++) {
      let calls = 0;
      cluster.network = async (call) => {
        const isLost = calls++ === at;
        const answer = await call();
        if (!isLost) return answer;
        if (lost === "framework") cluster.restartFramework("runs");
        if (lost === "master") cluster.plane.master.evict();
        throw new Error("the call was lost");
      };
      // The crash may cut this answer off too.
      await cluster.request("POST", `/runs?key=${at}`, { command }).catch(() => {});
      await cluster.advance(40_000);
      const { id } = await api.create({ command }, { key: String(at) });
      expect([(await api.get(id)).state, started.length]).toEqual(["FINISHED", at + 1]);
    }
    expect(started.join()).toContain("_try2");
  },
);

test("a run whose launch was lost ends soon after its unreachable agent returns", async () => {
  const { cluster, api, started } = await startRuns();
  const [agent] = cluster.agents;
  let isCut = false;
  cluster.network = async (call) => {
    const answer = isCut ? undefined : await call();
    isCut ||= inspect(answer, { depth: null }).includes("ACCEPT");
    if (isCut) throw new Error("the call was lost");
    return answer;
  };
  const { id } = await api.create({ command });
  agent.disconnect();
  await cluster.advance(150_000);
  cluster.network = (call) => call();
  await cluster.advance(60_000);
  expect((await api.get(id)).tasks).toMatchObject([{ state: "TASK_UNREACHABLE" }]);
  agent.reconnect();
  await cluster.advance(65_000);
  expect([(await api.get(id)).state, started]).toEqual(["FAILED", []]);
});

test("a request whose answer is lost creates one run, and its key fits no other", async () => {
  const { cluster, api, started } = await startRuns();
  let requests = 0;
  const transport = inProcessTransport(async (request) => {
    const answer = await cluster.fetch(request);
    if (requests++ > 0) return answer;
    await answer.text();
    cluster.restartFramework("runs");
    return new Response("", { status: 502 });
  });
  const { id } = await new Operator({ master: cluster.url, transport }).runs.create({ command });
  expect(started).toEqual([id]);
  await api.create({ command }, { key: "k" });
  await expect(api.create({ command: "other" }, { key: "k" })).rejects.toMatchObject({
    status: 409,
  });
});

test("the largest files reach every instance, and no answer repeats them", async () => {
  const { cluster, api, started } = await startRuns();
  const files = [{ name: "a", base64: Buffer.alloc(1024 ** 2).toString("base64") }];
  const { id } = await api.create({ command, files, instances: 4 });
  await cluster.advance(2_000);
  expect(started).toHaveLength(4);
  expect((await api.get(id)).definition).toEqual({ command, files: [{ name: "a" }], instances: 4 });
});

test("a run belongs to its author", async () => {
  const { cluster, api } = await startRuns({ secure: true });
  const web = {
    token: await cluster.token({ kind: "framework", principal: "web", roles: ["web"] }),
  };
  const other = {
    token: await cluster.token({ kind: "framework", principal: "other", roles: ["other"] }),
  };
  const viewer = { token: await cluster.token({ kind: "viewer", principal: "viewer" }) };
  const definition = {
    command,
    role: "web",
    user: "nobody",
    cpus: 5,
    instances: 2,
    env: { A: "private" },
  };
  const post = async (path: string, body: object, as: object) =>
    (await cluster.request("POST", path, body, as)).status;
  const { id } = (await cluster.request("POST", "/runs", definition, web)).json;
  expect(await post("/runs", definition, other)).toBe(403);
  expect(await post("/runs", { ...definition, secrets: { A: "db" } }, web)).toBe(403);
  expect(await post(`/runs/${id}/kill`, {}, other)).toBe(404);
  expect(await post(`/runs/${id}/kill`, {}, viewer)).toBe(403);
  expect((await cluster.request("GET", "/runs", undefined, other)).json.count).toBe(0);
  expect((await cluster.request("GET", `/runs/${id}`, undefined, viewer)).text).not.toContain(
    "private",
  );
  expect((await cluster.request("GET", `/runs/${id}`, undefined, web)).json.why).toMatch(
    /CPU.*needs 5/,
  );
  expect(await post("/runs/plan", { ...definition, cpus: 1 }, web)).toBe(200);
  expect(await post(`/runs/${id}/kill`, {}, web)).toBe(200);
  expect(await api.get(id)).toMatchObject({ state: "KILLED", message: "Killed by web" });
  await post("/runs", { role: "web", user: "nobody", tasks: [{ command }] }, web);
  await cluster.advance(1_000);
  expect(cluster.tasks()).toHaveLength(1);
});

test("a bad definition is refused with its field, and creates nothing", async () => {
  const { cluster, api } = await startRuns({ agents: 0 });
  const file = (name: string, base64 = "") => ({ command, files: [{ name, base64 }] });
  for (const [body, status, words] of [
    ["{", 400, "JSON"],
    [[], 400, "must be an object"],
    [{}, 400, "command: is required"],
    [{ command: [] }, 422, "command: must not be empty"],
    [{ command, memory: 1 }, 422, "did you mean 'mem'"],
    [{ command, cpus: 0 }, 422, "cpus"],
    [{ command, instances: 100_001 }, 422, "instances"],
    [{ command, instances: 1_001, gang: {} }, 422, "a gang has at most 590"],
    [{ command, parallel: 2, gang: {} }, 422, "parallel: conflicts with 'gang'"],
    [{ command, parallel: 0 }, 422, "parallel"],
    [{ command, retries: -1 }, 422, "retries"],
    [{ command, priority: 1.5 }, 400, "priority"],
    [{ command, timeLimitSeconds: 0 }, 422, "timeLimitSeconds"],
    [{ command, each: [] }, 422, "each: must not be empty"],
    [{ command, each: ["a\0"] }, 422, "each[0]"],
    [{ command, each: ["a"], instances: 2 }, 422, "is 2, but 'each' has 1"],
    [{ command, role: "a b" }, 422, "role"],
    [{ command, name: "a/b" }, 422, "name"],
    [{ command, image: "A B" }, 422, "image"],
    [{ command, secrets: { "A-B": "db" } }, 422, "secrets"],
    [{ tasks: [] }, 422, "must not be empty"],
    [{ tasks: [{ command }, { command }] }, 422, "different names"],
    [{ command: "é".repeat(33_000) }, 422, "64 KB"],
    [file("../a"), 422, "files[0].name"],
    [file("a", "?"), 422, "base64"],
    [file("a", Buffer.alloc(1024 ** 2 + 1).toString("base64")), 422, "1 MB"],
  ] as const) {
    const answer = await cluster.request("POST", "/runs", body);
    expect([answer.status, answer.text]).toEqual([status, expect.stringContaining(words)]);
  }
  expect((await cluster.request("GET", "/runs?state=odd")).status).toBe(400);
  expect((await api.list()).count).toBe(0);
});

test("a run's tasks keep the trace of its request, even beside another run in one ACCEPT", async () => {
  const { cluster, api } = await startRuns({ agents: 0 });
  const traceparent = `00-${"ab12".repeat(8)}-${"cd34".repeat(4)}-01`;
  await cluster.request("POST", "/runs", { command, name: "traced" }, { headers: { traceparent } });
  await api.create({ command, name: "plain" });
  cluster.restartFramework("runs");
  await cluster.addAgent();
  const tasks = cluster.plane.state.tables.task.rows();
  expect(tasks.map((task) => [task.name, task.traceparent])).toEqual([
    ["traced", traceparent],
    ["plain", undefined],
  ]);
});

test("new runs avoid an agent that has stopped polling, long before it is unreachable", async () => {
  const { cluster, api } = await startRuns({ agents: 2 });
  const [dead, alive] = cluster.agents;
  dead.disconnect();
  await cluster.advance(31_000);
  await api.create({ command, instances: 4 });
  await cluster.advance(1_000);
  expect(alive.tasks.size).toBe(4);
});

test("a launch that a draining agent drops is placed again", async () => {
  const { cluster, api } = await startRuns({ agents: 2 });
  cluster.onLaunch = (task) => {
    task.report({ state: "TASK_DROPPED", source: "SOURCE_AGENT", reason: "REASON_AGENT_DRAINING" });
    cluster.onLaunch = (next) => next.end("TASK_FINISHED");
  };
  const { id } = await api.create({ command });
  await cluster.advance(2_000);
  expect((await api.get(id)).state).toBe("FINISHED");
});

test.each([60, 200])(
  "a run on a dead machine ends after its limit of %i s",
  async (timeoutSeconds) => {
    const { cluster, api, started } = await startRuns({ agents: 2 });
    const { id } = await api.create({ command, timeoutSeconds });
    const [task] = cluster.tasks();
    expect(task.info.max_completion_time.nanoseconds).toBe(BigInt(timeoutSeconds + 10) * 10n ** 9n);
    task.agent.disconnect();
    await cluster.advance(210_000);
    const ended = { state: "TIMED_OUT", tasks: [{ state: "TASK_UNREACHABLE" }] };
    expect(await api.get(id)).toMatchObject(ended);
    cluster.restartFramework("runs");
    task.agent.reconnect();
    await cluster.advance(5_000);
    expect([await api.get(id), task.isLive, started]).toMatchObject([ended, false, [id]]);
  },
);

test("a launch that never left for a dead agent is placed again within seconds", async () => {
  const { cluster, api } = await startRuns();
  const [dead] = cluster.agents;
  dead.disconnect();
  await cluster.advance(100);
  // The relay responds to the standing poll with the first launch, which may have arrived.
  const [sent, unsent] = [await api.create({ command }), await api.create({ command })];
  await cluster.advance(6_000);
  const alive = await cluster.addAgent();
  await cluster.advance(1_000);
  expect([...alive.tasks.keys()].join()).toContain(`${unsent.id}_try2`);
  expect([alive.tasks.size, (await api.get(sent.id)).state]).toEqual([1, "RUNNING"]);
});
