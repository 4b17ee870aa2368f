/** Puts a service's problem into words, and looks for its first cause. */

import { PROBLEMS, sentenceOf } from "../../../protocol/records/problems.ts";
import { timeOf } from "../../../protocol/records/records.ts";
import {
  type ProblemCode,
  type ServiceProblem,
  someOf,
} from "../../../protocol/services/problems.ts";
import { dependenciesOf, instancesOf } from "../../../protocol/services/run-spec.ts";
import { isPartial } from "../../../sdk/views/service.ts";
import { unreachable } from "../../../std/assert.ts";
import { formatCount } from "../../../std/readable.ts";
import { isInProject } from "../model/project.ts";
import { agentsOf } from "./facts/reach.ts";
import { siblingsOf } from "./facts/shared-volumes.ts";
import { linkFaults, requestFaults } from "./facts/signals.ts";
import { hasAnyVolume } from "./facts/writers.ts";
import { crashLoopText, failureClause } from "./instances/backoff.ts";
import { relapsingUntilMs } from "./instances/relapses.ts";
import { whyStuck } from "./instances/stuck.ts";
import { type Replicas, replicasOf } from "./lifecycle/replicas.ts";
import type { Problem } from "./rows/problems.ts";
import type { Definition, TargetRow } from "./rows.ts";
import { servicesBelow } from "./selectors.ts";
import { causeOf, maySeeBoth } from "./shared-causes.ts";
import type { State } from "./state.ts";
import { whyUnfinished, whyWaiting } from "./why.ts";

const AGENTS_MAX = 20;
const AFTER_UPDATE_MS = 600_000;

/** The lower, the less likely it is that another service has caused the symptom. */
const DEPTHS: Readonly<Record<ProblemCode, number>> = {
  ...{ lost: 0, interrupted: 0, stuck: 0, network: 0 },
  ...{ down: 1, crashing: 1, unhealthy: 2, degraded: 2 },
  ...{ requests_fail: 3, requests_hang: 3, requests_partial: 3 },
};

interface Suspect {
  readonly service: Definition;
  readonly problem: Problem;
}

export function diagnose(state: State, replicas: Replicas, problem: Problem): ServiceProblem {
  const { target, definition, unsettled, all, nowMs } = replicas;
  const { spec } = definition;
  const links = linkFaults(state, spec);
  const first = firstCause(state, { service: definition, problem });
  const other = first
    ? `The likely cause is ${first.service.id}, which ${phraseOf(first.problem.code)}. ` +
      ownText(state, replicasOf(state, first.service.id, nowMs), first.problem.code)
    : (stoppedText(state, definition, problem) ?? updateText(definition, problem));
  const agentIds = new Set([
    ...links.flatMap((it) => it.agentIds),
    ...(target.lastFailure && target.lastFailure.atMs >= problem.sinceMs
      ? [target.lastFailure.agentId]
      : []),
    ...[...unsettled, ...all.slice(0, AGENTS_MAX)].flatMap(({ site }) => site?.agentId ?? []),
    ...(isInProject(spec) ? agentsOf(state, spec).all : []),
  ]);
  return {
    id: target.id,
    code: problem.code,
    since: timeOf(problem.sinceMs),
    summary: sentenceOf(`service.${problem.code}`, { id: target.id }),
    cause: [...links.map(({ text }) => text), other].filter(Boolean).join(" ") || undefined,
    cause_id: first?.service.id,
    why: ownText(state, replicas, problem.code),
    agent_ids: stuckText(state, replicas) ? [] : [...agentIds].slice(0, AGENTS_MAX),
  };
}

function phraseOf(code: ProblemCode): string {
  return PROBLEMS[`service.${code}`].sentence.replace("Service {id} ", "");
}

/** `others`: the services that the alert stands for too. */
export function problemText(
  { summary, why, cause }: ServiceProblem,
  others: readonly TargetRow[] = [],
): string {
  const count = formatCount(others.length, "other service has", "other services have");
  const ids = someOf(others.map(({ id }) => id).sort());
  const shared = others.length > 0 && `${count} the same cause, and no separate alert: ${ids}.`;
  return [`${summary}.`, why, cause, shared].filter(Boolean).join(" ");
}

function ownText(state: State, replicas: Replicas, code: ProblemCode): string {
  const { target, unsettled, nowMs } = replicas;
  const cause = causeOf(state, replicas, code);
  if (cause?.type === "LAUNCH" && !target.backoff?.isCrashLoop)
    return `It cannot start on ${target.lastFailure?.hostname}: ${cause.text}.`;
  switch (code) {
    case "lost":
    case "stuck": {
      const host = unsettled.find((it) => it.lostSinceMs !== undefined)?.site?.hostname;
      return (
        stuckText(state, replicas) ??
        `Agent ${host} is unreachable. ${whyUnfinished(state, target.id, nowMs)}`
      );
    }
    case "down":
    case "unhealthy":
    case "interrupted":
      return whyWaiting(state, target.id, nowMs) ?? unplacedText(state, replicas);
    case "degraded":
      return nowMs < relapsingUntilMs(replicas)
        ? ownText(state, replicas, "crashing")
        : whyUnfinished(state, target.id, nowMs);
    case "crashing":
      return target.backoff?.isCrashLoop ? crashLoopText(target) : relapseText(replicas);
    case "network":
      return "";
    case "requests_fail":
    case "requests_hang":
    case "requests_partial":
      return requestFaults(state, target.id, code === "requests_partial" ? "PART" : undefined)
        .map(({ text }) => text)
        .join(" ");
    default:
      return unreachable(code);
  }
}

