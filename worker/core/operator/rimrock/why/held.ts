/** Names the claim for which an agent's free resources are held or kept. */

import { add, isEmpty, NO_RESOURCES } from "../../../../resources/algebra.ts";
import type { Resources } from "../../../../resources/resource.ts";
import { defined } from "../../../../std/assert.ts";
import { Rivals } from "../../../claim/rivals.ts";
import { outlookOf } from "../../../claim/standing.ts";
import { withEarlyRoom } from "../../../facts/claim.ts";
import { ClaimView } from "../../../records/claim.ts";
import type { MasterState } from "../../../state/state.ts";
import { claimKey } from "../../../state/tables.ts";
import type { Finding, NamedClient } from "./finding.ts";
import { HIDDEN_NAME } from "./hidden.ts";

const KEPT_NAMED = 3;

/** What all claims hold of one agent, and a finding about the first of them. */
export interface Held {
  readonly resources: Resources;
  readonly finding: Extract<Finding, { readonly reason: "HELD_FOR_CLAIM" }>;
}

/** Lasts for one question. A claim may hold a thousand agents; its finding is made once. */
export class Holds {
  readonly #state: MasterState;
  readonly #view: ClaimView;
  readonly #nowMs: number;
  readonly #rivals: Rivals;
  readonly #findings = new Map<string, Held["finding"]>();

  constructor(state: MasterState, seen: MasterState, nowMs: number) {
    this.#state = state;
    this.#view = new ClaimView(state, seen.sees);
    this.#nowMs = nowMs;
    this.#rivals = new Rivals(state, nowMs);
  }

  on(
    agentId: string,
    nameOf: (client: { readonly frameworkId: string; readonly role: string }) => NamedClient,
  ): Held | undefined {
    const { index, tables } = this.#state;
    const holds = index
      .holdsOfAgent(agentId)
      .map(withEarlyRoom)
      .filter(({ resources }) => !isEmpty(resources));
    const kept = index.keptOfAgent(agentId).filter(({ resources }) => !isEmpty(resources));
    const resources = [...holds, ...kept].reduce((sum, it) => add(sum, it.resources), NO_RESOURCES);
    if (kept[0] !== undefined) {
      const own = kept.filter((it) => it.role === kept[0]?.role);
      const names = new Set(own.flatMap((it) => this.#view.keptFor(it)?.name ?? []));
      const claim = [...names].slice(0, KEPT_NAMED).join(" and ") || HIDDEN_NAME;
      const holder = nameOf(kept[0]);
      return { resources, finding: { reason: "HELD_FOR_CLAIM", claim, holder, kept: true } };
    }
    const [first] = holds;
    if (first === undefined) return undefined;
    const key = claimKey(first.frameworkId, first.claimId);
    let finding = this.#findings.get(key);
    if (finding === undefined) {
      const claim = defined(tables.claim.get(key), "a hold has its claim");
      const record = this.#view.record(claim);
      const outlook = outlookOf(this.#state, claim, { nowMs: this.#nowMs, rivals: this.#rivals });
      const startMs = outlook.expectedStartMs ?? 0;
      finding = {
        reason: "HELD_FOR_CLAIM",
        claim: record?.name ?? HIDDEN_NAME,
        holder: nameOf(first),
        until_seconds: startMs > this.#nowMs ? (startMs - this.#nowMs) / 1_000 : undefined,
      };
      this.#findings.set(key, finding);
    }
    return { resources, finding };
  }
}
