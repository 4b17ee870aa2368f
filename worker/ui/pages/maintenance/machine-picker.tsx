/** Chooses machines by searching their agents. */
import { useState } from "hono/jsx/dom";
import type { MachineID } from "../../../protocol/v1/mesos.ts";
import { machineKey } from "../../../sdk/maintenance.ts";
import { formatCount } from "../../../std/readable.ts";
import { search } from "../../client/api.ts";
import { useRead } from "../../client/read.ts";
import { fieldValue } from "../../parts/dialog.tsx";
import { ReadProblem } from "../../parts/loaded.tsx";

type Machines = readonly MachineID[];

interface PickerProps {
  /** Always listed first. */
  readonly given: Machines;
  readonly chosen: Machines;
  onChoose(machines: Machines): void;
}

const FOUND_MAX = 200;

export function MachinePicker({ given, chosen, onChoose }: PickerProps) {
  const [text, setText] = useState("");
  const read = useRead(() => findMachines(text), { keys: [text] });
  const found = read.data?.machines ?? [];
  const keys = new Set(chosen.map(machineKey));
  const toggle = (machine: MachineID): void =>
    onChoose(
      keys.has(machineKey(machine))
        ? chosen.filter((other) => machineKey(other) !== machineKey(machine))
        : [...chosen, machine],
    );
  return (
    <div>
      <label>
        Machines
        <input
          type="search"
          placeholder="name, address, zone or rack"
          onInput={(event) => setText(fieldValue(event).trim())}
          onKeyDown={(event) => event.key === "Enter" && event.preventDefault()}
        />
      </label>
      <ReadProblem read={read} what="the machines" />
      <div class="maintenance-machines">
        {distinct([...given, ...found, ...chosen]).map((machine) => (
          <label key={machineKey(machine)}>
            <input
              type="checkbox"
              checked={keys.has(machineKey(machine))}
              onInput={() => toggle(machine)}
            />{" "}
            {machine.hostname} <small>{machine.ip}</small>
          </label>
        ))}
      </div>
      <p class="muted">
        {read.data &&
          found.length === 0 &&
          "No machine matches. For a machine that has no agent, enter HOSTNAME/IP."}
        {found.length > 1 && (
          <button
            type="button"
            class="link"
            disabled={!read.isCurrent}
            onClick={() => onChoose(distinct([...chosen, ...found]))}
          >
            Select these {formatCount(found.length, "machine")}
          </button>
        )}
        {read.data?.hasMore && " More machines match. Narrow the search to see them."}
      </p>
    </div>
  );
}

async function findMachines(text: string): Promise<{ machines: Machines; hasMore: boolean }> {
  const [, hostname, ip] = /^([^/\s]+)\/(\d+(?:\.\d+){3})$/.exec(text) ?? [];
  if (hostname) return { machines: [{ hostname, ip }], hasMore: false };
  const { agents, next } = await search("agents", {
    text: text || undefined,
    state: ["live", "away"],
    fields: ["hostname", "ip"],
    limit: FOUND_MAX,
  });
  return { machines: distinct(agents), hasMore: next !== undefined };
}

/** A machine may have several agents. */
function distinct(machines: Machines): Machines {
  return [...new Map(machines.map((machine) => [machineKey(machine), machine])).values()];
}
