/** A stored service as a file that people would write, and that deploys without a change. */

import type { App } from "../../../protocol/services/app.ts";
import { isPod, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { TO_TEXT, toShortFields } from "../../task/short-form.ts";
import { type Document, shorten } from "../../task/shorten.ts";
import { readApp, readPod } from "./read-spec.ts";
import { recordsNothing, withRecorded } from "./recorded-defaults.ts";
import { isAssignable, servicePortsOf, withNumbers, withServicePorts } from "./service-ports.ts";
import type { Reading, Tree } from "./tree.ts";

const EMPTY_TREE: Tree = {
  spec: () => undefined,
  group: () => undefined,
  children: () => [],
  hasServicePort: () => false,
};

/** Some defaults come from what is stored, so the file must mean the same on a new cluster too. */
export function shortFile(stored: RunSpec, reading: Reading): Document {
  const spec = isPod(stored) ? stored : withoutAssignedPorts(stored, reading);
  const { id, rimrock, ...fields } = spec;
  // Defaults are dropped in order, and that of `whenFull` depends on whether a strategy is left.
  const long = { ...fields, rimrock };
  const readings = [reading, { dialect: "RIMROCK", tree: EMPTY_TREE, defaultRole: "*" } as const];
  const read = (file: Document): unknown => {
    const results = readings.map((it) =>
      isPod(spec) ? readPod(id, file, it) : readApp(id, file, it, "REPLACE"),
    );
    const specs = results.flatMap((it): RunSpec[] => (it.ok ? [it.value] : []));
    if (specs.length < results.length) return undefined;
    // The file must not turn an earlier release's defaults into the user's choice.
    return recordsNothing(spec) ? specs.map((it) => withRecorded(it, {})) : specs;
  };
  const toShort = isPod(spec) ? [] : toShortFields(spec);
  const toText = isPod(spec) ? [] : TO_TEXT;
  const { kind, ...file } = shorten(long, { kind: "service", read, toShort, toText });
  const name = id.lastIndexOf("/") === 0 ? id.slice(1) : id;
  return { ...(kind !== undefined && { kind }), ...(isPod(spec) ? { id } : { name }), ...file };
}

/**
 * The cluster numbers service ports itself, and keeps the numbers. Only marathon-lb's users choose
 * them from its range, and they set its labels.
 */
function withoutAssignedPorts(app: App, reading: Reading): App {
  if (app.requirePorts || Object.keys(app.labels).some((it) => it.startsWith("HAPROXY_")))
    return app;
  const ports = servicePortsOf(app).map((port) => (isAssignable(port) ? 0 : port));
  const open = withNumbers(app, ports);
  const numbered = withServicePorts([open], reading);
  return numbered.ok && isSameJson(numbered.value, [app]) ? open : app;
}
