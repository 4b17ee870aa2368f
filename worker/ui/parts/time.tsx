/** Times: how long ago, and exactly when. */
import { formatAge } from "../../std/readable.ts";
import { remembered } from "../client/preferences.ts";
import { Store, useStore } from "../client/store.ts";

export const zone = remembered("zone", ["local", "UTC"]);

const ticks = new Store(0);
setInterval(() => document.hidden || ticks.set(Date.now()), 5_000);

/** The present time; the component is drawn again every few seconds. */
export function useNowMs(): number {
  useStore(ticks);
  return Date.now();
}

// Swedish writes dates as ISO 8601 does.
const formats = {
  local: new Intl.DateTimeFormat("sv", { dateStyle: "short", timeStyle: "long" }),
  UTC: new Intl.DateTimeFormat("sv", { dateStyle: "short", timeStyle: "long", timeZone: "UTC" }),
};

/** "2026-03-01 08:30:02 UTC" */
export function exactTime(time: string | number, inZone = zone.get()): string {
  return formats[inZone].format(new Date(time));
}

interface TimeProps {
  /** ISO 8601, or milliseconds since 1970. */
  readonly at: string | number | undefined;
  /** Writes the exact time beside the age, and not only in its tooltip. */
  readonly exact?: boolean;
}

export function Time({ at, exact }: TimeProps) {
  const nowMs = useNowMs();
  const inZone = useStore(zone);
  const date = new Date(at ?? Number.NaN);
  const ms = date.getTime();
  if (Number.isNaN(ms)) return <span class="muted">–</span>;
  return (
    <time
      datetime={date.toISOString()}
      title={`${exactTime(ms, "local")}\n${exactTime(ms, "UTC")}`}
    >
      {formatAge(ms, nowMs)}
      {exact && <small> {exactTime(ms, inZone)}</small>}
    </time>
  );
}
