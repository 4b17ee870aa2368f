/** What a webhook sends, before it is put into its receiver's format. */
import type { ClusterEvent } from "../protocol/records/events.ts";
import type { Time } from "../protocol/records/records.ts";

export type HookMessage = {
  /** The same in every attempt. */
  readonly id: string;
  readonly text: string;
} & (ClusterEvent | { readonly type: "hook.test" | "hook.gap"; readonly time: Time });

export interface Delivery {
  /** Its text has no control characters. */
  readonly message: HookMessage;
  readonly clusterId: string;
  /** The event types of the hook's filter. */
  readonly types: readonly string[];
  readonly routingKey: string | undefined;
}
