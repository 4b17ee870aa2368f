/** Chooses a log's time range, which the parameters `since` and `until` hold. */
import { useLayoutEffect, useMemo, useRef } from "hono/jsx/dom";
import type { TimeRange } from "../../../sdk/task-io/read-log.ts";
import { parseMomentMs } from "../../../std/moment.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { useStore } from "../../client/store.ts";
import { fieldValue } from "../dialog.tsx";
import { exactTime, zone } from "../time.tsx";

const PRESETS: Readonly<Record<string, string>> = {
  "": "Latest lines",
  "15m": "Last 15 minutes",
  "1h": "Last hour",
  "24h": "Last 24 hours",
};
const CUSTOM = "custom";
const HOUR_MS = 3_600_000;

/** Undefined: the latest lines. An age counts from the moment at which it was chosen. */
export function useRange(): TimeRange | undefined {
  const parameters = useParameters();
  const texts = [parameters.get("since") ?? "", parameters.get("until") ?? ""];
  return useMemo(() => {
    const [sinceMs, untilMs] = texts.map((text) => parseMomentMs(text, Date.now()));
    return (sinceMs ?? untilMs) === undefined ? undefined : { sinceMs, untilMs };
  }, texts);
}

export function RangeChoice({ range }: { readonly range: TimeRange | undefined }) {
  const since = useParameters().get("since") ?? "";
  const isPreset = range?.untilMs === undefined && since !== "" && Object.hasOwn(PRESETS, since);
  const chosen = range === undefined ? "" : isPreset ? since : CUSTOM;
  const choose = (value: string): void => {
    const start = new Date(range?.sinceMs ?? Date.now() - HOUR_MS).toISOString();
    setParameters({ since: value === CUSTOM ? start : value, until: "" });
  };
  return (
    <span class="log-range">
      <select aria-label="Time range" onChange={(event) => choose(fieldValue(event))}>
        {Object.entries({ ...PRESETS, [CUSTOM]: "Custom range" }).map(([value, title]) => (
          <option key={value} value={value} selected={value === chosen}>
            {title}
          </option>
        ))}
      </select>
      {chosen === CUSTOM && <Bound label="From" name="since" timeMs={range?.sinceMs} />}
      {chosen === CUSTOM && <Bound label="To" name="until" timeMs={range?.untilMs} />}
    </span>
  );
}

interface BoundProps {
  readonly label: string;
  readonly name: "since" | "until";
  readonly timeMs: number | undefined;
}

/** In the zone in which the lines show their times. */
function Bound({ label, name, timeMs }: BoundProps) {
  const inZone = useStore(zone);
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    const text = timeMs === undefined ? "" : exactTime(timeMs, inZone);
    if (input.current) input.current.value = text.slice(0, 19).replace(" ", "T");
  }, [inZone]);
  const change = (event: Event): void => {
    const text = fieldValue(event);
    // Lines show whole seconds, so the range includes all of its last second.
    const ms = Date.parse(text + (inZone === "UTC" ? "Z" : "")) + (name === "until" ? 999 : 0);
    if (text === "" && name === "until") setParameters({ until: "" });
    else if (!Number.isNaN(ms)) setParameters({ [name]: new Date(ms).toISOString() });
  };
  return (
    <label>
      {label}
      <input ref={input} type="datetime-local" step="1" onChange={change} />
    </label>
  );
}
