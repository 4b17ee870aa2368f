/** Reads the fleets of a runner's call or file. Errors are sentences. */

import { nearest } from "../../std/nearest.ts";
import { formatNumber } from "../../std/readable.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { HOST_NAME } from "../identifiers.ts";
import type { FleetReport } from "./fleets.ts";

export const FLEETS_MAX = 50;
/** In all fleets of a cluster. */
export const FLEET_MACHINES_MAX = 5_000;
const LISTED_MAX = 50_000;
const TEXT_LENGTH_MAX = 900;
const WEEK_SECONDS = 7 * 86_400;
/** It begins the hostnames of its machines, which have at most 63 characters. */
const FLEET_NAME = /^[a-z0-9](?:[a-z0-9-]{0,38}[a-z0-9])?$/;

/** With `most`, the value is a list, and `isValid` checks each entry. */
type Rule = readonly [isValid: (value: unknown) => boolean, wanted: string, most?: number];

const isText = (value: unknown): value is string =>
  typeof value === "string" && value.length <= TEXT_LENGTH_MAX;
const between = (least: number, most: number): Rule => [
  (value) => Number.isInteger(value) && Number(value) >= least && Number(value) <= most,
  `a whole number from ${least} to ${most}`,
];
const names: Rule = [(it) => typeof it === "string", "a list of names", LISTED_MAX];

const RULES: { readonly [F in keyof FleetReport]-?: Rule } = {
  name: [
    // The path of the runner's route would hide a fleet with that name.
    (value) => isText(value) && FLEET_NAME.test(value) && value !== "sync",
    "1 to 40 lowercase letters, digits and inner hyphens, other than 'sync'",
  ],
  resources: [isText, "a text such as 'cpus:8;mem:31000'"],
  attributes: [isText, "a text such as 'kind:spot'"],
  max: between(0, FLEET_MACHINES_MAX),
  machines: [(it) => isText(it) && HOST_NAME.test(it), "a list of hostnames", FLEET_MACHINES_MAX],
  min: between(0, FLEET_MACHINES_MAX),
  ready: between(0, FLEET_MACHINES_MAX),
  idleSeconds: between(0, WEEK_SECONDS),
  startSeconds: between(1, WEEK_SECONDS),
  discardOutput: [(value) => typeof value === "boolean", "true or false"],
  roles: [isText, "a list of roles", 100],
  listed: names,
  assumed: names,
  failed: names,
};

/** The master also checks the texts of `resources`, `attributes` and `roles`. */
export function readFleetReports(value: unknown): Result<readonly FleetReport[], string> {
  if (!Array.isArray(value)) return err("The fleets must be a list.");
  if (value.length > FLEETS_MAX) return err(`A cluster can have at most ${FLEETS_MAX} fleets.`);
  const reports: FleetReport[] = [];
  for (const [at, entry] of value.entries()) {
    const report = readReport(entry);
    if (!report.ok) {
      const name = RULES.name[0](entry?.name) ? entry.name : `number ${at + 1}`;
      return err(`Fleet ${name} ${report.error}.`);
    }
    if (reports.some(({ name }) => name === report.value.name))
      return err(`Fleet ${report.value.name} is defined twice.`);
    reports.push(report.value);
  }
  return ok(reports);
}

/** The error continues "Fleet NAME ". */
function readReport(entry: unknown): Result<FleetReport, string> {
  if (typeof entry !== "object" || entry === null || Array.isArray(entry))
    return err("must be an object with the fields name, resources, and max or machines");
  const fields = Object.entries(entry).filter(([, value]) => value !== undefined && value !== null);
  const rules = new Map(Object.entries(RULES));
  for (const [field, value] of fields) {
    const rule = rules.get(field);
    if (rule === undefined) {
      const meant = nearest(field, rules.keys());
      return err(`has the unknown field '${field.slice(0, 64)}'${meant ? `; use '${meant}'` : ""}`);
    }
    const problem = problemOf(field, value, rule);
    if (problem !== undefined) return err(problem);
  }
  // The rules have checked the type of each field.
  const report = Object.fromEntries(fields) as Partial<FleetReport>;
  const { name, resources, max, machines, min = 0, ready = 0 } = report;
  if (name === undefined) return err("needs a 'name'");
  if (resources === undefined) return err(`needs 'resources': ${RULES.resources[1]}`);
  if ((max === undefined) === (machines === undefined))
    return err("needs either 'max', to create machines, or 'machines', to switch them on and off");
  const most = max ?? machines?.length ?? 0;
  if (Math.max(min, ready) > most)
    return err(`has a '${min > most ? "min" : "ready"}' above its number of machines, ${most}`);
  return ok({ ...report, name, resources });
}

function problemOf(
  field: string,
  value: unknown,
  [isValid, wanted, most]: Rule,
): string | undefined {
  const invalid = `has an invalid '${field}'; use ${wanted}`;
  if (most === undefined) return isValid(value) ? undefined : invalid;
  if (!Array.isArray(value)) return invalid;
  if (value.length > most)
    return `has ${formatNumber(value.length)} entries in '${field}', but the limit is ${formatNumber(most)}`;
  const at = value.findIndex((entry) => !isValid(entry));
  if (at < 0) return undefined;
  const shown = String(JSON.stringify(value[at])).slice(0, 64);
  return `has the invalid entry ${shown} in '${field}'; use ${wanted}`;
}
