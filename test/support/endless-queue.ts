/**
 * Another team's endless queue of batch tasks that never end. It takes whatever becomes free, so
 * a service that lets go of its CPUs for a moment stays down.
 *
 * RIMROCK_FULL: `yes` or `no` overrides whether a simulator or benchmark has the queue.
 */
import type { RunDefinition } from "../../worker/protocol/runs/runs.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { Scheduler } from "../../worker/sdk/index.ts";
import { takeResources } from "../../worker/sdk/resources.ts";
import { prng } from "../../worker/std/prng.ts";
import type { TestBed } from "../network/bed.ts";

export const QUEUE_NAME = "endless";
export const QUEUE_COMMAND = "exec sleep 36000";
/** More resources on an agent end the filter. */
export const QUEUE_FILTERS = { refuse_seconds: 3_600 };
const MEM = 16;

export interface QueueShape {
  readonly kind: "runs" | "spare runs" | "Mesos framework";
  readonly role: string;
  readonly cpus: number;
  readonly command: string;
}

export function isFull(byDefault: boolean): boolean {
  const { RIMROCK_FULL: wanted } = process.env;
  if (wanted && wanted !== "yes" && wanted !== "no")
    throw new Error(`RIMROCK_FULL is '${wanted}', but must be yes or no`);
  return wanted ? wanted === "yes" : byDefault;
}

/** Simulators decide other things by `seed % 2`, so odd and even seeds both get the queue. */
export function isFullSeed(seed: number): boolean {
  return isFull(seed % 4 < 2);
}

/** `role` is that of the services, and `sizes` are the CPUs that a task may have. */
export function queueShape(seed: number, role: string, sizes: readonly number[]): QueueShape {
  const random = prng(Math.imul(seed, 0x85ebca6b));
  const pick = <T>(choices: readonly T[]) => choices[random.below(choices.length)];
  return {
    kind: pick(["runs", "spare runs", "Mesos framework"] as const),
    role: pick([role, "lab"]),
    cpus: pick(sizes),
    command: QUEUE_COMMAND,
  };
}

export function shapeText({ kind, role, cpus }: QueueShape): string {
  return `${kind} in role ${role}, ${cpus} CPUs a task`;
}

export function queueRun({ kind, role, cpus, command }: QueueShape): RunDefinition {
  const spare = kind === "spare runs";
  return { name: QUEUE_NAME, command, role, cpus, mem: MEM, instances: 1_000, retries: 100, spare };
}

export function queueFramework({ role }: QueueShape): mesos.FrameworkInfo {
  return {
    ...{ name: QUEUE_NAME, user: "root", roles: [role], checkpoint: true, failover_timeout: 3_600 },
    capabilities: [{ type: "MULTI_ROLE" }, { type: "PARTITION_AWARE" }],
  };
}

/** As many as fit. A polite framework leaves the reservations of its role's services alone. */
export function queueTasks({ cpus, command }: QueueShape, offer: mesos.Offer): mesos.TaskInfo[] {
  const tasks: mesos.TaskInfo[] = [];
  let rest = (offer.resources ?? []).filter((it) => !it.reservation && !it.reservations?.length);
  for (;;) {
    const take = takeResources(rest, { cpus, mem: MEM });
    if (!take.ok) return tasks;
    rest = take.rest;
    tasks.push({
      name: QUEUE_NAME,
      task_id: { value: `${offer.id.value}.${tasks.length}` },
      agent_id: offer.agent_id,
      resources: take.taken,
      command: { value: command, shell: true },
    });
  }
}

/** On a real cluster. The function that it returns ends the queue. */
export async function startQueue(
  { url, token, operator }: TestBed,
  shape: QueueShape,
): Promise<() => Promise<unknown>> {
  if (shape.kind !== "Mesos framework") {
    const { id } = await operator.runs.create(queueRun(shape));
    return () => operator.runs.kill(id);
  }
  const framework = queueFramework(shape);
  const scheduler = new Scheduler({ master: url, credentials: { token }, framework });
  const running = scheduler.run({
    async OFFERS({ offers }) {
      for (const offer of offers) {
        const tasks = queueTasks(shape, offer);
        if (tasks.length > 0) await scheduler.launch(offer, tasks);
        else await scheduler.decline({ offer_ids: [offer.id], filters: QUEUE_FILTERS });
      }
    },
  });
  return () => Promise.all([scheduler.teardown(), running]);
}
