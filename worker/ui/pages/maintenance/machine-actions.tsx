/** Takes scheduled machines down, brings them up, or removes them from the schedule. */

import type { MachineID } from "../../../protocol/v1/mesos.ts";
import { machineKey, machineText, unscheduleMachines } from "../../../sdk/maintenance.ts";
import { formatCount } from "../../../std/readable.ts";
import { pageLink } from "../../client/links.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import type { PageAction } from "../../parts/page.tsx";
import { Time } from "../../parts/time.tsx";
import { nameMachines, type PlannedWindow } from "../../text/calendar.ts";
import { EvictionPreview, readEviction, UNTYPED_TASKS_MAX } from "../agent/eviction.tsx";
import { scheduleMaintenance } from "./schedule-dialog.tsx";

interface Chosen {
  readonly machines: readonly MachineID[];
  readonly window: PlannedWindow;
}

export function machineActions(window: PlannedWindow): readonly PageAction[] {
  const up = window.machines.flatMap(({ id, isDown }) => (isDown ? [] : id));
  const down = window.machines.flatMap(({ id, isDown }) => (isDown ? id : []));
  const asking = (verb: string, machines: readonly MachineID[], Dialog: typeof Down) => {
    const title = `${verb} ${nameMachines(machines)}`;
    const run = () => openDialog(title, <Dialog machines={machines} window={window} />);
    return machines.length > 0
      ? [{ title, label: `${verb}…`, isDestructive: Dialog === Down, run }]
      : [];
  };
  const machines = [...up, ...down];
  return [
    {
      title: `Reschedule ${nameMachines(machines)}`,
      label: "Reschedule…",
      run: () => scheduleMaintenance({ ...window, machines }),
    },
    ...asking("Unschedule", up, Unschedule),
    ...asking("Take down", up, Down),
    ...asking("Bring up", down, Up),
  ];
}

function Unschedule({ machines }: Chosen) {
  const act = async (): Promise<string> => {
    await unscheduleMachines(operator, machines);
    return `Unscheduled ${nameMachines(machines)}`;
  };
  return (
    <Confirm
      label={`Unschedule ${formatCount(machines.length, "machine")}`}
      command={["maintenance", "cancel", ...machines.map(machineText)]}
      act={act}
    >
      <p>
        This cancels the maintenance. Frameworks are no longer asked to move their tasks, and their
        responses are discarded.
      </p>
    </Confirm>
  );
}

function Down({ machines, window }: Chosen) {
  const keys = new Set(machines.map(machineKey));
  const read = useRead(() => readEviction((agent) => keys.has(machineKey(agent))), {
    everyMs: 60_000,
  });
  const count = read.data?.count ?? 0;
  const unwilling = new Set(
    window.machines
      .flatMap(({ answers }) => answers)
      .filter(({ status }) => status !== "ACCEPT")
      .map(({ framework_id }) => framework_id.value),
  );
  const act = async (): Promise<string> => {
    await operator.change({ type: "START_MAINTENANCE", start_maintenance: { machines } });
    return `Took down ${nameMachines(machines)}`;
  };
  return (
    <Confirm
      label={`Take down ${formatCount(machines.length, "machine")}${count > 0 ? ` and stop ${formatCount(count, "task")}` : ""}`}
      isDestructive
      isReady={read.data !== undefined}
      typed={count > UNTYPED_TASKS_MAX ? nameMachines(machines) : undefined}
      command={["maintenance", "start", ...machines.map(machineText)]}
      act={act}
    >
      <p>
        The agents on these machines shut down now, and cannot rejoin until you bring the machines
        up.
      </p>
      {window.startMs > Date.now() && (
        <p class="warning">
          The maintenance window has not started yet. It starts <Time at={window.startMs} />.
        </p>
      )}
      {unwilling.size > 0 && (
        <p class="warning">
          {formatCount(unwilling.size, "framework has", "frameworks have")} not agreed to move tasks
          off these machines.
        </p>
      )}
      {(read.data?.instancesWithVolumes.length ?? 0) > 0 && (
        <p class="warning">
          Volumes stay on these machines, and their services are down until the agents return. To
          keep a service running, first <a href={pageLink("volumes")}>move its volume</a>. For a
          machine that will not return, cancel its maintenance, and choose Retire on its agent's
          page.
        </p>
      )}
      <EvictionPreview read={read} />
    </Confirm>
  );
}

function Up({ machines }: Chosen) {
  const act = async (): Promise<string> => {
    await operator.change({ type: "STOP_MAINTENANCE", stop_maintenance: { machines } });
    return `Brought up ${nameMachines(machines)}`;
  };
  return (
    <Confirm
      label={`Bring up ${formatCount(machines.length, "machine")}`}
      command={["maintenance", "stop", ...machines.map(machineText)]}
      act={act}
    >
      <p>
        This ends the maintenance and removes it from the schedule. Then start the agent on each
        machine again.
      </p>
    </Confirm>
  );
}
