/** The search field, and every filter that is in force as a chip that drops it. */

import "./list.css";
import { type Child, useLayoutEffect, useRef } from "hono/jsx/dom";
import type { Counts } from "../../../protocol/records/lists.ts";
import { filterWord, type StateViews, stateWord } from "../../../sdk/views/states.ts";
import { formatNumber } from "../../../std/readable.ts";
import { linkWith, setParameters, useParameters } from "../../client/location.ts";
import { filtersIn, usersWord } from "../../text/filters.ts";
import { closeDialog, fieldValue, openDialog } from "../dialog.tsx";
import { State } from "../state.tsx";

interface FilterBarProps {
  /** What is listed, in the plural. */
  readonly what: string;
  readonly names: readonly string[];
  readonly states?: Counts;
  /** For states that are not those of tasks, agents or frameworks. */
  readonly marks?: StateViews;
  readonly children?: Child;
}

export function FilterBar({ what, names, states = {}, marks, children }: FilterBarProps) {
  const parameters = useParameters();
  return (
    <div class="controls">
      {names.includes("text") && <SearchField what={what} text={parameters.get("text") ?? ""} />}
      <button
        type="button"
        onClick={() => openDialog(`Filter ${what}`, <FilterForm names={names} marks={marks} />)}
      >
        Filter…
      </button>
      <Chips names={names.filter((name) => name !== "text")} />
      {children}
      <span class="list-states">
        {Object.keys(marks ?? states)
          .filter((state) => state in states)
          .map((state) => (
            <a key={state} href={linkWith({ state: filterWord(state) })}>
              <State
                state={state}
                mark={marks?.[state]?.mark}
                word={`${formatNumber(states[state] ?? 0)} ${stateWord(state)}`}
              />
            </a>
          ))}
      </span>
    </div>
  );
}

export function SearchField({ what, text }: { readonly what: string; readonly text: string }) {
  const field = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (field.current && field.current.value !== text) field.current.value = text;
  }, [text]);
  const label = `Search ${what}`;
  return (
    <input
      ref={field}
      type="search"
      class="list-search"
      aria-label={label}
      placeholder={label}
      onInput={(event) => setParameters({ text: fieldValue(event) })}
    />
  );
}

export function Chips({ names }: { readonly names: readonly string[] }) {
  const filters = Object.entries(filtersIn(useParameters(), names));
  return (
    <span class="list-chips">
      {filters.flatMap(([name, values]) =>
        values.map((value) => (
          <a
            key={name + value}
            title="Remove this filter"
            href={linkWith({ [name]: values.filter((other) => other !== value) })}
          >
            {`${labelOf(name)}: ${value.replace(/^[0-9a-f-]{36}-/, "…")} ×`}
          </a>
        )),
      )}
    </span>
  );
}

/** The command's flag is still `--agent`, so `usersWord` leaves that name alone. */
function labelOf(name: string): string {
  return name === "agent" ? "machine" : usersWord(name);
}

const HINTS: Readonly<Record<string, string>> = {
  state: "live, ended, or a state",
  types: "task.failed, agent",
  framework: "name or ID",
  agent: "hostname or ID",
  task: "name or ID",
  group: "/shop",
  label: "key or key=value",
  attribute: "rack=7",
  since: "2h, or 2026-03-01",
  until: "2h, or 2026-03-01",
};

function FilterForm({ names, marks }: Pick<FilterBarProps, "names" | "marks">) {
  const hints: typeof HINTS = marks
    ? { ...HINTS, state: Object.keys(marks).map(filterWord).join() }
    : HINTS;
  const parameters = useParameters();
  const changes: Record<string, string> = {};
  const submit = (event: Event): void => {
    event.preventDefault();
    setParameters(changes);
  };
  return (
    <form onSubmit={submit}>
      <div class="fields">
        {names
          .filter((name) => name !== "text")
          .map((name) => (
            <label key={name}>
              {labelOf(name)}
              <input
                value={parameters.get(name) ?? ""}
                placeholder={hints[name]}
                onInput={(event) => Object.assign(changes, { [name]: fieldValue(event).trim() })}
              />
            </label>
          ))}
      </div>
      <div class="buttons">
        <button type="button" onClick={closeDialog}>
          Cancel
        </button>
        <button type="submit" class="primary">
          Apply
        </button>
      </div>
    </form>
  );
}
