/**
 * Resources and attributes as people write and read them.
 *
 * Resources: `cpus:4;mem:1024;ports:[31000-32000,40000-40010];zones:{a,b}`, or a JSON list of
 * `mesos.v1.Resource`. `cpus(role):1` is a static reservation. Memory and disk are in MB or have a
 * unit (`mem:8GB`). Attributes: `rack:r1;level:10;ports:[1-2]`; a value that is neither a number
 * nor ranges is text.
 */

import { REQUEST_JSON } from "../protocol/limits.ts";
import type * as mesos from "../protocol/v1/mesos.ts";
import { type DecodeError, describeDecodeError } from "../protocol/wire/decode-error.ts";
import { decodeJsonValue } from "../protocol/wire/json.ts";
import { parseJson } from "../protocol/wire/json-text.ts";
import { unreachable } from "../std/assert.ts";
import { describeError, type ErrorOf } from "../std/error-table.ts";
import { err, ok, type Result } from "../std/result.ts";
import { isDecimal, meantKind, scalarAmount } from "./amount.ts";
import { parseRanges, parseResources } from "./parse.ts";
import { formatRanges } from "./ranges.ts";
import type { Resource, Resources } from "./resource.ts";
import {
  describeFault,
  describeResourceError,
  type ResourceError,
  type ResourceFault,
} from "./resource-error.ts";

/** Parses `--resources`. Blank text means none; entries without a role get `defaultRole`. */
export function parseResourcesText(
  text: string,
  { defaultRole }: { readonly defaultRole: string } = { defaultRole: "*" },
): Result<Resources, TextError> {
  const messages = text.trim().startsWith("[") ? readJson(text) : readPieces(text, readResource);
  if (!messages.ok) return messages;
  const isOpen = ({ role, reservations = [] }: mesos.Resource): boolean =>
    role === undefined && reservations.length === 0;
  const resources = parseResources(
    messages.value.map((each) => (isOpen(each) ? { ...each, role: defaultRole } : each)),
  );
  return resources.ok ? resources : err({ code: "RESOURCE_INVALID", error: resources.error });
}

/** Parses `--attributes`. Blank text means none; a name may repeat. */
export function parseAttributesText(text: string): Result<mesos.Attribute[], TextError> {
  return readPieces(text, readAttribute);
}

/** "cpus:4; mem:1024; disk(web)[data]:64; ports:[31000-32000]"; "nothing" when there is nothing. */
export function formatResources(resources: Resources): string {
  if (resources.length === 0) return "nothing";
  return resources
    .map((resource) => `${formatFacts(resource)}:${formatValue(resource)}`)
    .join("; ");
}

/** The amount alone, as the state documents write it: "4.5", "[31000-32000]", "{a, b}". */
export function formatValue(resource: Resource): string {
  switch (resource.kind) {
    case "SCALAR":
      return String(resource.thousandths / 1_000);
    case "RANGES":
      return formatRanges(resource.ranges);
    case "SET":
      return `{${resource.items.join(", ")}}`;
    default:
      return unreachable(resource);
  }
}

function formatFacts({ name, reservations, disk, revocable, shared }: Resource): string {
  const roles = reservations.map(({ role }) => role).join(", ");
  const volume = disk?.persistence?.id;
  return [
    name,
    roles && `(${roles})`,
    volume && `[${volume}]`,
    revocable && "{REVOCABLE}",
    shared && "{SHARED}",
  ]
    .filter(Boolean)
    .join("");
}

function readJson(text: string): Result<readonly mesos.Resource[], TextError> {
  const json = parseJson(text, REQUEST_JSON);
  if (!json.ok) return err({ code: "JSON_INVALID", error: json.error });
  // Wrap the list in a message, so that errors give the position in the list.
  const holder = decodeJsonValue("mesos.v1.Request", { resources: json.value });
  if (!holder.ok) return err({ code: "JSON_INVALID", error: holder.error });
  return ok(holder.value.resources ?? []);
}

/** Newlines also separate entries, except within ranges and sets. */
const SEPARATOR = /;|[\r\n]+(?=[^;:\r\n[\]{}]*:)/;

function readPieces<T>(
  text: string,
  read: (piece: TextPiece) => Result<T, TextError>,
): Result<T[], TextError> {
  const values: T[] = [];
  for (const piece of text.split(SEPARATOR).map((part) => part.trim())) {
    if (piece === "") continue;
    const colon = piece.indexOf(":");
    if (colon < 0) return err({ code: "COLON_MISSING", piece });
    const name = piece.slice(0, colon).trim();
    if (name === "") return err({ code: "NAME_MALFORMED", piece });
    const value = read({ piece, name, value: piece.slice(colon + 1).trim() });
    if (!value.ok) return value;
    values.push(value.value);
  }
  return ok(values);
}

interface TextPiece {
  /** The whole text, for errors. */
  readonly piece: string;
  readonly name: string;
  readonly value: string;
}

