/**
 * Messages between the master and a relay. There are two channels, each ordered only in itself: the
 * relay's batches with their replies, and the master's own calls.
 *
 * `life` is a random name that changes when the master restarts. Effects may have been lost then,
 * so the relay requests its roster again. `turn` lets the relay order a roster against messages
 * from the other channel.
 *
 * `relayLife` counts restarts of the relay. The platform may start a new instance while the old one
 * still runs. The old one hears no agents, so the master ignores its SILENT messages.
 */
import type { RelayId } from "../../protocol/ids.ts";
import type { Effect, RelayReply } from "../state/effect.ts";
import type { RelayMessage } from "../state/input.ts";

/** The effects that a relay carries out. */
export type RelayEffect = Extract<
  Effect,
  { readonly type: "SEND_COMMANDS" | "ADD_TO_RELAY" | "REMOVE_FROM_RELAY" | "WAKE_RELAY" }
>;

/** Master to relay; without messages it only announces a restart. */
export interface MasterCall {
  readonly relayId: RelayId;
  readonly life: string;
  readonly messages: readonly TurnMessage[];
}
export interface TurnMessage {
  readonly turn: number;
  readonly message: RelayEffect;
}

/** Relay to master. The same batch may arrive twice. */
export interface RelayBatch {
  readonly relayId: RelayId;
  readonly relayLife?: number;
  readonly messages: readonly RelayMessage[];
}
export interface RelayBatchAnswer {
  readonly life: string;
  readonly turn: number;
  readonly replies: readonly RelayReply[];
  /** Only in a large and busy cluster: over how many mergers the next batches should go. */
  readonly mergers?: number;
}
