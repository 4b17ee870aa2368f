/**
 * Retires an agent. Nothing is stored: each step follows from what the agent still has, so
 * repeating the operation continues it. The drain comes last, because after a failed move the
 * services must be able to start again where they were.
 */

import { agentLabel, shortId } from "../../protocol/ids.ts";
import { DRAIN_SECONDS_MAX } from "../../protocol/limits.ts";
import { formatSpan } from "../../std/readable.ts";
import { type HandOver, planHandOver, runCaddyOn, startSuccessor } from "../ingress/hand-over.ts";
import { fail, failIfAborted, failOption, type OperationCallbacks } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { riskOfCopy } from "../volume-operations/archive.ts";
import { moveVolume } from "../volume-operations/move.ts";
import { lossesOf, unlessMissing } from "./data.ts";
import { awaitDrained } from "./drain.ts";
import { type FoundAgent, findAgent } from "./find.ts";
import {
  type AtStake,
  DataLossError,
  dataObstacles,
  isAttached,
  lackOfDestination,
  type Remains,
  remainsOn,
  stepsOf,
} from "./remains.ts";
import { taskStepsOf } from "./task-steps.ts";

/** The options of `planRetirement`. */
export interface RetirementOptions {
  /** The hostname or ID of the agent to retire. */
  readonly agent: string;
  /** The hostname or ID of the agent that gets the volumes and Caddy. Default: one with room. */
  readonly to?: string | undefined;
  /** Gives up the data that cannot be moved. No response of `confirm` does that. */
  readonly discardData?: boolean | undefined;
  /** How long tasks may take to finish or move. Default: 10 minutes, or the current drain's. */
  readonly deadlineMs?: number | undefined;
}

/** The steps of a retirement that report their end. */
export type RetirementStep = "MOVE_VOLUME" | "STOP_CADDY" | "DRAIN";

/** `confirm` is asked only before Caddy stops, so that DNS records can be changed first. */
export interface RetirementCallbacks extends OperationCallbacks {
  /** Receives each step that has finished. Default: `onProgress`. */
  onStepDone?(line: string, step: RetirementStep): void;
}

/** The result of `planRetirement`. */
export interface RetirementPlan {
  /** The agent that `run` removes. */
  readonly agent: { readonly id: string; readonly hostname: string };
  /** What `run` does, as sentences. Empty if the agent is already retired. */
  readonly steps: readonly string[];
  /** What `discardData` gives up besides what the steps name, such as host paths. */
  readonly warnings: readonly string[];
  /** Equal for plans that move, pause and give up the same things. */
  readonly fingerprint: string;
  /** Throws if `run` would be refused, because of data or a service that cannot move. */
  check(): void;
  /** Resolves once the agent is removed. If it fails, or the plan is outdated, plan again. */
  run(): Promise<void>;
}

interface Retirement extends RetirementCallbacks {
  readonly operator: Operator;
  readonly agent: FoundAgent;
  readonly target: FoundAgent | undefined;
  readonly discardData: boolean;
  readonly deadlineMs: number | undefined;
}

/**
 * Plans to move an agent's volumes, ingress and services away, and to remove it permanently.
 * Nothing changes until `run`. The volumes' data passes through this process.
 */
export async function planRetirement(
  operator: Operator,
  options: RetirementOptions,
  callbacks: RetirementCallbacks = {},
): Promise<RetirementPlan> {
  const { deadlineMs = 0 } = options;
  if (!Number.isFinite(deadlineMs) || deadlineMs < 0 || deadlineMs > DRAIN_SECONDS_MAX * 1_000)
    failOption(`'deadlineMs' must be a number from 0 to ${DRAIN_SECONDS_MAX * 1_000}`);
  const { context, ingress: _, ...plan } = await survey(operator, options, callbacks);
  if (context === undefined) return { ...plan, run: async () => {} };
  return {
    ...plan,
    async run() {
      // A prompt may have been open for long.
      const now = await survey(operator, { ...options, agent: plan.agent.id }, callbacks);
      if (now.context === undefined) return;
      now.check();
      if (now.fingerprint !== plan.fingerprint)
        fail(`the data or ingress of ${plan.agent.hostname} has changed; review the new plan`);
      await retire(now.context, now.ingress);
    },
  };
}

