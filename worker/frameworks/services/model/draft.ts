/** Flattens documents of apps, pods and nested groups. It does not look inside a service. */

import * as v from "valibot";
import type { Group } from "../../../protocol/services/group.ts";
import {
  instancesOf,
  isPod,
  type RunSpec,
  withInstances,
} from "../../../protocol/services/run-spec.ts";
import { isObject } from "../../../protocol/wire/descriptor.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { refusalAsWritten, SHORT_FIELDS } from "../../task/long-form.ts";
import { invalid, type Refusal, refusalBelow, refuse } from "../../task/refusal.ts";
import { amount, fields, flag, listOf, parse, text } from "../../task/schema.ts";
import { withoutHeader } from "../../task/short-fields.ts";
import { absoluteId, parentOf, ROOT, segmentsOf } from "./ids.ts";
import { readApp, readPod, type UpdateMode } from "./read-spec.ts";
import * as shared from "./shared-schema.ts";
import { type Reading, removeGroup, specsBelow, type Tree } from "./tree.ts";

/** Named like the lists of a group. */
export type Kind = "apps" | "pods" | "groups";

export interface Draft {
  readonly reading: Reading;
  readonly mode: UpdateMode;
  readonly specs: Map<string, PendingSpec>;
  readonly groups: Map<string, Group>;
  /** Of services and groups. */
  readonly removed: Set<string>;
}

/** A service is read once all groups are known, because they may give it its role. */
interface PendingSpec {
  readonly path: string;
  /** As it was sent, for the field names in errors. */
  readonly written?: unknown;
  readonly read: (reading: Reading) => Result<RunSpec, Refusal>;
}

export interface Entry {
  readonly kind: Kind;
  readonly document: unknown;
  /** Replaces the document's own id. */
  readonly id?: string;
  /** Its place in the request, for refusals. */
  readonly path: string;
  /** The group in whose document it stands. */
  readonly parent?: string;
}

export const ENTRIES_MAX = 20_000;

const members = v.optional(listOf(v.unknown(), ENTRIES_MAX));
const groupSchema = fields(
  {
    id: v.optional(text),
    apps: members,
    pods: members,
    groups: members,
    dependencies: v.optional(shared.dependencies),
    enforceRole: v.optional(flag),
    scaleBy: v.optional(amount(0)),
  },
  ["version"],
);
const identified = fields({ id: shared.id });

/** Returns the entry's id. */
export function addEntry(draft: Draft, sent: Entry): Result<string, Refusal> {
  const { kind, document: written, path } = sent;
  const plain = draft.reading.dialect === "RIMROCK" ? withId(written) : ok(written);
  if (!plain.ok) return err(refusalBelow(path, plain.error));
  const document = plain.value;
  const entry = { ...sent, document };
  if (draft.reading.dialect === "RIMROCK" && sent.id === undefined && lacksName(written))
    return refuse(`${path}/name`, "is required");
  const found = idOf(entry, draft.reading);
  if (!found.ok) return err(refusalBelow(path, refusalAsWritten(written, found.error)));
  const id = found.value;
  if ((kind === "groups" ? draft.groups : draft.specs).has(id)) {
    const twice = invalid([["/id", `'${id}' is defined more than once`]]);
    return err(refusalBelow(path, refusalAsWritten(written, twice)));
  }
  if (kind === "groups") return addGroup(draft, id, entry);
  const read = (reading: Reading) =>
    kind === "apps" ? readApp(id, document, reading, draft.mode) : readPod(id, document, reading);
  draft.specs.set(id, { path, written, read });
  return found;
}

/** The author of a file in the short form has never seen `id`. */
function lacksName(written: unknown): boolean {
  if (!isObject(written) || (written.name ?? null) !== null || "id" in written) return false;
  return ["name", "kind", ...SHORT_FIELDS].some((field) => field in written);
}

/** Our own API takes `name` for `id`, as in jobs and runs. */
function withId(written: unknown): Result<unknown, Refusal> {
  const plain = withoutHeader(written, "service");
  if (!plain.ok || !isObject(plain.value)) return plain;
  const { name = null, ...rest } = plain.value;
  if (name === null) return ok(rest);
  return (rest.id ?? null) === null
    ? ok({ ...rest, id: name })
    : refuse("/name", "conflicts with 'id'; give either 'name' or 'id'");
}

