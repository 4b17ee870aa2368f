/** A failure as a text: what, when, what led to it, and how to see it again. */
import { shapeText } from "../support/endless-queue.ts";
import { faultKinds, type Variant } from "./options.ts";
import type { Failure } from "./simulate.ts";

export function failureText(
  { options, message, atMs, trace }: Failure,
  { long, without }: Variant,
): string {
  const left = faultKinds.filter((kind) => options.faults[kind] > 0);
  const again = [
    ...(process.env.RIMROCK_FULL ? [`RIMROCK_FULL=${process.env.RIMROCK_FULL}`] : []),
    `npm run sim -- --seed ${options.seed} --trace`,
    ...(options.builtIns ? [`--built-ins ${options.builtIns}`] : []),
    ...(long ? ["--long"] : []),
    ...(options.restartAlways ? ["--restarts"] : []),
    ...(without.length > 0 ? [`--without ${without.join(",")}`] : []),
  ];
  return [
    `seed ${options.seed} fails at ${(atMs / 1_000).toFixed(3)} s: ${message}`,
    ...trace,
    `faults: ${left.join(" ") || "none"}`,
    ...(options.queue ? [`queue:  ${shapeText(options.queue)}`] : []),
    `again:  ${again.join(" ")}`,
    "",
  ].join("\n");
}
