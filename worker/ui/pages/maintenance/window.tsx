/** One window of the schedule: its machines, the frameworks' answers, and what can be done. */
import { useState } from "hono/jsx/dom";
import { machineKey } from "../../../sdk/maintenance.ts";
import { formatCount, formatSpan } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { frameworkLink, pageLink } from "../../client/links.ts";
import { useStore } from "../../client/store.ts";
import { type PageAction, Section } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { exactTime, Time, useNowMs, zone } from "../../parts/time.tsx";
import type { PlannedMachine, PlannedWindow } from "../../text/calendar.ts";
import { machineActions } from "./machine-actions.tsx";

interface WindowProps {
  readonly window: PlannedWindow;
  readonly anchor: string;
  /** Of frameworks, by id. */
  readonly names: ReadonlyMap<string, string>;
}

const MACHINES_AT_ONCE = 50;
const ANSWERS = {
  ACCEPT: { state: "FINISHED", phrase: "agreed to move its tasks" },
  DECLINE: { state: "FAILED", phrase: "declined to move its tasks" },
  UNKNOWN: { state: "STARTING", phrase: "has not responded" },
};

export function WindowSection({ window, anchor, names }: WindowProps) {
  const { startMs, durationMs, machines } = window;
  const [limit, setLimit] = useState(MACHINES_AT_ONCE);
  const nowMs = useNowMs();
  const actions = machineActions(window);
  useActions(actions);
  const isOver = durationMs !== undefined && startMs + durationMs < nowMs;
  const word = startMs > nowMs ? "scheduled" : "window open";
  const columns: Column<PlannedMachine>[] = [
    {
      head: "Machine",
      kind: "name",
      cell: ({ id: { hostname, ip } }) => (
        <span>
          <a href={pageLink("agents", hostname ? { name: hostname } : { text: ip })}>
            {hostname || ip}
          </a>{" "}
          <small>{hostname && ip}</small>
        </span>
      ),
    },
    {
      head: "State",
      cell: ({ isDown }) =>
        isDown ? <State state="DOWN" /> : <State state="DRAINING" word={word} />,
    },
    {
      head: "Framework responses",
      kind: "text",
      cell: (machine) => <Answers {...machine} names={names} />,
    },
    {
      head: "Actions",
      cell: (machine) => (
        <Buttons kind="link" actions={machineActions({ ...window, machines: [machine] })} />
      ),
    },
  ];
  const title = (
    <span>
      {exactTime(startMs, useStore(zone))},{" "}
      {durationMs === undefined ? "indefinitely" : `for ${formatSpan(durationMs)}`}{" "}
      <small>
        {isOver && "should have ended "}
        <Time at={isOver ? startMs + durationMs : startMs} />
      </small>
    </span>
  );
  return (
    <div id={anchor} class="maintenance-window">
      <Section title={title} aside={machines.length > 1 && <Buttons kind="" actions={actions} />}>
        <Table
          label="Machines"
          columns={columns}
          rows={machines.slice(0, limit)}
          keyOf={({ id }) => machineKey(id)}
        />
        {machines.length > limit && (
          <p>
            <button type="button" class="link" onClick={() => setLimit(limit * 4)}>
              Show more of {formatCount(machines.length, "machine")}
            </button>
          </p>
        )}
      </Section>
    </div>
  );
}

function Answers({ answers, isDown, names }: PlannedMachine & Pick<WindowProps, "names">) {
  return (
    <div>
      {answers.length === 0 && (
        <span class="muted">
          {isDown ? "Its agents have shut down." : "No framework has responded."}
        </span>
      )}
      {answers.map(({ status, framework_id: { value } }) => (
        <div key={value}>
          <State state={ANSWERS[status].state} word="" />
          <a href={frameworkLink(value)}>{names.get(value) || value}</a> {ANSWERS[status].phrase}
        </div>
      ))}
    </div>
  );
}

function Buttons({
  actions,
  kind,
}: {
  readonly actions: readonly PageAction[];
  readonly kind: "link" | "";
}) {
  return (
    <div class="maintenance-buttons">
      {actions.map(({ label, title, isDestructive, run }) => (
        <button
          key={label}
          type="button"
          aria-label={title}
          class={isDestructive ? `${kind} danger` : kind}
          onClick={() => run()}
        >
          {label}
        </button>
      ))}
    </div>
  );
}
