/** A webhook's URL and signing secret. They are sealed together, like a task's secret. */
import type { Keys } from "../auth/keys.ts";
import { openSecret, sealSecret } from "../auth/sealing.ts";
import type { HookRow } from "../core/state/hook-rows.ts";
import { sealedName } from "../core/state/secret-rows.ts";

export interface HookTarget {
  readonly url: string;
  readonly key: Uint8Array;
}

export interface ClusterKeys {
  readonly keys: Keys;
  readonly clusterId: string;
}

export type SealedHook = Pick<HookRow, "name" | "sealed">;

const KEY_BYTES = 32;

export function newTarget(url: string): HookTarget {
  return { url, key: crypto.getRandomValues(new Uint8Array(KEY_BYTES)) };
}

export function sealTarget(
  { keys, clusterId }: ClusterKeys,
  name: string,
  { url, key }: HookTarget,
): Promise<string> {
  const value = Uint8Array.from([...key, ...new TextEncoder().encode(url)]);
  return sealSecret(keys, { clusterId, name: sealedName("hook", name) }, value);
}

/** Undefined if no valid root secret has sealed it. */
export async function openTarget(
  { keys, clusterId }: ClusterKeys,
  { name, sealed }: SealedHook,
): Promise<HookTarget | undefined> {
  const { value } =
    (await openSecret(keys, { clusterId, name: sealedName("hook", name) }, sealed)) ?? {};
  return (
    value && {
      key: value.slice(0, KEY_BYTES),
      url: new TextDecoder().decode(value.slice(KEY_BYTES)),
    }
  );
}
