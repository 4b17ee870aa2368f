/** The fleets, and why each of their machines is on or off. */

import { Power } from "lucide";
import type { ListedFleet, ListedFleetMachine } from "../../../protocol/fleets/fleets.ts";
import { sentenceOf } from "../../../protocol/records/problems.ts";
import { attributesText } from "../../../sdk/views/agent.ts";
import { type Mark, stateCounts } from "../../../sdk/views/states.ts";
import { formatAmounts, formatCount, formatNumber } from "../../../std/readable.ts";
import { get, send } from "../../client/api.ts";
import { agentLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { session } from "../../client/session.ts";
import { useStore } from "../../client/store.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Facts, Page, Section } from "../../parts/page.tsx";
import { RowActions } from "../../parts/row-actions.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";

/** Hours, reasons and the runner's last call change without an event. */
const POLL_MS = 10_000;
const ONLOOKERS: readonly string[] = ["viewer", "framework"];

const MARKS: { readonly [S in (ListedFleet | ListedFleetMachine)["state"]]: Mark } = {
  ACTIVE: "running",
  BACKING_OFF: "failed",
  PAUSED: "killed",
  DELETING: "waiting",
  OFF: "idle",
  STARTING: "waiting",
  ON: "running",
  DRAINING: "waiting",
  STOPPING: "waiting",
};

const columns: readonly Column<ListedFleetMachine>[] = [
  {
    head: "Machine",
    kind: "name",
    cell: ({ name, agent_id }) => (agent_id ? <a href={agentLink(agent_id)}>{name}</a> : name),
  },
  { head: "State", cell: ({ state }) => <State state={state} mark={MARKS[state]} /> },
  { head: "Why", kind: "text", cell: ({ why }) => why },
  { head: "Since", kind: "number", cell: ({ since }) => <Time at={since} /> },
  { head: "Hours", kind: "number", cell: ({ hours }) => hours.toFixed(1) },
];

export function FleetsPage() {
  const read = useRead(() => get("GET /fleets", {}), {
    on: { types: ["fleet"] },
    everyMs: POLL_MS,
  });
  const all = read.data?.fleets ?? [];
  const on = all.flatMap(({ machines }) => machines).filter(({ state }) => state === "ON");
  return (
    <Page
      title="Fleets"
      summary={
        all.length > 0 &&
        `${formatCount(all.length, "fleet")}, ${formatCount(on.length, "machine")} on`
      }
      command={["fleet", "list"]}
    >
      <Loaded
        read={read}
        what="the fleets"
        show={({ fleets }) =>
          fleets.length === 0 ? (
            <Empty icon={Power} title="No fleets" command={["fleet", "serve", "fleets.yaml"]}>
              A fleet starts machines when work waits, and stops them when they are idle. The guide{" "}
              <code>docs/guides/fleets.md</code> shows how to write its file.
            </Empty>
          ) : (
            <div>
              {fleets.map((fleet) => (
                <Fleet key={fleet.spec.name} {...fleet} />
              ))}
            </div>
          )
        }
      />
    </Page>
  );
}

/** "2 on, 1 starting; at most 20". */
function machinesText({ machines, spec: { max } }: ListedFleet): string {
  const counts: Record<string, number> = {};
  for (const { state } of machines) counts[state] = (counts[state] ?? 0) + 1;
  const text = stateCounts(counts) || "none";
  return max === undefined ? text : `${text}; at most ${formatNumber(max)}`;
}

function Fleet(fleet: ListedFleet) {
  const { spec, state, size, hours, problems, machines, last_sync } = fleet;
  const { name } = spec;
  const now = useStore(session);
  const mayChange = now.state === "IN" && !ONLOOKERS.includes(now.caller?.kind ?? "");
  const verbs = { ACTIVE: [PAUSE], BACKING_OFF: [RESUME, PAUSE], PAUSED: [RESUME], DELETING: [] };
  const actions = verbs[state].map((change) => ({
    verb: change.verb,
    run: () => confirmChange(name, change),
  }));
  return (
    <Section title={name} aside={mayChange && <RowActions of={name} actions={actions} />}>
      <div>
        {problems.map(({ kind, message }) => (
          <p key={kind} class={kind === "fleet.smaller" ? "warning" : "problem"}>
            <strong>{sentenceOf(kind, { name })}.</strong> {message}
          </p>
        ))}
      </div>
      <Facts
        facts={{
          State: <State state={state} mark={MARKS[state]} />,
          Machines: machinesText(fleet),
          "Each machine": formatAmounts(size),
          Attributes: attributesText(fleet),
          Teams: spec.roles && (spec.roles.join(", ") || "none"),
          "Machine-hours": hours.toFixed(1),
          "Runner last seen": <Time at={last_sync} />,
        }}
      />
      <div>
        {machines.length > 0 && (
          <Table
            label={`Machines of ${name}`}
            columns={columns}
            rows={machines}
            keyOf={(machine) => machine.name}
          />
        )}
      </div>
    </Section>
  );
}

const PAUSE = {
  verb: "Pause",
  route: "POST /fleets/:name/pause",
  effect: "The fleet starts no more machines. It still stops those that are idle.",
} as const;
const RESUME = {
  verb: "Resume",
  route: "POST /fleets/:name/resume",
  effect: "The fleet starts machines again when work waits.",
} as const;

function confirmChange(name: string, { verb, route, effect }: typeof PAUSE | typeof RESUME): void {
  const act = (): Promise<string> => send(route, { name }).then(() => `${verb}d ${name}`);
  openDialog(
    `${verb} fleet ${name}?`,
    <Confirm label={verb} command={["fleet", verb.toLowerCase(), name]} act={act}>
      <p>{effect}</p>
    </Confirm>,
  );
}
