/** Four weeks, with the windows that cover each day. */
import { linkWith, useParameters } from "../../client/location.ts";
import { useStore } from "../../client/store.ts";
import { Section } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { useNowMs, zone } from "../../parts/time.tsx";
import {
  addDays,
  coversDay,
  dayOf,
  nameMachines,
  type PlannedWindow,
  parseWallTime,
  wallTime,
  weeksFrom,
  zoneName,
} from "../../text/calendar.ts";
import { scheduleMaintenance } from "./schedule-dialog.tsx";

const WEEKS = 4;
const WEEKDAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
const WINDOWS_A_DAY = 3;
const days = new Intl.DateTimeFormat("en", { day: "numeric", month: "short", timeZone: "UTC" });
const months = new Intl.DateTimeFormat("en", {
  month: "short",
  year: "numeric",
  timeZone: "UTC",
});

interface CalendarProps {
  readonly plan: readonly PlannedWindow[];
}

export function Calendar({ plan }: CalendarProps) {
  const today = dayOf(useNowMs(), useStore(zone));
  const given = useParameters().get("from") ?? "";
  const from = Number.isNaN(parseWallTime(`${given}T00:00`, "UTC")) ? today : given;
  const weeks = weeksFrom(from, WEEKS);
  const times = weeks.flat().map(Date.parse);
  const moves = { Earlier: addDays(from, -7 * WEEKS), Today: "", Later: addDays(from, 7 * WEEKS) };
  return (
    <Section
      title={
        <span>
          {months.formatRange(Math.min(...times), Math.max(...times))}{" "}
          <small>{zoneName(zone.get())}</small>
        </span>
      }
      aside={
        <nav class="tabs" aria-label="Weeks">
          {Object.entries(moves).map(([text, day]) => (
            <a
              key={text}
              href={linkWith({ from: day })}
              aria-current={day === "" && from === today ? "true" : "false"}
            >
              {text}
            </a>
          ))}
        </nav>
      }
    >
      <table class="calendar" aria-label="Calendar">
        <thead>
          <tr>
            {WEEKDAYS.map((name) => (
              <th scope="col">{name}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {weeks.map((week) => (
            <tr>
              {week.map((day) => (
                <Day key={day} day={day} today={today} plan={plan} />
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      <p class="muted">
        Select a day to schedule maintenance. Services start moving to other machines 5 minutes
        before the window, and other frameworks may move their tasks earlier. Tasks that remain are
        stopped when you take the machine down.
      </p>
    </Section>
  );
}

function Day({
  day,
  today,
  plan,
}: CalendarProps & { readonly day: string; readonly today: string }) {
  const inZone = useStore(zone);
  const windows = [...plan.entries()].filter(([, window]) => coversDay(window, day, inZone));
  const [firstHidden] = windows[WINDOWS_A_DAY] ?? [];
  const name = days.format(Date.parse(day));
  const schedule = () =>
    scheduleMaintenance({ startMs: Math.max(parseWallTime(`${day}T09:00`, inZone), Date.now()) });
  return (
    <td aria-current={day === today ? "date" : "false"}>
      <button
        type="button"
        aria-label={`Schedule maintenance on ${name}`}
        disabled={day < today}
        onClick={schedule}
      >
        {name}
      </button>
      {windows.slice(0, WINDOWS_A_DAY).map(([at, { startMs, machines }]) => {
        const time = dayOf(startMs, inZone) === day ? wallTime(startMs, inZone).slice(-5) : "…";
        const text = `${time} · ${nameMachines(machines.map(({ id }) => id))}`;
        return (
          <a href={`${linkWith({})}#window-${at}`} title={text}>
            <State
              state={machines.some(({ isDown }) => isDown) ? "DOWN" : "DRAINING"}
              word={text}
            />
          </a>
        );
      })}
      {firstHidden && (
        <a href={`${linkWith({})}#window-${firstHidden}`}>{windows.length - WINDOWS_A_DAY} more</a>
      )}
    </td>
  );
}
