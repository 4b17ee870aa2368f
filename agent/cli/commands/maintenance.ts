/** Maintenance commands. A machine is named by HOSTNAME/IP, or by any name of an agent on it. */

import { shortId } from "../../../worker/protocol/ids.ts";
import type * as maintenance from "../../../worker/protocol/v1/maintenance.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import {
  machineText,
  readSchedule,
  sameMachine,
  scheduleMachines,
  unscheduleMachines,
} from "../../../worker/sdk/maintenance.ts";
import type { Operator } from "../../../worker/sdk/operator.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { printDone } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  failUsage,
  orFail,
  someOperands,
} from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { type KnownAgent, knownAgents } from "../toolkit/lookup/known-agents.ts";
import { matching, type Noun, onlyOne } from "../toolkit/lookup/names.ts";
import { plainTime, span, warn } from "../toolkit/terminal/print.ts";

/** What MACHINE is, for the help. */
const MACHINE_HELP =
  'MACHINE is a hostname, an agent ID (S1), or HOSTNAME/IP as "rimrock agent show" prints it.';

const maintenanceStatus = defineList({
  name: "maintenance status",
  changedBy: ["maintenance", "inverse_offer"],
  summary: "List the machines that are scheduled for maintenance",
  description: `STATE is DRAINING until "rimrock maintenance start", and DOWN after it. ACCEPTED and DECLINED
list the frameworks that agreed or declined to move their tasks off the machine.`,
  examples: ["rimrock maintenance status", "rimrock maintenance status --json"],
  run: async (_values, context) => {
    const { operator } = context;
    const windows = await readSchedule(operator);
    const { get_maintenance_status } = await operator.ask({ type: "GET_MAINTENANCE_STATUS" });
    const status = get_maintenance_status?.status ?? {};
    return printListing(context, {
      items: windows.flatMap((window) => plainMachines(window, status)),
      columns: {
        MACHINE: ({ machine }) => machine,
        STATE: ({ state }) => state,
        START: ({ from }) => from ?? "",
        DURATION: ({ seconds }) => (seconds === null ? "indefinite" : span(seconds)),
        ACCEPTED: ({ accepted }) => accepted.join(" "),
        DECLINED: ({ declined }) => declined.join(" "),
      },
      empty: "no maintenance is scheduled; see: rimrock maintenance schedule --help",
    });
  },
});

function plainMachines(window: maintenance.Window, status: maintenance.ClusterStatus) {
  const { start, duration } = window.unavailability;
  return (window.machine_ids ?? []).map((id) => {
    const draining = status.draining_machines?.find((entry) => sameMachine(entry.id, id));
    const answers = (wanted: string): readonly string[] =>
      (draining?.statuses ?? [])
        .filter((answer) => answer.status === wanted)
        .map(({ framework_id }) => framework_id.value);
    return {
      machine: machineText(id),
      state: draining === undefined ? "DOWN" : "DRAINING",
      from: plainTime(start),
      seconds: duration === undefined ? null : Number(duration.nanoseconds) / 1e9,
      accepted: answers("ACCEPT"),
      declined: answers("DECLINE"),
    };
  });
}

const maintenanceSchedule = defineCommand({
  name: "maintenance schedule",
  summary: "Schedule machine maintenance, and ask frameworks to move their tasks",
  description: `Replaces any existing maintenance window of these machines. Five minutes before the window,
service instances start moving to other machines, if they can. Runs and jobs whose time limit
reaches into the window start elsewhere. The machines stay up, even during the window, until you
run "rimrock maintenance start".

${MACHINE_HELP}
For a machine without an agent, use HOSTNAME/IP.`,
  flags: {
    in: {
      kind: "duration",
      placeholder: "TIME",
      help: "time from now until the maintenance starts, such as 1h",
      // A negative value means that the window has already begun.
      minimum: Number.NEGATIVE_INFINITY,
      fallback: 0,
    },
    for: {
      kind: "duration",
      placeholder: "TIME",
      help: "length of the maintenance, such as 30m (default: indefinite)",
      minimum: 0,
    },
    force: {
      kind: "switch",
      help: "accept HOSTNAME/IP if only the name or the IP matches a known machine",
    },
  },
  operands: { kind: "words", placeholder: "MACHINE..." },
  examples: ["rimrock maintenance schedule m1.example --in 1h --for 30m"],
  run: async (values, context) => {
    const { operator } = context;
    const { machines, unknown } = await findMachines(context, values);
    for (const machine of unknown) {
      warn(
        context,
        `there is no agent on ${machineText(machine)}; scheduling maintenance anyway, but check the hostname and IP address`,
      );
    }
    await scheduleMachines(operator, machines, {
      startMs: operator.clock.now() + values.in,
      durationMs: values.for,
    });
    return printMachines(context, "maintenance scheduled", machines);
  },
});

