/** The instances of a service, and the dialog that kills one. */

import { useState } from "hono/jsx/dom";
import type { KillMode, Service, ServiceInstance } from "../../../protocol/services/answers.ts";
import { instanceName } from "../../../protocol/services/instance-name.ts";
import { instanceMarks } from "../../../sdk/views/service.ts";
import { useActions } from "../../client/actions.ts";
import { send } from "../../client/api.ts";
import { agentLink, pageLink, taskLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { useServices } from "../../client/services.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { usePager } from "../../parts/pager.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import { Warnings } from "../../parts/warnings.tsx";
import { taskFilter } from "./logs.tsx";

const SHOWN_AT_FIRST = 8;

export function Instances({ service }: { readonly service: Service }) {
  const { id } = service;
  const pager = usePager();
  const [showsAll, setShowsAll] = useState(false);
  const read = useServices(
    "GET /services/instances",
    { id, cursor: pager.cursor, limit: 100 },
    10_000,
  );
  const isCut = !showsAll && (read.data?.instances.length ?? 0) > SHOWN_AT_FIRST;
  const killRow = () =>
    document.querySelector<HTMLElement>("[data-row]:focus-within .danger")?.click();
  useActions([
    { title: "Kill the selected instance", keys: ["x"], isMovement: true, run: killRow },
  ]);
  return (
    <Section
      title="Instances"
      aside={<a href={pageLink("tasks", taskFilter(service))}>All tasks</a>}
    >
      <Loaded
        read={read}
        what="the instances"
        show={({ instances }) =>
          instances.length === 0 ? (
            <Empty>This service has no instances.</Empty>
          ) : (
            <Table
              label="Instances"
              columns={columnsOf(service)}
              rows={troubledFirst(instances).slice(0, isCut ? SHOWN_AT_FIRST : undefined)}
              keyOf={(instance) => instance.id}
            />
          )
        }
      />
      <div>
        {isCut ? (
          <p class="controls">
            <button type="button" class="link" onClick={() => setShowsAll(true)}>
              Show more instances
            </button>
          </p>
        ) : (
          pager.buttons(read)
        )}
      </div>
    </Section>
  );
}

function troubledFirst(instances: readonly ServiceInstance[]): readonly ServiceInstance[] {
  const rank = ({ state }: ServiceInstance) =>
    ["waiting", "unreachable", "unhealthy"].indexOf(state);
  return instances.toSorted((a, b) => rank(b) - rank(a));
}

function versionText({ launched_versions, version_number }: Service, instance: ServiceInstance) {
  if (!instance.outdated) return version_number ? `v${version_number}` : "current";
  const number = launched_versions?.find(({ version }) => version === instance.version)?.number;
  return number ? `v${number} (old)` : "old";
}

function columnsOf(service: Service): readonly Column<ServiceInstance>[] {
  const framework = { id: service.framework_id ?? "" };
  return [
    {
      head: "State",
      cell: ({ state }) => <State state={state} mark={instanceMarks[state]} />,
    },
    {
      head: "Instance",
      kind: "name",
      cell: (instance) => (
        <span class="words">
          {instance.tasks.every(({ container }) => container) && instanceName(instance)}
          {instance.tasks.map(({ id, container }) => (
            <a key={id} href={taskLink({ id, framework })}>
              {container ?? instanceName(instance)}
            </a>
          ))}
        </span>
      ),
    },
    {
      head: "Machine",
      cell: ({ agent_id, hostname }) => agent_id && <a href={agentLink(agent_id)}>{hostname}</a>,
    },
    {
      head: "Ports",
      kind: "extra",
      cell: ({ ports }) => ports.slice(0, 4).join(", ") + (ports.length > 4 ? ", …" : ""),
    },
    {
      head: "Version",
      cell: (instance) => versionText(service, instance),
    },
    { head: "Since", cell: ({ since }) => <Time at={since} /> },
    {
      head: "Reason",
      kind: "text",
      cell: ({ why, old_secrets }) =>
        (why !== service.why && why) ||
        (old_secrets && `Still uses an old value of secret ${old_secrets.join(", ")}.`),
    },
    {
      head: "Action",
      cell: (instance) =>
        modesOf(service, instance).length > 0 && (
          <button
            type="button"
            class="link danger"
            onClick={() =>
              openDialog(
                `Kill instance ${instanceName(instance)} of ${service.id}?`,
                <Kill service={service} instance={instance} />,
              )
            }
          >
            Kill…
          </button>
        ),
    },
  ];
}

const CONSEQUENCES: Readonly<Record<KillMode, string>> = {
  restart: "Restart the instance",
  scale: "Scale the service down by one",
  wipe: "Delete the instance's persistent volumes and their data, and start a new instance",
  replace: "Start a new instance on another machine, and keep any old volumes as detached volumes",
};

function modesOf(
  { definition: { rimrock } }: Service,
  { tasks, volumes, member, state }: ServiceInstance,
): readonly KillMode[] {
  const applies = {
    restart: tasks.length > 0,
    scale: tasks.length > 0 && !rimrock.everyAgent && !rimrock.pool && member === undefined,
    wipe: volumes.length > 0,
    replace:
      state === "unreachable" ||
      (state === "waiting" && (member !== undefined || volumes.length > 0)),
  };
  // The first is preselected, so the one that destroys data comes last.
  return (["restart", "scale", "replace", "wipe"] as const).filter((mode) => applies[mode]);
}

function Kill({
  service,
  instance,
}: {
  readonly service: Service;
  readonly instance: ServiceInstance;
}) {
  const { id } = service;
  const modes = modesOf(service, instance);
  const [mode, setMode] = useState(modes[0]);
  const name = instanceName(instance);
  const replaces = mode === "wipe" || mode === "replace";
  const startsEmpty = instance.volumes.length > 0 && replaces;
  const plan = useRead(
    async () =>
      replaces
        ? await send("POST /services/kill", { id, instance: [instance.id], mode, plan: true })
        : undefined,
    { keys: [mode] },
  );
  return (
    <Confirm
      label="Kill 1 instance"
      isDestructive
      typed={startsEmpty ? id : ""}
      command={["service", "kill", id, name, ...(mode === "restart" ? [] : [`--${mode}`])]}
      act={() =>
        send("POST /services/kill", { id, instance: [instance.id], mode }).then(
          () => `Killing instance ${name}`,
        )
      }
    >
      {modes.map((each) => (
        <p key={each}>
          <label>
            <input
              type="radio"
              name="mode"
              checked={each === mode}
              onChange={() => setMode(each)}
            />{" "}
            {CONSEQUENCES[each]}
          </label>
        </p>
      ))}
      <Warnings texts={plan.data?.recovery} />
    </Confirm>
  );
}
