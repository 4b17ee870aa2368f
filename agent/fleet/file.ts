/** Reads a file of fleets, and separates the commands from what the master may know. */

import { readFleetReports } from "../../worker/protocol/fleets/fleet-spec.ts";
import { FLEET_DEFAULTS, type FleetSpec } from "../../worker/protocol/fleets/fleets.ts";
import { parseYaml } from "../../worker/sdk/definition-yaml.ts";
import { defined } from "../../worker/std/assert.ts";
import { DURATION_FORM, parseDurationMs } from "../../worker/std/duration.ts";
import { nearest } from "../../worker/std/nearest.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";

const RATES = ["startsPerSecond", "stopsPerSecond"] as const;
/** The most commands that begin in a second. The master does not know these fields. */
type Rates = { [Field in (typeof RATES)[number]]?: number };

export interface Fleet extends Readonly<Rates> {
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
  const reported = ["listed", "assumed", "failed"].find((field) => fields.has(field));
  if (reported) return err(`${subject} has the unknown field '${reported}'.`);
  const rates = takeRates(fields);
  if (!rates.ok) return err(`${subject} ${rates.error}.`);
  for (const [field, given] of fields) {
    const value = plainValue(field, given);
    if (!value.ok) return err(`${subject} has an invalid '${field}'; use ${value.error}.`);
    fields.set(field, value.value);
  }
  const read = readFleetReports([Object.fromEntries(fields)]);
  // Alone in its list, a fleet with an invalid name would always be "number 1".
  if (!read.ok) return err(read.error.replace(/^Fleet number 1/, () => subject));
  const spec = defined(read.value[0], "one fleet was read");
  const { max, machines, startSeconds = FLEET_DEFAULTS.startSeconds } = spec;
  const size = max ?? machines?.length ?? 0;
  // The master counts `startSeconds` from its order, so the last machine must have time to boot.
  const waitSeconds = Math.ceil(size / (rates.value.startsPerSecond ?? Infinity));
  if (2 * waitSeconds > startSeconds)
    return err(
      `${subject} needs ${waitSeconds} s to start its ${size} machines at its 'startsPerSecond'; ` +
        `set 'startSeconds' to ${2 * waitSeconds} or more.`,
    );
  return ok({ spec, commands, ...rates.value });
}

/** Removes them from `fields`. The error continues "Fleet NAME ". */
function takeRates(fields: Map<string, unknown>): Result<Rates, string> {
  const rates: Rates = {};
  for (const field of RATES) {
    const rate = fields.get(field) ?? undefined;
    fields.delete(field);
    if (rate === undefined) continue;
    if (typeof rate !== "number" || !(rate >= 0.01 && rate <= 1_000))
      return err(`has an invalid '${field}'; use a number from 0.01 to 1000`);
    rates[field] = rate;
  }
  // Otherwise the suggestion would be 'startSeconds'.
  const typo = [...fields.keys()].find((field) => /per.?sec/i.test(field));
  const meant = typo && nearest(typo, RATES);
  return meant ? err(`has the unknown field '${typo}'; use '${meant}'`) : ok(rates);
}

/** Converts what people type to the form that every master reads. The error is the right form. */
function plainValue(field: string, given: unknown): Result<unknown, string> {
  if (typeof given === "string" && ["idleSeconds", "startSeconds"].includes(field)) {
    const ms = parseDurationMs(given.replace(/(?<=\d) (?=[a-z])|(?<=[a-z]) /gi, ""), {
      bareUnit: "secs",
    });
    return ms.ok ? ok(Math.ceil(ms.value / 1_000)) : err(`seconds, or ${DURATION_FORM}`);
  }
  if (typeof given === "string" && ["roles", "machines"].includes(field))
    return ok(given.match(/[^\s,]+/g) ?? given);
  if (!["resources", "attributes"].includes(field) || given?.constructor !== Object)
    return ok(given);
  // YAML reads a range such as [31000-32000] as a list.
  const pairs = Object.entries(given).map(([name, it]) => [
    name,
    Array.isArray(it) ? `[${it}]` : it,
  ]);
  const isFlat = pairs.every(([, value]) => typeof value !== "object");
  return ok(isFlat ? pairs.map((pair) => pair.join(":")).join(";") : given);
}
