/** The input for a drain's deadline or grace period. */

import { DRAIN_SECONDS_MAX } from "../../../protocol/limits.ts";
import { DURATION_FORM, parseDurationMs } from "../../../std/duration.ts";
import { formatSpan } from "../../../std/readable.ts";
import { fieldValue } from "../../parts/dialog.tsx";

const MAX_MS = DRAIN_SECONDS_MAX * 1_000;

export function DurationField(field: {
  readonly label: string;
  readonly value: string;
  readonly onInput: (value: string) => void;
  readonly isValid: boolean;
  readonly help: string;
}) {
  return (
    <label>
      {field.label}
      <input
        value={field.value}
        aria-invalid={field.isValid ? "false" : "true"}
        onInput={(event) => field.onInput(fieldValue(event))}
      />
      <small>
        {field.isValid ? field.help : `Enter ${DURATION_FORM}, up to ${formatSpan(MAX_MS)}.`}
      </small>
    </label>
  );
}

/** Undefined if the text is empty or invalid. */
export function msOf(text: string): number | undefined {
  const parsed = parseDurationMs(text, { bareUnit: "secs" });
  return parsed.ok && parsed.value >= 0 && parsed.value <= MAX_MS
    ? Math.round(parsed.value)
    : undefined;
}
