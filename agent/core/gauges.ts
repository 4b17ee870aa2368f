/**
 * Gauges: numbers that the agent measures in a running task (semantics.md#gauges). They are
 * scheduled like checks, but a framework sets them with a message, so they can change without a
 * restart of the task.
 */

import type { Gauge, GaugeReading, SetGauges } from "../../worker/protocol/rimrock/checks.ts";
import { GAUGES_PER_TASK } from "../../worker/protocol/task-checks.ts";
import { decodeJson } from "../../worker/protocol/wire/json.ts";
import { decodeUtf8 } from "../../worker/protocol/wire/utf8.ts";
import { cutText } from "../../worker/std/cut-text.ts";
import { textHash } from "../../worker/std/text-hash.ts";
import type { CheckKind, CheckResult } from "./check-plan.ts";

const NAME_LENGTH = 256;
const COMMAND_LENGTH = 8_192;
const FAILURE_LENGTH = 256;
/** CPU use is reported again once it has moved by this share of a step, and of its last value. */
const STEP_SHARE = 0.75;
const VALUE_SHARE = 0.1;

/** Undefined for any other message, and for gauges that cannot be measured. */
export function gaugesIn(data: Uint8Array): SetGauges | undefined {
  const decoded = decodeJson("rimrock.checks.SetGauges", decodeUtf8(data) ?? "");
  if (!decoded.ok) return undefined;
  const { gauges = [] } = decoded.value;
  if (gauges.length > GAUGES_PER_TASK || !gauges.every(isValid)) return undefined;
  return new Set(gauges.map(gaugeKind)).size === gauges.length ? decoded.value : undefined;
}

function isValid(gauge: Gauge): boolean {
  const { name, interval_seconds, timeout_seconds = 1, output_of, exit_code_of, cpus_step } = gauge;
  return (
    name.length <= NAME_LENGTH &&
    (output_of ?? exit_code_of ?? "").length <= COMMAND_LENGTH &&
    [output_of, exit_code_of, cpus_step].filter((it) => it !== undefined).length === 1 &&
    [interval_seconds, timeout_seconds, cpus_step ?? 1].every((it) => it > 0 && it < 2 ** 31)
  );
}

/** By name, so that a late result of a replaced gauge is not taken for that of its successor. */
export function gaugeKind({ name }: Gauge): CheckKind {
  return `GAUGE-${textHash(name)}`;
}

/** Returns `last` itself if there is nothing to report. */
export function nextReading(gauge: Gauge, last: GaugeReading, result: CheckResult): GaugeReading {
  const { name, cpus_step: step } = gauge;
  if (result.kind !== "NUMBER") {
    const failure = cutText(result.kind === "NONE" ? result.why : "no result", FAILURE_LENGTH);
    return failure === last.failure ? last : { name, failure };
  }
  const { value } = result;
  if (step === undefined) return value === last.value ? last : { name, value };
  const isClose =
    last.value !== undefined &&
    Math.abs(value - last.value) < Math.max(STEP_SHARE * step, VALUE_SHARE * last.value);
  return isClose ? last : { name, value: Math.round(value / step) * step };
}