interface Survey extends Omit<RetirementPlan, "run"> {
  /** Undefined if the agent is already retired. */
  readonly context?: Retirement;
  readonly ingress?: HandOver | undefined;
}

async function survey(
  operator: Operator,
  { agent: name, to, discardData, deadlineMs }: RetirementOptions,
  callbacks: RetirementCallbacks,
): Promise<Survey> {
  const agent = await findAgent(operator, name);
  const named = { id: agent.id, hostname: agent.hostname };
  if (agent.state === "GONE")
    return { agent: named, steps: [], warnings: [], fingerprint: "", check: () => {} };
  checkConnected(agent);
  const target = to === undefined ? undefined : await findAgent(operator, to);
  if (target?.id === agent.id) failOption("'to' must name another agent");
  if (target && target.state !== "ACTIVE") fail(`agent ${agentLabel(target)} is not active`);
  const context = {
    ...callbacks,
    operator,
    agent,
    target,
    deadlineMs,
    discardData: discardData === true,
  };
  const remains = await remainsOn(operator, agent, deadlineMs);
  const lack = target ? undefined : await lackOfDestination(operator, remains);
  const ingress = await planHandOver(operator, agent.hostname, target?.hostname);
  const ends = remains.movable.length > 0 ? [agent.id, target?.id ?? agent.id] : [];
  const risk = await riskOfCopy(operator, ends);
  const { unmovable, paths, movable } = remains;
  const { volumes, detached, foreign, repositories } = unmovable;
  const ids = [movable, volumes, detached].map((all) => all.map(({ id }) => id));
  const taskSteps = await taskStepsOf(operator, agent, deadlineMs);
  return {
    context,
    ingress,
    agent: named,
    steps: await stepsOf(operator, remains, { ingress, target: target?.hostname, taskSteps }),
    warnings: [
      ...(paths.length > 0 ? [`this gives up the host paths ${paths.join(", ")}`] : []),
      ...(risk ? [`warning: ${risk}`] : []),
    ],
    fingerprint: JSON.stringify([ingress, ids, foreign, repositories, paths, risk]),
    check() {
      checkData(context, { ...unmovable, paths, risk });
      checkCapacity(remains, agent);
      checkDrainable(agent, remains);
      if (lack) fail(lack);
    },
  };
}

/** The drain comes last, so what would make it fail or remove the agent is checked first. */
function checkDrainable(
  { id, hostname, drain, maintenance }: FoundAgent,
  { movable }: Remains,
): void {
  if (maintenance)
    fail(
      `${hostname} is scheduled for maintenance, so it cannot be drained; first run: rimrock maintenance cancel ${hostname}`,
    );
  if (drain?.mark_gone && movable.length > 0)
    fail(
      `the drain of ${hostname} would remove it before its volumes are moved; first run: rimrock agent reactivate ${shortId(id)}`,
    );
}

async function retire(context: Retirement, ingress: HandOver | undefined): Promise<void> {
  const { operator, signal } = context;
  const { id } = context.agent;
  const label = `agent ${agentLabel(context.agent)}`;
  failIfAborted(signal);
  // The old deadline could pass while the volumes move.
  if (context.agent.drain?.moving_until && context.deadlineMs !== undefined)
    await startDrain(context, context.agent.drain);
  if (ingress) await startSuccessor(context, ingress);
  await moveVolumes(context);
  if (ingress) await stopCaddy(context, ingress);
  checkCapacity(await checkedRemains(context), context.agent);
  const { service, drain } = await findAgent(operator, id);
  failIfAborted(signal);
  if (service !== "DRAINING" && service !== "DRAINED") await startDrain(context);
  const marksGone = drain?.mark_gone ?? false;
  const isDrained = await awaitDrained(context, { id, label, marksGone, untilMs: Infinity });
  if (!isDrained) failIfAborted(signal);
  reportDone(context, `${label} is drained`, "DRAIN");
  // A volume may have been created here before the drain began.
  const { unmovable } = await moveVolumes(context);
  const last = await findAgent(operator, id);
  if (last.state === "GONE") return;
  // The master lists other frameworks' volumes only while it has the agent.
  checkConnected(last);
  if (last.service !== "DRAINED") fail(`${label} was reactivated, so it is not removed`);
  // The plan has named the detached copies, apart from those that the moves have left.
  for (const loss of lossesOf({ ...unmovable, detached: [] }))
    context.onWarning?.(`this gives up ${loss}`);
  failIfAborted(signal);
  await operator.change({ type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: { value: id } } });
}

