/** A definition as Marathon's clients can read it, and the way back. */

import type { App } from "../../../protocol/services/app.ts";
import type { Pod } from "../../../protocol/services/pod.ts";
import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import { isObject } from "../../../protocol/wire/descriptor.ts";

/** Without the `rimrock` block, and with fractions of a second rounded up. */
export function forMarathon(spec: App): Omit<App, "rimrock">;
export function forMarathon(spec: Pod): Omit<Pod, "rimrock">;
export function forMarathon(spec: RunSpec): Omit<App, "rimrock"> | Omit<Pod, "rimrock">;
export function forMarathon({ rimrock: _, ...spec }: RunSpec): unknown {
  return mapSeconds(spec, undefined, Math.ceil);
}

/** Restores each fraction that a client has sent back as it was shown. */
export function withStoredFractions(sent: RunSpec, stored: RunSpec): RunSpec;
export function withStoredFractions(sent: RunSpec, stored: RunSpec): unknown {
  return mapSeconds(sent, stored, (seconds, exact) =>
    typeof exact === "number" && Math.ceil(exact) === seconds ? exact : seconds,
  );
}

/** The fields below which Marathon counts whole seconds. */
const TIMED = new Set([
  "healthChecks",
  "readinessChecks",
  "check",
  "unreachableStrategy",
  "containers",
  "healthCheck",
  "scheduling",
]);

/** `map` also gets what `twin` has in the same place. */
function mapSeconds(
  value: unknown,
  twin: unknown,
  map: (seconds: number, twin: unknown) => number,
): unknown {
  const twinAt = (key: string | number): unknown => Object(twin)[key];
  if (Array.isArray(value)) return value.map((item, index) => mapSeconds(item, twinAt(index), map));
  if (!isObject(value)) return value;
  const mapped = { ...value };
  for (const [key, each] of Object.entries(value)) {
    if (typeof each === "number" && key.endsWith("Seconds")) mapped[key] = map(each, twinAt(key));
    else if (TIMED.has(key)) mapped[key] = mapSeconds(each, twinAt(key), map);
  }
  return mapped;
}
