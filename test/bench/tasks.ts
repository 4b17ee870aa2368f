/**
 * What a framework feels: from ACCEPT to TASK_RUNNING, from a task's end to the next offer, tasks a
 * second.
 */
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { endEverything, startCluster } from "../e2e/harness.ts";
import { BenchFramework } from "./bench-framework.ts";
import type { Benchmark, Figure, Measured } from "./figure.ts";
import { RawFramework } from "./raw-framework.ts";

const toRunning: Figure = {
  name: "ACCEPT sent → TASK_RUNNING received (true, process, through the front door)",
  unit: "ms",
  mesos: "54",
};
const toRunningPlainly: Figure = {
  name: "ACCEPT sent → TASK_RUNNING received, by a client that sends one call after the other",
  unit: "ms",
};
const toOffer: Figure = {
  name: "task finished → its resources offered again",
  unit: "ms",
  mesos: "853",
};
const inSequence: Figure = {
  name: "tasks one after the other, one framework, one agent",
  unit: "tasks/s",
  mesos: "1.1",
};
const burst: Figure = {
  name: "ACCEPT of 20 tasks → all TASK_RUNNING, one agent",
  unit: "ms",
  mesos: "779",
};

export const tasks: Benchmark = {
  name: "tasks",
  comparable: true,
  async measure({ root }): Promise<readonly Measured[]> {
    const cluster = await startCluster({ agents: 1, root });
    try {
      const framework = new BenchFramework(cluster.url);
      const sequence = await oneAfterTheOther(framework);
      const bursts = await inBursts(framework);
      await framework.end();
      const plainly = await oneCallAfterTheOther(cluster.url);
      return [
        ...sequence,
        { figure: burst, samples: bursts },
        { figure: toRunningPlainly, samples: plainly },
      ];
    } finally {
      await endEverything();
    }
  },
};

/** Each task is launched on the offer that the end of the one before brought. */
async function oneAfterTheOther(framework: BenchFramework): Promise<Measured[]> {
  const [running, offered, perSecond]: number[][] = [[], [], []];
  // Four processes have to compile what is hot: their first hundred tasks are not what they will
  // do.
  const [warmUp, rounds, perRound] = [100, 8, 10];
  let { offer } = await framework.offer(0.01);
  let roundStartMs = performance.now();
  for (let n = 0; n < warmUp + rounds * perRound; n++) {
    const id = `seq-${n}`;
    const acceptMs = performance.now();
    await framework.launch(offer, [{ id, command: "true" }]);
    const runningMs = await framework.reached(id, "TASK_RUNNING");
    const finishedMs = await framework.reached(id, "TASK_FINISHED");
    const next = await framework.offer(0.01);
    offer = next.offer;
    if (n >= warmUp) {
      running?.push(runningMs - acceptMs);
      // The offer may come before the update that reports the end: then it cost nothing.
      offered?.push(Math.max(0, next.atMs - finishedMs));
      if ((n - warmUp + 1) % perRound === 0) {
        perSecond?.push((perRound * 1_000) / (performance.now() - roundStartMs));
      }
    }
    if ((n - warmUp + 1) % perRound === 0) roundStartMs = performance.now();
  }
  await framework.launch(offer, []);
  return [
    { figure: toRunning, samples: running ?? [] },
    { figure: toOffer, samples: offered ?? [] },
    { figure: inSequence, samples: perSecond ?? [] },
  ];
}

/** On one connection. RUNNING comes after STARTING is acknowledged, and each answer is awaited. */
async function oneCallAfterTheOther(master: string): Promise<number[]> {
  const framework = new RawFramework(master, 1);
  await framework.subscribe(["plain"]);
  const samples: number[] = [];
  const [warmUp, rounds] = [40, 80];
  for (let n = 0; n < warmUp + rounds; n++) {
    const [offer = ""] = await framework.takeOffers(1);
    const task = plainTask(`plain-${n}`, framework.agentOf(offer));
    const operations = [{ type: "LAUNCH", launch: { task_infos: [task] } } as const];
    const accept = { offer_ids: [{ value: offer }], operations, filters: { refuse_seconds: 0 } };
    const acceptMs = performance.now();
    await framework.call({ type: "ACCEPT", accept });
    for (let isOver = false; !isOver;) {
      const { status, atMs } = await framework.takeUpdate();
      const { task_id, uuid, state } = status;
      if (state === "TASK_RUNNING" && n >= warmUp) samples.push(atMs - acceptMs);
      // It goes back as it came: as text.
      const acknowledge = { agent_id: task.agent_id, task_id, uuid: uuid ?? new Uint8Array() };
      await framework.call({ type: "ACKNOWLEDGE", acknowledge });
      isOver = state === "TASK_FINISHED";
    }
  }
  await framework.call({ type: "TEARDOWN" });
  framework.close();
  return samples;
}

function plainTask(id: string, agentId: string): mesos.TaskInfo {
  const allocation_info = { role: "plain" };
  const scalar = (name: string, value: number): mesos.Resource => {
    return { name, type: "SCALAR", scalar: { value }, allocation_info };
  };
  return {
    name: id,
    task_id: { value: id },
    agent_id: { value: agentId },
    resources: [scalar("cpus", 0.01), scalar("mem", 1)],
    command: { value: "true" },
  };
}

async function inBursts(framework: BenchFramework): Promise<number[]> {
  const samples: number[] = [];
  for (let round = 0; round < 14; round++) {
    const { offer } = await framework.offer(0.9);
    const infos = Array.from({ length: 20 }, (_, n) => ({
      id: `burst-${round}-${n}`,
      command: "sleep 0.3",
    }));
    const acceptMs = performance.now();
    await framework.launch(offer, infos);
    const times = await Promise.all(infos.map(({ id }) => framework.reached(id, "TASK_RUNNING")));
    if (round > 3) samples.push(Math.max(...times) - acceptMs);
    await Promise.all(infos.map(({ id }) => framework.reached(id, "TASK_FINISHED")));
  }
  return samples;
}