/** A second drain replaces all terms of the `current` one, so those are repeated. */
async function startDrain(
  { operator, agent, deadlineMs }: Retirement,
  current?: FoundAgent["drain"],
): Promise<void> {
  const { moving_until: kill, deadline: end, mark_gone } = current ?? {};
  await operator.drainAgent({
    agent_id: agent.id,
    deadline_seconds: deadlineMs === undefined ? undefined : deadlineMs / 1_000,
    max_grace_seconds: kill && end ? (Date.parse(end) - Date.parse(kill)) / 1_000 : undefined,
    mark_gone,
  });
}

function checkConnected(agent: FoundAgent): void {
  const { id, state, off } = agent;
  if (!off && state !== "UNREACHABLE" && state !== "STOPPED" && state !== "REMOVED") return;
  // After an import, the short ID of a removed agent may be that of a current one.
  const operand = state === "REMOVED" ? id : shortId(id);
  fail(
    `agent ${agentLabel(agent)} is not connected, so nothing can be moved from it; ` +
      `start it again, or see what is lost with it: rimrock agent gone ${operand}`,
  );
}

function checkData({ discardData }: Retirement, atStake: AtStake): void {
  if (!discardData && dataObstacles(atStake, "").length > 0) throw new DataLossError(atStake);
}

/** Data can appear at any time after the plan, so every new list is checked. */
async function checkedRemains(context: Retirement): Promise<Remains> {
  const remains = await remainsOn(context.operator, context.agent, context.deadlineMs);
  checkData(context, { ...remains.unmovable, paths: remains.paths });
  return remains;
}

/** The drain would wait until its deadline, and then stop such a service. */
function checkCapacity({ services }: Remains, agent: FoundAgent): void {
  const stuck = services.find((it) => it.is_stranded || (it.action === "move" && it.disrupted));
  if (stuck)
    fail(
      `${stuck.id} cannot move. ${stuck.message} Add capacity, or to accept that, first run: rimrock agent drain ${shortId(agent.id)} --wait`,
    );
}

/** Returns once a new list has no volume to move. */
async function moveVolumes(context: Retirement): Promise<Remains> {
  const { operator, target } = context;
  for (;;) {
    const remains = await checkedRemains(context);
    if (remains.movable.length === 0) return remains;
    for (const { id } of remains.movable) {
      // The volumes of a project move together, so this one may have left already.
      const volume = await operator.volumes.get(id).catch(unlessMissing);
      if (!volume || !isAttached(volume)) continue;
      failIfAborted(context.signal);
      const startMs = operator.clock.now();
      const { volumes } = await moveVolume(operator, volume.id, {
        ...context,
        agent: target?.id ?? "auto",
        confirm({ risk }) {
          // Only now is it known which agent "auto" has chosen.
          checkData(context, { risk });
          if (risk) context.onWarning?.(risk);
          return true;
        },
      });
      const span = formatSpan(operator.clock.now() - startMs);
      const line = `Moved ${volume.name} to ${volumes[0]?.hostname}, with a pause of at most ${span}`;
      reportDone(context, line, "MOVE_VOLUME");
    }
  }
}

async function stopCaddy(context: Retirement, { from, to }: HandOver): Promise<void> {
  failIfAborted(context.signal);
  const text = `Stop Caddy on ${from}? No DNS record may point there any more.`;
  if (context.confirm && !(await context.confirm({ text, affectsOthers: false })))
    fail(`Caddy still runs on ${from}; retire it again when the DNS records have changed`);
  await runCaddyOn(context, to);
  reportDone(context, `Caddy now runs on ${to.join(", ")}`, "STOP_CADDY");
}

function reportDone(context: Retirement, line: string, step: RetirementStep): void {
  if (context.onStepDone) context.onStepDone(line, step);
  else context.onProgress?.(line);
}