function idOf(
  { kind, document, id: given, parent }: Entry,
  { dialect }: Reading,
): Result<string, Refusal> {
  const sent = parse(
    identified,
    isObject(document) ? { id: given ?? document.id } : document,
    dialect,
  );
  if (!sent.ok) return sent;
  const id = absoluteId(sent.value.id, parent);
  if (id === ROOT && (kind !== "groups" || parent !== undefined)) {
    return refuse("/id", "Path must contain at least one path element");
  }
  if (parent !== undefined && parentOf(id) !== parent)
    return refuse("/id", `Identifier is not child of '${parent}'`);
  if (id.length <= shared.ID_LENGTH) return ok(id);
  return refuse(
    "/id",
    `must not be longer than ${shared.ID_LENGTH} characters, including the names of its groups`,
  );
}

function addGroup(draft: Draft, id: string, { document, path }: Entry): Result<string, Refusal> {
  const { dialect, tree } = draft.reading;
  const parsed = parse(groupSchema, document, dialect);
  if (!parsed.ok) return err(refusalBelow(path, parsed.error));
  // In Marathon's answers, `pods` holds statuses.
  const sent = dialect === "MARATHON" ? { ...parsed.value, pods: undefined } : parsed.value;
  if (sent.enforceRole && segmentsOf(id).length !== 1) {
    return refuse(
      `${path}/enforceRole`,
      `enforceRole can only be set for top-level groups, and ${id} is not top-level`,
    );
  }
  const stored = tree.group(id);
  const dependencies =
    sent.dependencies?.map((each) => absoluteId(each, id)) ?? stored?.dependencies;
  const enforceRole = sent.enforceRole ?? stored?.enforceRole ?? false;
  draft.groups.set(id, { id, dependencies: [...new Set(dependencies)], enforceRole });
  if (sent.scaleBy !== undefined) {
    if (sent.apps?.length || sent.pods?.length || sent.groups?.length) {
      return refuse(`${path}/scaleBy`, "must not be combined with apps or groups");
    }
    scale(draft, specsBelow(id, tree), sent.scaleBy);
    return ok(id);
  }
  for (const kind of ["apps", "pods", "groups"] as const) {
    const documents = sent[kind];
    const refusal = documents && replaceMembers(draft, { kind, parent: id, path }, documents);
    if (refusal !== undefined) return err(refusal);
  }
  return ok(id);
}

function scale(draft: Draft, specs: readonly RunSpec[], factor: number): void {
  for (const spec of specs) {
    // Without the rounding, 100 times 1.1 would give 111.
    const count = Math.ceil(Number((instancesOf(spec) * factor).toPrecision(12)));
    const isSwitch = spec.rimrock.everyAgent || spec.rimrock.pool !== undefined;
    const scaled = withInstances(spec, isSwitch ? Math.min(count, 1) : count);
    draft.specs.set(spec.id, { path: spec.id, read: () => ok(scaled) });
  }
}

function replaceMembers(
  draft: Draft,
  { kind, parent, path }: Pick<Entry, "kind" | "path"> & { readonly parent: string },
  documents: readonly unknown[],
): Refusal | undefined {
  const { tree } = draft.reading;
  const missing = new Set([...tree.children(parent)].filter((id) => kindOf(id, tree) === kind));
  for (const [index, document] of documents.entries()) {
    const added = addEntry(draft, { kind, document, parent, path: `${path}/${kind}(${index})` });
    if (!added.ok) return added.error;
    missing.delete(added.value);
  }
  for (const id of missing) {
    const { removedSpecs, removedGroups } = removeGroup(id, tree);
    for (const each of [...removedSpecs, ...removedGroups]) draft.removed.add(each);
  }
  return undefined;
}

function kindOf(id: string, tree: Tree): Kind {
  const spec = tree.spec(id);
  if (spec === undefined) return "groups";
  return isPod(spec) ? "pods" : "apps";
}
