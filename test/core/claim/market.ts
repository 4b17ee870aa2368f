/** A master with scripted frameworks that claim. Every turn checks the invariants. */
import { type ClaimStanding, claimStandings } from "../../../worker/core/claim/standing.ts";
import type { OfferRow, TaskRow } from "../../../worker/core/state/rows.ts";
import type * as sharing from "../../../worker/protocol/rimrock/sharing.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { quantitiesOf } from "../../../worker/resources/quantities.ts";
import { defined } from "../../../worker/std/assert.ts";
import { commands } from "../../scenarios/commands.ts";
import { resourceMessages, World } from "../../scenarios/world.ts";

export interface Work {
  readonly cpus: number;
  readonly limitSeconds?: number | undefined;
  readonly endless?: boolean;
  readonly ports?: string | undefined;
  readonly terms?: sharing.TaskTerms;
}

/** Each framework has the role of its own name. */
export class Market extends World {
  #tasks = 0;

  constructor(agents: number, frameworks: readonly string[], settings = {}) {
    super(settings);
    for (let n = 1; n <= agents; n++) this.say(`agent a${n} cpus=4 ports=[31000-31009]`);
    for (const name of frameworks) this.subscribe(name);
  }

  /** Runs a line of a transcript. */
  say(line: string): string {
    const [word = "", ...rest] = line.split(" ");
    const pairs = rest.filter((it) => it.startsWith("--")).map((it) => it.slice(2).split("="));
    const options = new Map(pairs.map(([name = "", value = ""]) => [name, value]));
    const args = rest.filter((it) => !it.startsWith("--"));
    return defined(commands[word], word)(this, { args, options }).join("\n");
  }

  subscribe(name: string): void {
    this.say(`framework ${name} --roles=${name} --failover=100000`);
  }

  request(name: string, rimrock: sharing.Requests): string {
    return this.call(name, { type: "REQUEST", request: { rimrock } }).join("\n");
  }

  /** Replaces the framework's claims by one, "c": by default for one whole agent. */
  claim(name: string, claim: Partial<sharing.Claim> = {}): string {
    return this.request(name, {
      claims: [{ id: "c", role: name, resources: { cpus: 4 }, ...claim }],
    });
  }

  quota(role: string, part: "limits" | "guarantees", cpus: number): void {
    const update_quota = {
      force: true,
      quota_configs: [{ role, [part]: { cpus: { value: cpus } } }],
    };
    this.say(`operator ${JSON.stringify({ type: "UPDATE_QUOTA", update_quota })}`);
  }

  weight(role: string, weight: number): void {
    const update_weights = { weight_infos: [{ role, weight }] };
    this.say(`operator ${JSON.stringify({ type: "UPDATE_WEIGHTS", update_weights })}`);
  }

  priority(role: string, priority: number): void {
    const set_priorities = { priorities: [{ role, priority }] };
    this.say(`own ${JSON.stringify({ type: "SET_PRIORITIES", set_priorities })}`);
  }

  policy(policy: string): string {
    return this.say(`own ${JSON.stringify({ type: "SET_POLICY", set_policy: { policy } })}`);
  }

  offers(name: string): readonly OfferRow[] {
    return this.host.state.index.offersOfFramework(this.frameworkId(name));
  }

  delivered(name: string): readonly OfferRow[] {
    return this.offers(name).filter(({ delivery }) => delivery);
  }

  tasksOn(agent: string): readonly TaskRow[] {
    return this.host.state.index.tasksOfAgent(this.idOf(agent));
  }

  standings(): readonly ClaimStanding[] {
    return claimStandings(this.host.state, this.host.nowMs);
  }

  standing(name: string): ClaimStanding {
    const id = this.frameworkId(name);
    return defined(
      this.standings().find(({ claim }) => claim.frameworkId === id),
      "it has a claim",
    );
  }

  /** For example "a1:2": the cpus that are set aside on each agent of the plan. */
  held(name: string): string {
    const texts = this.standing(name).holds.map(
      ({ agentId, resources }) => `${this.nameOf(agentId)}:${cpusIn({ resources })}`,
    );
    return texts.sort().join(" ");
  }

  launch(offer: OfferRow | undefined, works: readonly Work[]): string {
    const { id, agentId, frameworkId } = defined(offer, "there is an offer");
    const task_infos = works.map(
      ({ cpus, limitSeconds, endless, terms, ports }): mesos.TaskInfo => ({
        name: "task",
        task_id: { value: `t${++this.#tasks}` },
        agent_id: { value: agentId },
        resources: resourceMessages([`cpus=${cpus}`, ...(ports ? [`ports=[${ports}]`] : [])]),
        command: { value: "true" },
        ...(limitSeconds && { max_completion_time: { nanoseconds: BigInt(limitSeconds * 1e9) } }),
        ...((endless || terms) && { rimrock_terms: { endless, ...terms } }),
      }),
    );
    const operations = [{ type: "LAUNCH" as const, launch: { task_infos } }];
    const accept = { offer_ids: [{ value: id }], operations, filters: { refuse_seconds: 1 } };
    return this.call(this.nameOf(frameworkId), { type: "ACCEPT", accept }).join("\n");
  }

  /** The framework "batch" launches these on each agent in turn. */
  occupy(...works: readonly (readonly Work[])[]): void {
    for (const [at, work] of works.entries())
      this.launch(
        this.offers("batch").find((it) => this.nameOf(it.agentId) === `a${at + 1}`),
        work,
      );
  }

  decline(offer: OfferRow | undefined, seconds = 1): void {
    const { id, frameworkId } = defined(offer, "there is an offer");
    this.say(`decline ${this.nameOf(frameworkId)} ${id} --refuse=${seconds}`);
  }

  finish(task: TaskRow | undefined, state = "TASK_FINISHED"): string {
    const { agentId, frameworkId, id } = defined(task, "there is a task");
    const name = `${this.nameOf(frameworkId)} ${id}`;
    const lines = this.say(`update ${this.nameOf(agentId)} ${name} ${state}`);
    this.say(`acknowledge ${name}`);
    return lines;
  }
}

export function cpusIn({ resources }: Pick<OfferRow, "resources">): number {
  return (quantitiesOf(resources).cpus ?? 0) / 1_000;
}