const maintenanceCancel = defineCommand({
  name: "maintenance cancel",
  summary: "Cancel the scheduled maintenance of machines",
  description: MACHINE_HELP,
  operands: { kind: "words", placeholder: "MACHINE..." },
  examples: ["rimrock maintenance cancel m1.example"],
  run: async (_values, context) => {
    const { machines } = await findMachines(context);
    const before = await unscheduleMachines(context.operator, machines);
    const scheduled = before.flatMap(({ machine_ids = [] }) => machine_ids);
    const isAnyScheduled = scheduled.some((id) => machines.some((one) => sameMachine(one, id)));
    const said = isAnyScheduled ? "maintenance canceled" : "no maintenance was scheduled";
    return printMachines(context, said, machines);
  },
});

const maintenanceStart = defineCommand({
  name: "maintenance start",
  summary: "Start scheduled maintenance: shut down the agents and their tasks",
  description: `Runs and jobs on the machines return to the queue, as after a drain.

${MACHINE_HELP}`,
  operands: { kind: "words", placeholder: "MACHINE..." },
  examples: ["rimrock maintenance start m1.example"],
  run: async (_values, context) => {
    const { machines } = await findMachines(context);
    await context.operator.change({ type: "START_MAINTENANCE", start_maintenance: { machines } });
    return printMachines(context, "down for maintenance", machines);
  },
});

const maintenanceStop = defineCommand({
  name: "maintenance stop",
  summary: "End maintenance, so that agents on the machines can register again",
  description: MACHINE_HELP,
  operands: { kind: "words", placeholder: "MACHINE..." },
  examples: ["rimrock maintenance stop m1.example"],
  run: async (_values, context) => {
    const { machines } = await findMachines(context);
    await context.operator.change({ type: "STOP_MAINTENANCE", stop_maintenance: { machines } });
    return printMachines(context, "maintenance finished", machines);
  },
});

interface KnownMachine {
  readonly machine: mesos.MachineID;
  readonly agents: readonly KnownAgent[];
}

const machines: Noun<KnownMachine> = {
  noun: "machine",
  list: "rimrock agent list (or specify the machine as HOSTNAME/IP)",
  idsOf: ({ machine, agents }) => [
    machineText(machine),
    ...agents.flatMap(({ id }) => [id, shortId(id)]),
  ],
  namesOf: ({ machine: { hostname = "", ip = "" } }) => [hostname, ip],
  textOf: ({ machine }) => machineText(machine),
};

/**
 * Resolves words to machines. An unknown machine must be named in full, and needs `force` if it
 * shares its host name or IP with a known one.
 */
async function findMachines(context: CommandContext, { force } = { force: false }) {
  const words = someOperands(context, "machine, by hostname or agent ID");
  const known = await knownMachines(context.operator);
  const machines: mesos.MachineID[] = [];
  for (const word of words) {
    const machine = orFail(pickMachine(known, word, force), failUsage);
    if (!machines.some((other) => sameMachine(other, machine))) machines.push(machine);
  }
  const unknown = machines.filter((id) => !known.some(({ machine }) => sameMachine(machine, id)));
  return { machines, unknown };
}

function printMachines(context: CommandContext, state: string, ids: mesos.MachineID[]): number {
  const names = ids.map(machineText);
  return printDone(context, `${state}: ${names.join(" ")}`, names);
}

function pickMachine(
  known: readonly KnownMachine[],
  word: string,
  force: boolean,
): Result<mesos.MachineID, string> {
  const [, hostname = "", ip = ""] = /^([^/]+)\/([^/]+)$/.exec(word) ?? [];
  if (hostname === "") {
    const found = matching(word, known, machines);
    const one = found.ok ? onlyOne(word, found.value, machines) : found;
    return one.ok ? ok(one.value.machine) : one;
  }
  const machine = { hostname, ip };
  if (force || known.some((other) => sameMachine(other.machine, machine))) return ok(machine);
  const half = known.find((other) => {
    const isNamesake = other.machine.hostname?.toLowerCase() === hostname.toLowerCase();
    return isNamesake || other.machine.ip === ip;
  });
  if (half === undefined) return ok(machine);
  return err(`there is no machine "${word}": did you mean "${machineText(half.machine)}"?`);
}

async function knownMachines(operator: Operator): Promise<readonly KnownMachine[]> {
  const known = new Map<string, { machine: mesos.MachineID; agents: KnownAgent[] }>();
  const note = (machine: mesos.MachineID, agents: readonly KnownAgent[]): void => {
    const key = machineText(machine).toLowerCase();
    const before = known.get(key);
    if (before === undefined) known.set(key, { machine, agents: [...agents] });
    else before.agents.push(...agents);
  };
  for (const window of await readSchedule(operator)) {
    for (const machine of window.machine_ids ?? []) note(machine, []);
  }
  for (const agent of await knownAgents(operator)) {
    const { hostname, ip } = agent;
    if (ip !== undefined) note({ hostname, ip }, [agent]);
  }
  return [...known.values()];
}

export const maintenanceCommands = [
  maintenanceStatus,
  maintenanceSchedule,
  maintenanceCancel,
  maintenanceStart,
  maintenanceStop,
];