/** What stopped the instance, such as a dead Docker daemon, may also keep its agent from offers. */
function unplacedText(state: State, { target, nowMs }: Replicas): string {
  const { lastFailure, problem } = target;
  const why = whyUnfinished(state, target.id, nowMs);
  if (!lastFailure || lastFailure.atMs < (problem?.sinceMs ?? nowMs)) return why;
  return `${why.replace(/\.$/, "")}${failureClause(lastFailure)}.`;
}

/** It names the agent, and ends with the command that frees the instance. */
function stuckText(state: State, replicas: Replicas): string | undefined {
  const { unsettled, nowMs } = replicas;
  const stuck = unsettled.find((it) => whyStuck({ state, nowMs }, replicas, it));
  return stuck && whyStuck({ state, nowMs }, replicas, stuck);
}

function relapseText({ target: { id, relapses, lastFailure }, all }: Replicas): string {
  const count = `It has failed ${relapses?.count} times in quick succession`;
  if (lastFailure && lastFailure.atMs >= (relapses?.lastMs ?? 0))
    return `${count}${failureClause(lastFailure)}. See: rimrock service logs ${id} --failed`;
  const checks = all.flatMap(({ launch }) => launch?.tasks.flatMap(({ health }) => health) ?? []);
  const cause = checks.find((it) => it.lastFailureCause)?.lastFailureCause?.replace(/\.$/, "");
  return `${count}, last in its health check${cause ? `: ${cause}` : ""}.`;
}

/** Follows the failing services that each one needs, to the last. Undefined if it needs none. */
function firstCause(state: State, start: Suspect): Suspect | undefined {
  const seen = new Set([start.service.id]);
  let last = start;
  while (DEPTHS[last.problem.code] > 0) {
    const { declared, siblings } = neededBy(state, last.service);
    const failing = (services: readonly Definition[]): Suspect[] =>
      services
        .flatMap((service) => {
          const problem = state.targets.get(service.id)?.problem;
          const isDown = problem && problem.clearedMs === undefined && !isPartial(problem.code);
          const isOwn = isDown && problem.code !== "network";
          const isNew = !seen.has(service.id) && maySeeBoth(start.service, service);
          return isOwn && isNew ? { service, problem } : [];
        })
        .sort(bySuspicion);
    const current = last;
    const isUpstream = (it: Suspect): boolean =>
      bySuspicion(it, current) < 0 && !dependenciesOf(it.service.spec).includes(current.service.id);
    const next = failing(declared)[0] ?? failing(siblings).find(isUpstream);
    if (next === undefined) break;
    seen.add(next.service.id);
    last = next;
  }
  return last === start ? undefined : last;
}

/** Compose files often omit `depends_on`, so a project's other services are suspects too. */
function neededBy(state: State, { spec }: Definition) {
  return {
    declared: dependenciesOf(spec).flatMap(
      (id) => state.services.get(id) ?? servicesBelow(state, id),
    ),
    siblings: isInProject(spec) ? siblingsOf(state, spec) : [],
  };
}

/** An app fails with its database far more often than the other way around. */
function bySuspicion(a: Suspect, b: Suspect): number {
  return (
    Number(hasAnyVolume(b.service.spec)) - Number(hasAnyVolume(a.service.spec)) ||
    DEPTHS[a.problem.code] - DEPTHS[b.problem.code] ||
    a.problem.sinceMs - b.problem.sinceMs
  );
}

/** A service that was stopped has no problem of its own, but may cause one. */
function stoppedText(state: State, service: Definition, { code }: Problem): string | undefined {
  if (DEPTHS[code] === 0) return undefined;
  const { declared, siblings } = neededBy(state, service);
  const stopped = [...declared, ...siblings].find(
    (it) => it.stoppedCount && instancesOf(it.spec) === 0 && maySeeBoth(service, it),
  );
  return (
    stopped &&
    `It may need ${stopped.id}, which is stopped. To start that, run "rimrock service start ${stopped.id}".`
  );
}

/** An update succeeds without a health check, even if the new version cannot serve. */
function updateText({ id, createdAt, revision }: Definition, { code, sinceMs }: Problem) {
  const afterMs = sinceMs - Date.parse(revision);
  if (!code.startsWith("requests_") || revision === createdAt) return undefined;
  if (afterMs < 0 || afterMs > AFTER_UPDATE_MS) return undefined;
  return `This began just after an update. Check that the new version listens on its port, or run "rimrock service rollback ${id}".`;
}
