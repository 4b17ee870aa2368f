/** Schedules a window, or moves machines to another. */
import "./maintenance.css";
import { useState } from "hono/jsx/dom";
import type { MachineID } from "../../../protocol/v1/mesos.ts";
import { machineText, type Period, scheduleMachines } from "../../../sdk/maintenance.ts";
import { DURATION_FORM, formatDuration, parseDurationMs } from "../../../std/duration.ts";
import { formatAge, formatCount } from "../../../std/readable.ts";
import { operator } from "../../client/operator.ts";
import { Confirm, fieldValue, openDialog } from "../../parts/dialog.tsx";
import { useNowMs, zone } from "../../parts/time.tsx";
import { nameMachines, parseWallTime, wallTime, zoneName } from "../../text/calendar.ts";
import { MachinePicker } from "./machine-picker.tsx";

interface Draft extends Period {
  readonly machines: readonly MachineID[];
}

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

export function scheduleMaintenance(draft: Partial<Draft>): void {
  const startMs = Math.ceil(Date.now() / HOUR_MS + 1) * HOUR_MS;
  openDialog(
    "Schedule maintenance",
    <ScheduleDialog machines={[]} startMs={startMs} durationMs={HOUR_MS} {...draft} />,
  );
}

function ScheduleDialog(draft: Draft) {
  const [machines, setMachines] = useState(draft.machines);
  const [startMs, setStartMs] = useState(draft.startMs);
  const [length, setLength] = useState(
    draft.durationMs === undefined ? "" : formatDuration(draft.durationMs),
  );
  const nowMs = useNowMs();
  const parsed = parseDurationMs(length);
  const durationMs = parsed.ok && parsed.value >= 0 ? parsed.value : undefined;
  const isLengthValid = durationMs !== undefined || length.trim() === "";
  const isReady = machines.length > 0 && !Number.isNaN(startMs) && isLengthValid;
  const flags = [
    `--in=${Math.round((startMs - nowMs) / MINUTE_MS)}m`,
    ...(durationMs === undefined ? [] : [`--for=${formatDuration(durationMs)}`]),
  ];
  const act = async (): Promise<string> => {
    await scheduleMachines(operator, machines, { startMs, durationMs });
    return `Scheduled ${nameMachines(machines)}`;
  };
  // Setting `value` would wipe a date that is half typed.
  const preset = (field: HTMLInputElement | null): void => {
    if (field) field.defaultValue ||= wallTime(draft.startMs, zone.get());
  };
  return (
    <Confirm
      label={`Schedule ${formatCount(machines.length, "machine")}`}
      isReady={isReady}
      command={
        isReady ? ["maintenance", "schedule", ...machines.map(machineText), ...flags] : undefined
      }
      act={act}
    >
      <MachinePicker given={draft.machines} chosen={machines} onChoose={setMachines} />
      <div class="maintenance-period">
        <label>
          Start ({zoneName(zone.get())})
          <input
            type="datetime-local"
            ref={preset}
            onInput={(event) => setStartMs(parseWallTime(fieldValue(event), zone.get()))}
          />
          <small>
            {Number.isNaN(startMs) ? "Enter a date and a time." : formatAge(startMs, nowMs)}
          </small>
        </label>
        <label>
          Duration{" "}
          <input
            value={length}
            placeholder="indefinite"
            aria-invalid={isLengthValid ? "false" : "true"}
            onInput={(event) => setLength(fieldValue(event))}
          />
          <small>{isLengthValid ? "For example 30m, 4h or 2d" : `Enter ${DURATION_FORM}.`}</small>
        </label>
      </div>
      <p>
        Frameworks are asked to move their tasks off these machines before the window starts. A
        machine that already has a maintenance window is rescheduled to this one.
      </p>
    </Confirm>
  );
}
