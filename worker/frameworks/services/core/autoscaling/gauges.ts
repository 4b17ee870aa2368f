/**
 * Tells agents what to measure in a service's tasks: for its own pool, and for the pools whose
 * demand commands it runs. A message may be lost, so it is repeated until an update confirms it.
 */

import type { Gauge } from "../../../../protocol/rimrock/checks.ts";
import { encodeJson } from "../../../../protocol/wire/json.ts";
import { encodeUtf8 } from "../../../../protocol/wire/utf8.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { textHash } from "../../../../std/text-hash.ts";
import { busyGauge, cpuGauge } from "../../model/pool.ts";
import { putInstance } from "../lifecycle/instances.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { hasGauges } from "../rows/instance-facts.ts";
import type { DemandSource, InstanceRow, Task } from "../rows.ts";
import { isInformed } from "../selectors.ts";
import type { Turn } from "../turn.ts";
import { allowedGauges, askRights } from "./demand-rights.ts";
import { measuredDemand, measuringInstance, poolsFedBy, sourceProblem } from "./pool-readings.ts";

const REPEAT_MS = 5_000;
/** An agent of an earlier release never answers, and may be upgraded at any time. */
const REPEAT_MAX_MS = 600_000;

export function setGauges(turn: Turn, replicas: Replicas): void {
  const { state } = turn;
  const { target, definition, all } = replicas;
  const isConcerned =
    target.pool !== undefined ||
    state.index.poolsOfSource.has(target.id) ||
    replicas.unsettled.some(hasGauges);
  if (!isConcerned) return;
  const measuring = measuringInstance(all);
  const demands: DemandSource[] = [];
  for (const { id: poolId, pool } of poolsFedBy(state, target.id)) {
    const source = pool?.source;
    if (source === undefined) continue;
    if (measuring && !sourceProblem(state, measuring, { poolId, source })) demands.push(source);
    if (!isSameJson(pool?.measured, measuredDemand(state, poolId, source))) turn.dirty.add(poolId);
  }
  if (!isInformed(state)) return;
  const [busy, load] = [busyGauge(definition.spec) ?? [], cpuGauge(definition.spec) ?? []];
  for (const instance of all) {
    const { launch } = instance;
    if (launch === undefined || launch.stop || instance.lostSinceMs !== undefined) continue;
    const sources = instance === measuring ? demands : [];
    // The CPU time that an instance takes to start is not load.
    const cpu = launch.isProved ? load : [];
    const tasks = launch.tasks.map((task, index) => {
      if (index > 0) return request(turn, instance, task, [cpu].flat());
      const gauges = [busy, cpu, allowedGauges(task, sources)].flat();
      return request(turn, instance, askRights(turn, instance, task, sources), gauges);
    });
    if (tasks.some((task, index) => task !== launch.tasks[index]))
      putInstance(turn, { ...instance, launch: { ...launch, tasks } });
  }
}

/** When the unconfirmed requests are repeated, and rights are checked again. */
export function gaugeTimesOf({ unsettled }: Replicas): readonly number[] {
  return unsettled
    .filter(hasGauges)
    .flatMap(({ launch }) => launch?.tasks ?? [])
    .flatMap(({ gaugeRequest, rights }) => [gaugeRequest, rights].flatMap((it) => it?.dueMs ?? []));
}

/** Returns `task` itself if there is nothing to do. */
function request(turn: Turn, { site }: InstanceRow, task: Task, gauges: readonly Gauge[]): Task {
  if (task.state !== "TASK_RUNNING" || site === undefined) return task;
  const digestOf = (named: readonly { readonly name: string }[]): number =>
    textHash(named.map(({ name }) => name).join("\n"));
  const digest = digestOf(gauges);
  const { gaugeRequest: sent } = task;
  if (digest === digestOf(task.gauges?.readings ?? []))
    return sent ? { ...task, gaugeRequest: undefined } : task;
  const isRepeated = sent?.digest === digest;
  if (isRepeated && turn.nowMs < sent.dueMs) return task;
  const task_id = { value: task.id };
  const data = encodeUtf8(encodeJson("rimrock.checks.SetGauges", { task_id, gauges }));
  const message = { agent_id: { value: site.agentId }, executor_id: task_id, data };
  turn.effects.push({ type: "CALL", call: { type: "MESSAGE", message } });
  const tries = isRepeated ? sent.tries + 1 : 1;
  const dueMs = turn.nowMs + Math.min(REPEAT_MS * 2 ** (tries - 1), REPEAT_MAX_MS);
  return { ...task, gaugeRequest: { digest, tries, dueMs } };
}
