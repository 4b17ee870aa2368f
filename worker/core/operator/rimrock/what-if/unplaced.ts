/** Explains why the remaining tasks of a trial found no place. */
import { defined } from "../../../../std/assert.ts";
import type { AgentRow } from "../../../state/rows.ts";
import type { MasterState } from "../../../state/state.ts";
import { agentScene, explain, freeWithoutOffers, type Scene, sceneOf } from "../why/explain.ts";
import type { Explained } from "../why/finding.ts";
import { Groups } from "../why/groups.ts";
import { problemOf } from "../why/question.ts";
import { carve } from "./carve.ts";
import type { Placed } from "./place-tasks.ts";

/** Agents examined for all wishes together; a trial has to fit into one turn. */
const AGENTS_MOST = 500;

export interface Unplaced {
  readonly groups: readonly Explained[];
  /** How many more tasks would run if other clients declined their offers. */
  readonly ifDeclined: number;
}

/** Returns one entry for each of `all`. */
export function unplaced(
  state: MasterState,
  nowMs: number,
  all: readonly Placed[],
  seen: MasterState,
): readonly Unplaced[] {
  const lacking = all.filter(({ wish, count }) => count < wish.count);
  const none = { groups: [], ifDeclined: 0 };
  if (lacking.length === 0) return all.map(() => none);
  const scene = atOnce(sceneOf(state, nowMs, seen));
  const agents = state.tables.agent.rows().slice(0, Math.ceil(AGENTS_MOST / lacking.length));
  return all.map((placed) => (lacking.includes(placed) ? lack(scene, placed, agents) : none));
}

function lack(
  scene: Scene,
  { frameworkId, wish, count }: Placed,
  agents: readonly AgentRow[],
): Unplaced {
  const { state, nowMs, nameOf } = scene;
  const { role, shape } = wish;
  const framework = defined(state.tables.framework.get(frameworkId), "the framework exists");
  const wishing = { ...framework, offerMinimums: [{ role, anyOf: [shape] }] };
  const problem = problemOf(framework, role, nowMs);
  const asker = { framework: wishing, role, problem };
  const missing = wish.count - count;
  const groups = new Groups(nameOf);
  const client = { frameworkId, role };
  if (problem !== undefined) {
    groups.add(problem, undefined, client);
    return { groups: groups.list(), ifDeclined: 0 };
  }
  let ifDeclined = 0;
  for (const agent of agents) {
    const place = agentScene(scene, agent);
    const finding = explain(scene, asker, place);
    const { id, hostname } = agent;
    groups.add(finding, { id, hostname }, client);
    const isOfferedToOther =
      "holder" in finding && finding.reason !== "IN_USE" && finding.reason !== "HELD_FOR_CLAIM";
    if (!isOfferedToOther) continue;
    ifDeclined += carve(freeWithoutOffers(place), shape, missing - ifDeclined).tasks.length;
  }
  return { groups: groups.list(), ifDeclined };
}

function atOnce<T>(work: Generator<undefined, T>): T {
  for (;;) {
    const { done, value } = work.next();
    if (done === true) return value;
  }
}
