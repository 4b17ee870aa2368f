/** Reads a file of fleets, and separates the commands from what the master may know. */

import { readFleetReports } from "../../worker/protocol/fleet-spec.ts";
import type { FleetSpec } from "../../worker/protocol/fleets.ts";
import { parseYaml } from "../../worker/sdk/definition-yaml.ts";
import { defined } from "../../worker/std/assert.ts";
import { nearest } from "../../worker/std/nearest.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";

export interface Fleet {
  readonly spec: FleetSpec;
  /** Scripts for `sh -c`. */
  readonly commands: Readonly<Record<"start" | "stop" | "list", string>>;
}

/** The error names the fleet and the field, or the line. */
export async function parseFleets(text: string): Promise<Result<readonly Fleet[], string>> {
  const documents = await parseYaml(text);
  if (!documents.ok) return documents;
  const entries = documents.value.flat();
  if (entries.length === 0) return err("it defines no fleet");
  const fleets: Fleet[] = [];
  for (const [at, entry] of entries.entries()) {
    const fleet = readFleet(entry, at);
    if (!fleet.ok) return fleet;
    fleets.push(fleet.value);
  }
  const together = readFleetReports(fleets.map(({ spec }) => spec));
  return together.ok ? ok(fleets) : together;
}

function readFleet(entry: unknown, at: number): Result<Fleet, string> {
  const fields = new Map<string, unknown>(
    typeof entry === "object" ? Object.entries(entry ?? {}) : [],
  );
  if (!fields.has("name"))
    return err(`Entry ${at + 1} has no 'name'. Write a list of fleets, each as "- name: NAME".`);
  const subject = `Fleet ${fields.get("name")}`;
  const commands = { start: "", stop: "", list: "" };
  for (const name of ["start", "stop", "list"] as const) {
    const script = fields.get(name) ?? "";
    if (typeof script !== "string" || script.includes("\0"))
      return err(`${subject} has an invalid '${name}'; use a shell command, in quotes.`);
    if (script.trim() === "") {
      const others = [...fields.keys()].filter((key) => !Object.hasOwn(commands, key));
      const typo = nearest(name, others);
      return err(`${subject} needs the command '${name}'${typo ? `, but has '${typo}'` : ""}.`);
    }
    commands[name] = script;
    fields.delete(name);
  }
  const reported = ["listed", "failed"].find((field) => fields.has(field));
  if (reported) return err(`${subject} has the unknown field '${reported}'.`);
  const read = readFleetReports([Object.fromEntries(fields)]);
  // Alone in its list, a fleet with an invalid name would always be "number 1".
  if (!read.ok) return err(read.error.replace(/^Fleet number 1/, () => subject));
  return ok({ spec: defined(read.value[0], "one fleet was read"), commands });
}
