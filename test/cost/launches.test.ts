/**
 * What a launch by an unmodified framework costs as deployed: the production master, relays and
 * mergers on virtual time, with polling agents.
 *
 * If a count has grown, find the new write or call, and let it share a commit or a batch that
 * exists (decision 29). If one has fallen, lower its limit.
 */
import { expect, test } from "vitest";
import { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import { CallRouter } from "../../worker/objects/call-router.ts";
import { clusterOf } from "../../worker/objects/stubs.ts";
import { withoutTaskText } from "../../worker/protocol/link/task-text.ts";
import { RecordDecoder } from "../../worker/protocol/wire/record-io.ts";
import { Merger } from "../../worker/relay/merger.ts";
import { Batcher } from "../../worker/std/batcher.ts";
import { prng } from "../../worker/std/prng.ts";
import { PaperTasks } from "../bench/paper-agents/tasks.ts";
import { faultyStore } from "../control-plane/checked-store.ts";

const CONNECTIONS = 64;
const SYNC_MS = 2;
const resources = [
  { name: "cpus", type: "SCALAR", scalar: { value: 1 } },
  { name: "mem", type: "SCALAR", scalar: { value: 128 } },
];

/** `delayMs`: how long a request that is sent now takes to reach its object. */
function start(delayMs: (nowMs: number) => number) {
  const counted = { commits: 0, requests: 0 };
  const syncMs = () => {
    counted.commits++;
    return SYNC_MS;
  };
  const pause = (durationMs) => new Promise<void>((done) => plane.clock.after(durationMs, done));
  const network = (call) => pause(1).then(call);
  const plane = new ControlPlane({
    openStore: faultyStore({ syncMs, failsWrite: () => false, survivors: () => 0, onDurable() {} }),
    network,
  });
  const master = () => plane.master.stub();
  const callMaster = (calls) => network(() => master().applyMerged(calls));
  const mergers = new Map();
  const relay = (id) =>
    mergers.get(id) ?? mergers.set(id, new Merger({ callMaster, pause })).get(id);
  const router = new CallRouter(() => plane.clock.nowMs);
  return {
    plane,
    master: clusterOf({ master, relay }, { hasAddress: true, router }).master,
    request: (send) => {
      counted.requests++;
      return pause(delayMs(plane.clock.nowMs)).then(send);
    },
    counts: () => ({
      ...counted,
      rows: plane.store.rowsWritten + plane.relayRowsWritten + plane.master.billed.alarmsSet,
      masterCalls: plane.master.billed.requests,
    }),
  };
}

async function runAgent({ plane, master, request }, hostname) {
  const session_id = crypto.randomUUID();
  const registration = {
    ...{ protocol_version: 1, session_id, ip: "127.0.0.1", version: "1.12.0", last_command: 0n },
    agent_info: { hostname, resources },
  };
  const { reply } = await master.apply({}, { type: "AGENT_REGISTER", request: registration });
  const [relay, agent_id] = [plane.cluster.relay(reply.relayId), { value: reply.agentId }];
  const tasks = new PaperTasks({ taskMs: Infinity, counts: {}, onFinished() {} });
  let acknowledged_command = 0n;
  for (let poll_number = 1; ; poll_number++) {
    const poll = { agent_id, session_id, poll_number, acknowledged_command };
    const { commands } = await request(() => relay.poll(reply.relayId, poll));
    for (const { number, run_task } of commands.map(withoutTaskText)) {
      acknowledged_command = number ?? acknowledged_command;
      if (run_task === undefined) continue;
      tasks.launch(run_task, number);
      const report = { agent_id, session_id, report_number: 1, ...tasks.takeReport(agent_id) };
      // A real agent stores the task before it polls, and reports later.
      plane.clock.after(2, () => request(() => relay.report(reply.relayId, report, 500)));
    }
  }
}

/** Launches a task on every offer. `onRunning` follows each acknowledgement of TASK_RUNNING. */
async function runFramework({ master, request }, onRunning) {
  const subscribe = { framework_info: { user: "root", name: "plain" } };
  const stream = await master.subscribe({}, { type: "SUBSCRIBE", subscribe }, "application/json");
  const streamId = stream.headers.get("Mesos-Stream-Id");
  let framework_id: unknown;
  const calls = new Batcher({
    inFlightMax: CONNECTIONS,
    itemsMax: 1,
    send: async ([{ state, ...call }], done) => {
      const input = { type: "SCHEDULER_CALL", streamId, call: { framework_id, ...call } };
      await request(() => master.apply({}, input));
      if (state === "TASK_RUNNING") onRunning();
      done();
    },
  });
  const decoder = new RecordDecoder(2 ** 24);
  for await (const piece of stream.body) {
    for (const record of decoder.push(piece).records) {
      const { subscribed, offers, update } = JSON.parse(Buffer.from(record).toString());
      framework_id ??= subscribed.framework_id;
      for (const { id, agent_id } of offers?.offers ?? []) {
        const task = { name: "t", task_id: id, agent_id, resources, command: { value: "cat" } };
        const operations = [{ type: "LAUNCH", launch: { task_infos: [task] } }];
        calls.add([{ type: "ACCEPT", accept: { offer_ids: [id], operations } }]);
      }
      if (update === undefined) continue;
      const { agent_id, task_id, uuid, state } = update.status;
      const acknowledge = { agent_id, task_id, uuid: Buffer.from(uuid, "base64") };
      calls.add([{ type: "ACKNOWLEDGE", acknowledge, state }]);
    }
  }
}

/** The counts for one launch, and the virtual time for all. */
async function launch(agents: number, delayMs: (nowMs: number) => number) {
  const cluster = start(delayMs);
  const { clock } = cluster.plane;
  const fail = (error) => clock.fail(error);
  for (let at = 0; at < agents; at++) runAgent(cluster, `agent-${at}`).catch(fail);
  await clock.runUntil(clock.nowMs + 5_000);
  const [before, beganMs] = [cluster.counts(), clock.nowMs];
  let [running, endedMs] = [0, 0];
  runFramework(cluster, () => ([running, endedMs] = [running + 1, clock.nowMs])).catch(fail);
  await clock.runUntil(clock.nowMs + 15_000);
  expect(running).toBe(agents);
  const counts = Object.entries(cluster.counts()).map(([name, count]) => [
    name,
    (count - before[name]) / agents,
  ]);
  return { ...Object.fromEntries(counts), totalMs: endedMs - beganMs };
}

function distant() {
  const random = prng(1);
  return () => 20 + random.below(20);
}

/** One thread serves all requests in turn. */
function saturated(requestMs: number) {
  let freeMs = 0;
  return (nowMs) => {
    freeMs = Math.max(freeMs, nowMs) + requestMs;
    return freeMs - nowMs;
  };
}

test.each([
  // The times show that no batch waits for more while the cluster is quiet.
  ["a lone launch", 1, () => 1, { rows: 4, commits: 6, masterCalls: 5, totalMs: 18 }],
  ["5 launches", 5, () => 1, { rows: 1.4, commits: 2, masterCalls: 3.6, totalMs: 32 }],
  ["20 launches", 20, () => 1, { rows: 0.35, commits: 0.5, masterCalls: 3.15, totalMs: 56 }],
  ["600 launches from afar", 600, distant(), { rows: 0.17, commits: 0.18, masterCalls: 0.39 }],
  ["600 queued launches", 600, saturated(0.4), { rows: 0.18, commits: 0.17, masterCalls: 0.33 }],
])("the counts of %s stay within their limits", async (_, agents, delayMs, limits) => {
  const counts = await launch(agents, delayMs);
  // Three scheduler calls, a report, and a poll after the launch and after its acknowledgements.
  expect.soft(counts.requests).toBe(6);
  for (const [name, limit] of Object.entries(limits))
    expect.soft(counts[name], name).toBeLessThanOrEqual(limit);
});