function readResource({ piece, name, value }: TextPiece): Result<mesos.Resource, TextError> {
  const match = /^([^()]+)(?:\(([^()]*)\))?$/.exec(name);
  if (match === null) return err({ code: "NAME_MALFORMED", piece });
  const facts = { name: (match[1] as string).trim(), role: match[2]?.trim() };
  const meant = meantKind(facts.name);
  if (meant !== undefined) return err({ code: "KIND_MISTAKEN", piece, meant });
  if (value.startsWith("[")) {
    const range = readRanges(value);
    if (range === undefined) return err({ code: "RANGES_MALFORMED", piece });
    return ok({ ...facts, type: "RANGES", ranges: { range } });
  }
  if (value.startsWith("{")) {
    const item = readItems(value);
    if (item === undefined) return err({ code: "SET_MALFORMED", piece });
    return ok({ ...facts, type: "SET", set: { item } });
  }
  const amount = scalarAmount(facts.name, value);
  if (amount === undefined) return err({ code: "VALUE_MALFORMED", piece });
  return ok({ ...facts, type: "SCALAR", scalar: { value: amount } });
}

function readAttribute({ piece, name, value }: TextPiece): Result<mesos.Attribute, TextError> {
  if (value === "") return err({ code: "ATTRIBUTE_EMPTY", piece });
  if (value.startsWith("{")) return err({ code: "ATTRIBUTE_IS_SET", piece });
  // A commit id such as 83e2010 looks like a number that no double can hold.
  if (isDecimal(value) && Number.isFinite(Number(value)))
    return ok({ name, type: "SCALAR", scalar: { value: Number(value) } });
  if (!value.startsWith("[")) return ok({ name, type: "TEXT", text: { value } });
  const range = readRanges(value);
  if (range === undefined) return err({ code: "RANGES_MALFORMED", piece });
  const ranges = parseRanges(range);
  if (!ranges.ok) return err({ code: "ATTRIBUTE_INVALID", name, fault: ranges.error });
  return ok({ name, type: "RANGES", ranges: { range } });
}

/** Parses "[1-2, 5-9]"; undefined if malformed. */
function readRanges(value: string): readonly mesos.ValueRange[] | undefined {
  if (!value.endsWith("]")) return undefined;
  const ranges: mesos.ValueRange[] = [];
  for (const part of listed(value)) {
    const match = /^(\d{1,20})\s*-\s*(\d{1,20})$/.exec(part);
    if (match === null) return undefined;
    ranges.push({ begin: BigInt(match[1] as string), end: BigInt(match[2] as string) });
  }
  return ranges;
}

/** Parses "{a, b}"; undefined if malformed. */
function readItems(value: string): readonly string[] | undefined {
  if (!value.endsWith("}")) return undefined;
  const items = listed(value);
  return items.every((item) => /^[^{}[\]]+$/.test(item)) ? items : undefined;
}

/** The parts between brackets; none for "[]". */
function listed(value: string): readonly string[] {
  const inner = value.slice(1, -1).trim();
  return inner === "" ? [] : inner.split(",").map((part) => part.trim());
}

/** `piece`: one part between two `;`, as written. */
const textErrors = {
  COLON_MISSING: (e: { piece: string }) => `'${e.piece}' has no ':'; write name:value`,
  NAME_MALFORMED: (e: { piece: string }) =>
    `'${e.piece}' does not begin with a name; write name:value or name(role):value`,
  KIND_MISTAKEN: (e: { piece: string; meant: string }) =>
    `'${e.piece}' has an unknown resource name: did you mean ${e.meant}?`,
  VALUE_MALFORMED: (e: { piece: string }) =>
    `'${e.piece}' has no valid amount; write a number, [begin-end,...] or {item,...}`,
  RANGES_MALFORMED: (e: { piece: string }) =>
    `'${e.piece}' has malformed ranges; write [begin-end,begin-end] with whole numbers`,
  SET_MALFORMED: (e: { piece: string }) => `'${e.piece}' has a malformed set; write {item,item}`,
  ATTRIBUTE_EMPTY: (e: { piece: string }) => `'${e.piece}' has no value; write name:value`,
  ATTRIBUTE_IS_SET: (e: { piece: string }) =>
    `'${e.piece}' is a set, but attributes cannot be sets; write a string, a number or ranges`,
  ATTRIBUTE_INVALID: (e: { name: string; fault: ResourceFault }) =>
    `attribute '${e.name}' ${describeFault(e.fault)}`,
  JSON_INVALID: (e: { error: DecodeError }) =>
    `the JSON list of resources is not valid: ${describeDecodeError(e.error)}`,
  RESOURCE_INVALID: (e: { error: ResourceError }) => describeResourceError(e.error),
};

export type TextError = ErrorOf<typeof textErrors>;

export function describeTextError(error: TextError): string {
  return describeError(textErrors, error);
}
