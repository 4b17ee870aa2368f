/**
 * The order in which waiting services see offers. A turn serves only so many, and a service does
 * not see again what it has refused. Nothing here is stored: forgetting it only repeats work.
 */

import { isSameJson } from "../../../../std/plain-json.ts";
import type { Want } from "../rows.ts";

/** How far one agent's offer has come along the line. */
interface Pass {
  fingerprint: number | undefined;
  ticket: number;
  /** The offer changed on its way, so the services before `ticket` must see it again. */
  isStale: boolean;
}

interface Line {
  /** By service id, ascending. */
  readonly tickets: Map<string, number>;
  /** They have seen no offer since their needs changed, and go first. */
  readonly newcomers: Set<string>;
  /** By agent id. */
  readonly passes: Map<string, Pass>;
}

export class OfferLine {
  /** By role. */
  readonly #lines = new Map<string, Line>();
  #lastTicket = 0;

  follow(id: string, before: Want | undefined, after: Want | undefined): void {
    if (isSameJson(before, after)) return;
    for (const role of before?.roles ?? []) {
      const line = this.#lines.get(role);
      line?.tickets.delete(id);
      line?.newcomers.delete(id);
      if (line?.tickets.size === 0) this.#lines.delete(role);
    }
    for (const role of after?.roles ?? []) {
      const line = this.#lines.get(role) ?? {
        tickets: new Map(),
        newcomers: new Set(),
        passes: new Map(),
      };
      line.tickets.set(id, ++this.#lastTicket);
      line.newcomers.add(id);
      this.#lines.set(role, line);
    }
  }

  /**
   * Shows a batch of offers to the services in turn, until `show` returns false. Returns whether
   * all have seen it. `fingerprints` is by agent id.
   */
  serve(
    role: string,
    fingerprints: ReadonlyMap<string, number>,
    show: (id: string) => boolean,
  ): boolean {
    const line = this.#lines.get(role);
    if (line === undefined) return true;
    const passes = Array.from(fingerprints, ([agentId, it]) => passOf(line, agentId, it));
    const shown = new Set<string>();
    for (const id of line.newcomers) {
      if (!show(id)) return false;
      line.newcomers.delete(id);
      shown.add(id);
    }
    const walk = (): boolean => {
      const from = passes.reduce((first, { ticket }) => Math.min(first, ticket), Infinity);
      for (const [id, ticket] of line.tickets) {
        if (ticket <= from) continue;
        if (!shown.has(id) && !show(id)) return false;
        shown.add(id);
        for (const pass of passes) pass.ticket = Math.max(pass.ticket, ticket);
      }
      return true;
    };
    if (!walk()) return false;
    for (const pass of passes.filter(({ isStale }) => isStale)) {
      pass.ticket = 0;
      pass.isStale = false;
    }
    return walk();
  }

  /** Later services saw less than the offer held, and it returns unchanged if the launch fails. */
  used(role: string, agentId: string): void {
    const pass = this.#lines.get(role)?.passes.get(agentId);
    if (pass !== undefined) pass.fingerprint = undefined;
  }

  forgetAgent(agentId: string): void {
    for (const { passes } of this.#lines.values()) passes.delete(agentId);
  }
}

function passOf({ passes }: Line, agentId: string, fingerprint: number): Pass {
  const pass = passes.get(agentId) ?? { fingerprint, ticket: 0, isStale: false };
  pass.isStale ||= pass.fingerprint !== fingerprint;
  pass.fingerprint = fingerprint;
  passes.set(agentId, pass);
  return pass;
}
