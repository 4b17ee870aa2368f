/**
 * What an agent has found wrong with its machine, on which it still runs tasks. It uses attributes,
 * so that control planes of every release pass them on.
 */

import type * as mesos from "../v1/mesos.ts";

/** Each has the row `agent.NAME` in the table of problems. */
export const MACHINE_FAULTS = ["port", "clock", "certificate"] as const;
export type MachineFault = (typeof MACHINE_FAULTS)[number];

/** The cause and the advice of each. A new text makes the agent register again. */
export type MachineFaults = { readonly [Fault in MachineFault]?: string | undefined };

/** Lists the faults, so that one search finds all. `rimrock_fault.NAME` has each text. */
export const FAULT_ATTRIBUTE = "rimrock_fault";

export function faultAttributes(faults: MachineFaults): mesos.Attribute[] {
  const text = (name: string, value = "") => ({ name, type: "TEXT", text: { value } }) as const;
  const found = MACHINE_FAULTS.filter((fault) => faults[fault]);
  const each = found.map((fault) => text(`${FAULT_ATTRIBUTE}.${fault}`, faults[fault]));
  return found.length > 0 ? [text(FAULT_ATTRIBUTE, found.join()), ...each] : [];
}

export function faultOf(
  attributes: Readonly<Record<string, string>>,
  fault: MachineFault,
): string | undefined {
  return attributes[`${FAULT_ATTRIBUTE}.${fault}`];
}
