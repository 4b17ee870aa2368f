/** From the documents of a request to a change of the tree that keeps every rule. */

import { isPod, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { isObject } from "../../../protocol/wire/descriptor.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { refusalAsWritten } from "../../task/long-form.ts";
import { checked, type Problems, type Refusal, refusalBelow, refuse } from "../../task/refusal.ts";
import { parse, text } from "../../task/schema.ts";
import { findCycle } from "./dependencies.ts";
import { addEntry, type Draft, ENTRIES_MAX, type Entry, type Kind } from "./draft.ts";
import { absoluteId, ancestorsOf, ROOT } from "./ids.ts";
import type { UpdateMode } from "./read-spec.ts";
import { withServicePorts } from "./service-ports.ts";
import { withStoredFractions } from "./shown.ts";
import { sizeRefusal } from "./size.ts";
import { exclusiveVolumesOf, specProblems } from "./spec-rules.ts";
import { beforeIdOf } from "./steps.ts";
import {
  changedTree,
  NO_CHANGE,
  type Reading,
  specsBelow,
  type Tree,
  type TreeChange,
} from "./tree.ts";

export interface Sent {
  readonly document: unknown;
  /** From the URL. */
  readonly id?: string;
}

type Changed = Result<TreeChange, Refusal>;

/** The change has the apps in the order in which they were sent. */
export function changeApps(sent: readonly Sent[], reading: Reading, mode: UpdateMode): Changed {
  return change(
    sent.map((each) => ({ ...each, kind: "apps" })),
    reading,
    mode,
  );
}

export function changePod(sent: Sent, reading: Reading): Changed {
  const own = ownId(sent);
  if (sent.id !== undefined && own !== undefined && absoluteId(own) !== absoluteId(sent.id)) {
    const message = `The ID in the body does not match '${absoluteId(sent.id)}'.`;
    return err({ status: 400, message, details: [] });
  }
  return change([{ ...sent, kind: "pods" }], reading, "REPLACE");
}

/** The group is the change's first. */
export function changeGroup(sent: Sent, reading: Reading): Changed {
  const entry = { document: sent.document, id: groupPathOf(sent), kind: "groups" } as const;
  return change([entry], reading, "REPLACE");
}

/** A relative id hangs below the URL's, unless it repeats that. */
export function groupPathOf(sent: Sent): string {
  const base = absoluteId(sent.id ?? ROOT);
  const own = ownId(sent) ?? base;
  return own.startsWith("/") || absoluteId(own) === base ? own : `${base}/${own}`;
}

/** An app, a pod or a group, or a list of them. */
export function changeFile(file: unknown, reading: Reading): Changed {
  const documents: readonly unknown[] = Array.isArray(file) ? file : [file];
  if (documents.length === 0) return refuse("", "The file defines no service");
  if (isObject(file) && (file.id ?? file.name) === undefined && ("app" in file || "apps" in file)) {
    const advice = "For a saved response from Marathon's API, use 'rimrock service import'";
    return refuse("/id", `is required, unless the file is a plain list. ${advice}`);
  }
  return change(
    documents.map((document) => ({ document, kind: kindOf(document) })),
    reading,
    "REPLACE",
  );
}

/** For definitions that were accepted before, such as an old version or another count. */
export function changeSpecs(specs: readonly RunSpec[], reading: Reading): Changed {
  const draft = newDraft({ ...reading, dialect: "RIMROCK" }, "REPLACE");
  for (const spec of specs)
    draft.specs.set(spec.id, { path: specs.length > 1 ? spec.id : "", read: () => ok(spec) });
  return finish(draft);
}

/**
 * The version to go back to, if that is all the document asks for. Beside other fields, only the
 * current version is accepted, or any if the service does not exist yet.
 */
export function askedVersion(
  document: unknown,
  current?: string,
): Result<string | undefined, Refusal> {
  if (!isObject(document)) return ok(undefined);
  const { version = null, id: _, scaleBy: __, ...others } = document;
  if (version === null) return ok(undefined);
  const asked = parse(text, version, "MARATHON");
  if (!asked.ok) return err(refusalBelow("/version", asked.error));
  if (Object.values(others).every((value) => value === null)) return asked;
  if (current === undefined || current === version) return ok(undefined);
  return refuse("", "The 'version' field may only be combined with the 'id' field.");
}

function ownId({ document }: Sent): string | undefined {
  return isObject(document) && typeof document.id === "string" ? document.id : undefined;
}

function kindOf(document: unknown): Kind {
  const has = (field: string) => isObject(document) && field in document;
  if (has("containers")) return "pods";
  return ["apps", "pods", "groups", "enforceRole", "scaleBy"].some(has) ? "groups" : "apps";
}

function newDraft(reading: Reading, mode: UpdateMode): Draft {
  return { reading, mode, specs: new Map(), groups: new Map(), removed: new Set() };
}

function change(
  entries: readonly Omit<Entry, "path">[],
  reading: Reading,
  mode: UpdateMode,
): Changed {
  const draft = newDraft(reading, mode);
  for (const [index, entry] of entries.entries()) {
    const added = addEntry(draft, { ...entry, path: entries.length > 1 ? `/(${index})` : "" });
    if (!added.ok) return added;
  }
  return finish(draft);
}

function finish(draft: Draft): Changed {
  const { tree } = draft.reading;
  const parents = new Set<string>();
  for (const id of [...draft.specs.keys(), ...draft.groups.keys()]) {
    for (const parent of ancestorsOf(id)) parents.add(parent);
    if (draft.specs.size + Math.max(draft.groups.size, parents.size) <= ENTRIES_MAX) continue;
    return refuse("", `One request may define at most ${ENTRIES_MAX} services and groups`);
  }
  for (const id of parents) {
    if (id === ROOT || draft.groups.has(id) || tree.group(id) !== undefined) continue;
    draft.groups.set(id, { id, dependencies: [], enforceRole: false });
  }
  const groups = [...draft.groups.values()];
  const read = readSpecs(draft, {
    ...draft.reading,
    tree: changedTree(tree, { ...NO_CHANGE, groups }),
  });
  const specs = read.ok ? withServicePorts(read.value, draft.reading) : read;
  if (!specs.ok) return specs;
  const removed = [...draft.removed];
  const whole = {
    specs: specs.value,
    groups,
    removedSpecs: removed.filter((id) => tree.spec(id) && !draft.specs.has(id)),
    removedGroups: removed.filter(
      (id) => tree.group(id) && !draft.groups.has(id) && !parents.has(id),
    ),
  };
  return checked(whole, treeProblems(whole, changedTree(tree, whole)));
}

function readSpecs(draft: Draft, reading: Reading): Result<RunSpec[], Refusal> {
  const specs: RunSpec[] = [];
  for (const { path, written, read } of draft.specs.values()) {
    const sent = read(reading);
    const spec = sent.ok ? accept(sent.value, reading) : sent;
    if (!spec.ok) return err(refusalBelow(path, refusalAsWritten(written, spec.error)));
    specs.push(spec.value);
  }
  return ok(specs);
}

function accept(sent: RunSpec, reading: Reading): Result<RunSpec, Refusal> {
  const stored = reading.tree.spec(sent.id);
  const spec = stored && reading.dialect === "MARATHON" ? withStoredFractions(sent, stored) : sent;
  const valid = checked(spec, specProblems(spec, reading));
  const refusal = valid.ok ? sizeRefusal(spec) : undefined;
  return refusal === undefined ? valid : err(refusal);
}

function* treeProblems({ specs, groups }: TreeChange, after: Tree): Problems {
  const ids = [...new Set([...specs, ...groups].map(({ id }) => id))];
  for (const id of ids) {
    const spec = after.group(id) && after.spec(id);
    if (spec === undefined) continue;
    yield [
      "",
      `Groups and ${isPod(spec) ? "Pods" : "Applications"} may not have the same identifier.`,
    ];
    yield ["/id", `'${id}' would be both a group and a service`];
  }
  for (const { id, rimrock } of specs) {
    const step = beforeIdOf(id);
    if (
      rimrock.before &&
      (after.group(step) || (after.spec(step) && !after.spec(step)?.rimrock.step))
    )
      yield ["/rimrock/before", `runs as the step '${step}', but that ID is in use; rename one`];
  }
  const cycle = findCycle(ids, after);
  if (cycle !== undefined) {
    yield ["", "Dependency graph has cyclic dependencies."];
    yield ["", `The cycle is ${cycle.join(" -> ")}`];
  }
  const claimed = new Map(
    specs.flatMap((spec) => exclusiveVolumesOf(spec).map((name) => [name, spec.id])),
  );
  for (const other of claimed.size === 0 ? [] : specsBelow(ROOT, after)) {
    for (const name of exclusiveVolumesOf(other)) {
      if ((claimed.get(name) ?? other.id) === other.id) continue;
      yield ["/container/volumes", `Volume name '${name}' conflicts with a volume of another app`];
    }
  }
}
