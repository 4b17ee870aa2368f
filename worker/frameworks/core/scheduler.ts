/**
 * The step that all built-in frameworks share. It keeps the session informed, passes each input to
 * the framework's hook for it, and accepts or declines every offer.
 */

import type * as mesos from "../../protocol/v1/mesos.ts";
import type { OfferPool } from "../../sdk/placement/offer-pool.ts";
import { unreachable } from "../../std/assert.ts";
import { least } from "../../std/least.ts";
import { withoutOffers } from "./batches.ts";
import type { Wishes } from "./claims.ts";
import type { Author, Caller, Core, Input, Kinds, MasterEvent } from "./contract.ts";
import type { Session } from "./session.ts";
import type { Tables } from "./tables.ts";
import { beginTurn, type Turn } from "./turn.ts";

interface SchedulerKinds extends Kinds {
  readonly state: { readonly tables: Tables; readonly session: Session };
}

export type OtherEvent = Exclude<MasterEvent, { readonly type: "UPDATE" | "OFFERS" }>;

/** A framework's part. A step calls `begin`, then the hooks for its input, then `finish`. */
export interface Hooks<K extends SchedulerKinds, T extends Turn<K>>
  extends Pick<Core<K>, "load" | "demand"> {
  /** When the framework's own timers are due next. */
  dueTimes(state: K["state"]): readonly (number | undefined)[];
  /** What to claim, and the disruption budgets. Asked within most steps, and never outside one. */
  wishes(state: K["state"], nowMs: number): Wishes;
  /** May add to the turn what the other hooks share. */
  begin(turn: Turn<K>, input: Input<K>): T;
  onCommand(turn: T, caller: Caller, command: K["command"]): K["reply"];
  onTimer(turn: T): void;
  onRestart(turn: T, restart: { readonly isImported?: boolean }): void;
  onDisconnect?(turn: T): void;
  onUpdate(turn: T, status: mesos.TaskStatus): void;
  onEvent?(turn: T, event: OtherEvent): void;
  /** Whether offers are used as they come, or all together after the batch's other events. */
  readonly usesOffers: "IN_ORDER" | "LAST";
  /** What it leaves in the pool is declined. With "LAST", it follows every batch of events. */
  onOffers(turn: T, pool: OfferPool<Author>, offers: readonly mesos.Offer[]): void;
  /** Brings the pending work up to date, before `onOffers`. */
  beforeOffers?(turn: T, offers: readonly mesos.Offer[]): void;
  afterEvents?(turn: T): void;
  /** Returns the reply to send, which may show what this hook has changed. */
  finish?(turn: T, reply: K["reply"] | undefined): K["reply"] | undefined;
}

export function scheduler<K extends SchedulerKinds, T extends Turn<K> = Turn<K>>(
  hooks: Hooks<K, T>,
): Core<K> {
  function handle(turn: T, input: Input<K>): K["reply"] | undefined {
    switch (input.type) {
      case "COMMAND":
        return hooks.onCommand(turn, input.caller, input.command);
      case "EVENTS":
        handleEvents(turn, input.events);
        break;
      case "TIMER_DUE":
        hooks.onTimer(turn);
        break;
      case "RESTARTED":
        hooks.onRestart(turn, input);
        break;
      case "DISCONNECTED":
        hooks.onDisconnect?.(turn);
        break;
      default:
        return unreachable(input);
    }
    return undefined;
  }

  function handleEvents(turn: T, events: readonly MasterEvent[]): void {
    const held: (readonly mesos.Offer[])[] = [];
    for (const event of withoutRescindedOffers(events)) {
      turn.state.session.hear(turn, event);
      if (event.type === "UPDATE") hooks.onUpdate(turn, event.status);
      else if (event.type !== "OFFERS") hooks.onEvent?.(turn, event);
      else if (hooks.usesOffers === "IN_ORDER") handleOffers(turn, event.offers);
      else held.push(event.offers);
    }
    if (hooks.usesOffers === "LAST") handleOffers(turn, held.flat());
    hooks.afterEvents?.(turn);
  }

  function handleOffers(turn: T, offers: readonly mesos.Offer[]): void {
    hooks.beforeOffers?.(turn, offers);
    turn.state.session.answer(turn, offers, (pool, batch) => hooks.onOffers(turn, pool, batch));
  }

  return {
    load: hooks.load,
    demand: hooks.demand,
    nextDueMs: (state) => least([...hooks.dueTimes(state), state.session.nextDueMs()]),
    step(state, stamped) {
      const { input } = stamped;
      const begun = beginTurn(state, stamped);
      state.session.hear(begun, input);
      const turn = hooks.begin(begun, input);
      const handled = handle(turn, input);
      const reply = hooks.finish ? hooks.finish(turn, handled) : handled;
      state.session.finish(turn, () => hooks.wishes(state, turn.nowMs));
      return { changes: state.tables.takeChanges(), effects: turn.effects, reply };
    },
  };
}

/** A launch on a rescinded offer is dropped, and in a gang it stops the members that did start. */
function withoutRescindedOffers(events: readonly MasterEvent[]): readonly MasterEvent[] {
  const rescindedAt = new Map<string, number>();
  for (const [at, event] of events.entries())
    if (event.type === "RESCIND") rescindedAt.set(event.offer_id.value, at);
  if (rescindedAt.size === 0) return events;
  const all = events.flatMap((it) => (it.type === "OFFERS" ? it.offers : []));
  return events.flatMap((event, at): MasterEvent[] => {
    if (event.type !== "OFFERS") return [event];
    // Offers that were rescinded before this event belong to an earlier delivery.
    const removed = all.filter(({ id }) => (rescindedAt.get(id.value) ?? -1) > at);
    const offers = withoutOffers(event.offers, removed);
    return offers.length > 0 ? [{ ...event, offers }] : [];
  });
}
