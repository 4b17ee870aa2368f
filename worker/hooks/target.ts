/** A webhook's receiver and signing secret. They are sealed together, like a task's secret. */
import type { Keys } from "../auth/keys.ts";
import { openSecret, sealSecret } from "../auth/sealing.ts";
import type { HookRow } from "../core/state/hook-rows.ts";
import { sealedName } from "../core/state/secret-rows.ts";
import type { HookFormat } from "../protocol/records/hooks.ts";

export interface Receiver {
  readonly url: string;
  readonly format: HookFormat;
  /** Only for PagerDuty. */
  readonly routingKey?: string;
}

export interface HookTarget extends Receiver {
  readonly key: Uint8Array;
}

export interface ClusterKeys {
  readonly keys: Keys;
  readonly clusterId: string;
}

/** Test messages need no filter. */
export type SealedHook = Pick<HookRow, "name" | "sealed"> & Partial<Pick<HookRow, "filter">>;

const KEY_BYTES = 32;

export function newTarget(receiver: Receiver): HookTarget {
  return { ...receiver, key: crypto.getRandomValues(new Uint8Array(KEY_BYTES)) };
}

export function sealTarget(
  { keys, clusterId }: ClusterKeys,
  name: string,
  { key, ...receiver }: HookTarget,
): Promise<string> {
  // A release without formats finds no URL in the JSON, and keeps the events instead of sending
  // them in the wrong format.
  const text = receiver.format === "json" ? receiver.url : JSON.stringify(receiver);
  const value = Uint8Array.from([...key, ...new TextEncoder().encode(text)]);
  return sealSecret(keys, { clusterId, name: sealedName("hook", name) }, value);
}

/** Undefined if no valid root secret has sealed it. */
export async function openTarget(
  { keys, clusterId }: ClusterKeys,
  { name, sealed }: SealedHook,
): Promise<HookTarget | undefined> {
  const { value } =
    (await openSecret(keys, { clusterId, name: sealedName("hook", name) }, sealed)) ?? {};
  if (value === undefined) return undefined;
  const text = new TextDecoder().decode(value.slice(KEY_BYTES));
  const receiver: Receiver = text.startsWith("{")
    ? JSON.parse(text)
    : { url: text, format: "json" };
  return { ...receiver, key: value.slice(0, KEY_BYTES) };
}
