/** Service ports: the numbers on which load balancers offer an app. */

import { TOTALS } from "../../../api/totals.ts";
import type { App } from "../../../protocol/services/app.ts";
import { isPod, portsOf, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import type { Refusal } from "../../task/refusal.ts";
import type { Reading } from "./tree.ts";

export const FIRST_SERVICE_PORT = 10_000;
export const LAST_SERVICE_PORT = FIRST_SERVICE_PORT + TOTALS.servicePorts.total - 1;

export function isAssignable(port: number): boolean {
  return port >= FIRST_SERVICE_PORT && port <= LAST_SERVICE_PORT;
}

export function servicePortsOf(spec: RunSpec): number[] {
  if (isPod(spec)) return [];
  const defined = spec.portDefinitions?.map(({ port }) => port);
  return defined ?? spec.container?.portMappings?.map(({ servicePort }) => servicePort) ?? [];
}

/** Replaces each 0 by a number that the stored app has, or else by one that no app has. */
export function withServicePorts(
  specs: readonly RunSpec[],
  { tree }: Reading,
): Result<RunSpec[], Refusal> {
  const asked = new Set(specs.flatMap(servicePortsOf));
  let next = tree.firstFreePort ?? FIRST_SERVICE_PORT;
  const takeFree = (): number => {
    while (asked.has(next) || tree.hasServicePort(next)) next++;
    return next++;
  };
  const numbered = specs.map((spec) =>
    isPod(spec)
      ? spec
      : withNumbers(
          spec,
          keptPorts(spec, tree.spec(spec.id)).map((port) => port || takeFree()),
        ),
  );
  if (next <= LAST_SERVICE_PORT + 1) return ok(numbered);
  const message =
    `All service ports from ${FIRST_SERVICE_PORT} to ${LAST_SERVICE_PORT} are in use. ` +
    'Specify a service port, or set "portDefinitions": [] if the app needs none.';
  return err({ status: 409, message, details: [] });
}

/** A port keeps its number by name; the others take what is left, in order. */
function keptPorts(app: App, stored: RunSpec | undefined): number[] {
  const before = stored === undefined ? [] : portsOf(stored);
  const byName = new Map(before.map(({ name, servicePort }) => [name, servicePort]));
  const left = new Set(stored && servicePortsOf(stored));
  for (const port of servicePortsOf(app)) left.delete(port);
  const take = (port = 0): number => (left.delete(port) ? port : 0);
  return portsOf(app)
    .map(({ name, servicePort }) => servicePort || (name ? take(byName.get(name)) : 0))
    .map((port) => port || take(left.values().next().value));
}

export function withNumbers(app: App, ports: readonly number[]): App {
  const { container } = app;
  if (container?.portMappings === undefined) {
    const portDefinitions = app.portDefinitions?.map((each, index) => ({
      ...each,
      port: ports[index] ?? 0,
    }));
    return { ...app, portDefinitions };
  }
  const portMappings = container.portMappings.map((each, index) => ({
    ...each,
    servicePort: ports[index] ?? 0,
  }));
  return { ...app, container: { ...container, portMappings } };
}
