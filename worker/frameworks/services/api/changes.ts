/** The routes that change definitions. */

import { anyText, type Parameter, truth, wholeNumber } from "../../../api/parameters.ts";
import type { Changed, Transferred } from "../../../protocol/services/answers.ts";
import {
  dependenciesOf,
  instancesOf,
  type RunSpec,
  withInstances,
} from "../../../protocol/services/run-spec.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { bodyOf, parametersOf, refuse, required, valid } from "../../route.ts";
import { pastDeployments } from "../core/deploying/history.ts";
import { mayTransfer, ONLY_OPERATORS, servicesToTransfer } from "../core/deploying/transfer.ts";
import { VERSIONS_KEPT, versionsOf } from "../core/deploying/versions.ts";
import type { ServiceRow } from "../core/rows.ts";
import { findService, groupOf, listServices, treeOf } from "../core/selectors.ts";
import { backupSecretsOf, withCurrentBackup } from "../model/backup.ts";
import { changeFile, changeSpecs } from "../model/changes.ts";
import { changeKind } from "../model/difference.ts";
import { ROOT } from "../model/ids.ts";
import { beforeIdOf } from "../model/steps.ts";
import { NO_CHANGE, removeGroup, type TreeChange } from "../model/tree.ts";
import { apply, CHANGE_PARAMETERS, readingOf } from "./apply.ts";
import { type Asking, accepted, idOf, type ServicesVisit, serviceNamed, texts } from "./asking.ts";
import { seenVersion, versionNamed } from "./reads.ts";
import { volumesBelow } from "./volumes.ts";

const OF_ONE = { ...CHANGE_PARAMETERS, id: anyText };
const OF_SEVERAL = { ...CHANGE_PARAMETERS, id: texts };
/** Versions are compared as text, so no other form of a time will do. */
const exactVersion: Parameter<string> = {
  wanted: "a version, such as 2026-01-31T10:11:12.345Z",
  parse: ([text = ""]) => (/^\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}Z$/.test(text) ? text : undefined),
};

export async function deploy(asking: Asking<"POST /services">): Promise<Changed> {
  const { env: visit } = asking;
  const table = { ...CHANGE_PARAMETERS, leave: texts, unchanged_since: exactVersion };
  const { leave = [], unchanged_since: since, ...how } = parametersOf(asking, table);
  const left = new Set(leave.map(idOf));
  const document = await bodyOf(asking);
  return await apply(visit, how, () => {
    const change = valid(changeFile(document, readingOf(visit)));
    if (since !== undefined) for (const { id } of change.specs) requireUnchanged(visit, id, since);
    const tree = treeOf(visit.state());
    for (const id of left) {
      const [sent, stored] = [change.specs.find((it) => it.id === id), tree.spec(id)];
      // The rules of the tree were checked with the definition that was sent.
      if (!sent || !stored || !isSameJson(dependenciesOf(sent), dependenciesOf(stored)))
        refuse(400, `To leave '${id}' as it is, the file must contain its stored definition.`);
    }
    const specs = change.specs.filter(({ id }) => !left.has(id));
    return { change: { ...change, specs }, keepsVolumes: true };
  });
}

function requireUnchanged(visit: ServicesVisit, id: string, since: string): void {
  const version = findService(visit.state(), visit.caller, id)?.version;
  if (version !== undefined && version <= since) return;
  refuse(
    409,
    `Service '${id}' was ${version ? "changed" : "deleted"} after you read it, so your change was not made. Review the service, and try again.`,
    "SERVICE_CHANGED",
  );
}

export function scale(asking: Asking<"POST /services/scale">): Promise<Changed> {
  const { env: visit } = asking;
  const count = wholeNumber({ min: 0, max: 2 ** 31 - 1 });
  const { id, instances, ...how } = parametersOf(asking, { ...OF_ONE, instances: count });
  return apply(visit, how, () => {
    const { spec } = serviceNamed(visit, id);
    if (spec.rimrock.pool && required(instances, "instances") > 0) {
      refuse(
        409,
        `Service '${spec.id}' is autoscaled, so its instance count cannot be set. Change rimrock.pool.min ` +
          "or rimrock.pool.max, or use 'rimrock service demand', 'service stop' or 'service start'.",
      );
    }
    return {
      change: changeTo(visit, withInstances(spec, required(instances, "instances"))),
      isScaling: true,
    };
  });
}

export function stop(asking: Asking<"POST /services/stop">): Promise<Changed> {
  const { env: visit } = asking;
  const { id, ...how } = parametersOf(asking, OF_SEVERAL);
  return apply(visit, how, () => ({
    change: changeTo(visit, ...servicesNamed(visit, id).map(({ spec }) => withInstances(spec, 0))),
    isScaling: true,
  }));
}

/** For a service that has instances, this starts the exited ones, and resumes its deployment. */
export function start(asking: Asking<"POST /services/start">): Promise<Changed> {
  const { env: visit } = asking;
  const { id, ...how } = parametersOf(asking, OF_SEVERAL);
  return apply(visit, how, () => {
    const specs = servicesNamed(visit, id).flatMap((service) => {
      const { spec } = service;
      // Starting its group must not start a service that was defined without instances.
      const least = Number(id?.map(idOf).includes(spec.id));
      const count = instancesOf(spec) || lastCount(visit, service) || least;
      return count > 0 ? withInstances(spec, setsOwnCount(spec) ? 1 : count) : [];
    });
    return { change: changeTo(visit, ...specs) };
  });
}

export function restart(asking: Asking<"POST /services/restart">): Promise<Changed> {
  const { id, ...how } = parametersOf(asking, OF_SEVERAL);
  return apply(asking.env, how, () => {
    const specs = servicesNamed(asking.env, id).map(({ spec }) => spec);
    return { change: { ...NO_CHANGE, specs }, restart: specs.map((spec) => spec.id) };
  });
}

/** A group stands for its services, except the steps of `rimrock.before`, which follow theirs. */
function servicesNamed(visit: ServicesVisit, given: readonly string[] | undefined): ServiceRow[] {
  const rows = required(given, "id").flatMap((word) => {
    // A script with an unset variable would send "/".
    const all = idOf(word) === ROOT ? [] : listServices(visit.state(), visit.caller, idOf(word));
    const steps = new Set(
      all.flatMap(({ id, spec }) => (spec.rimrock.before ? beforeIdOf(id) : [])),
    );
    return all.length > 0 ? all.filter(({ id }) => !steps.has(id)) : serviceNamed(visit, word);
  });
  return [...new Set(rows)];
}

/** A definition that an earlier release has stored has no `stoppedCount`. */
function lastCount(visit: ServicesVisit, service: ServiceRow): number {
  if (service.stoppedCount !== undefined) return service.stoppedCount;
  for (const version of versionsOf(visit.state(), service)) {
    const count = instancesOf((seenVersion(visit, service, version) ?? service).spec);
    if (count > 0) return count;
  }
  return 0;
}

export function rollback(asking: Asking<"POST /services/rollback">): Promise<Changed> {
  const { env: visit } = asking;
  const { id, version, ...how } = parametersOf(asking, { ...OF_ONE, version: anyText });
  return apply(visit, how, () => {
    const service = serviceNamed(visit, id);
    const old = version ? versionNamed(visit, service, version).spec : previous(visit, service);
    const spec = withCurrentBackup(old, service.spec);
    const change = valid(changeSpecs([spec], { ...readingOf(visit), isRollBack: true }));
    return { change, isRollBack: true };
  });
}

export function remove(asking: Asking<"POST /services/delete">): Promise<Changed> {
  const { env: visit } = asking;
  const table = { ...OF_ONE, volumes: truth, keep_volumes: truth };
  const { id: given, volumes, keep_volumes, ...how } = parametersOf(asking, table);
  if (volumes && keep_volumes) refuse(400, "Use --volumes or --keep-volumes, not both.");
  const id = idOf(given);
  // A script with an unset variable would send "/".
  if (id === ROOT)
    refuse(400, "The root '/' cannot be deleted. Delete its services and projects individually.");
  const kept = volumes && !groupOf(visit.state(), id) ? volumesBelow(visit, id) : [];
  const names = kept
    .flatMap((it) => (it.shared_by && it.state === "kept" ? it.name : []))
    .join(" ");
  if (names)
    refuse(
      404,
      `'${id}' is already deleted. To destroy its volumes: rimrock volume delete ${names}`,
    );
  return apply(visit, how, () => ({
    destroysShared: volumes,
    keepsVolumes: keep_volumes,
    change: groupOf(visit.state(), id)
      ? removeGroup(id, treeOf(visit.state()))
      : { ...NO_CHANGE, removedSpecs: [serviceNamed(visit, id).id] },
  }));
}

export function transfer(asking: Asking<"POST /services/transfer">): Transferred {
  const { env: visit } = asking;
  const { id: given, to } = parametersOf(asking, { id: anyText, to: anyText });
  const [id, owner] = [idOf(given), required(to, "to")];
  if (!mayTransfer(visit.caller)) refuse(403, ONLY_OPERATORS);
  if (id === ROOT) refuse(400, "The root '/' cannot be transferred. Name a project.");
  // A `*` would make a pattern of it in the grants of secrets.
  if (!/^[^\s\p{C}*]{1,200}$/u.test(owner)) refuse(400, "'to' must be the name of a user.");
  if (listServices(visit.state(), visit.caller, id).length === 0) serviceNamed(visit, id);
  accepted(visit.command({ type: "TRANSFER", id, owner }));
  const specs = servicesToTransfer(visit.state(), id).map(({ spec }) => spec);
  const secrets = specs.flatMap((spec) => [
    ...Object.values(spec.secrets).flatMap(({ source }) => source.split(":", 1)),
    ...backupSecretsOf(spec),
  ]);
  return {
    services: specs.map((spec) => spec.id),
    roles: [...new Set(specs.map(({ role }) => role))],
    secrets: [...new Set(secrets)],
  };
}

/** Its `instances` is 1, or 0 while it is suspended. */
function setsOwnCount({ rimrock }: RunSpec): boolean {
  return rimrock.everyAgent || rimrock.pool !== undefined;
}

function changeTo(visit: ServicesVisit, ...specs: readonly RunSpec[]): TreeChange {
  return valid(changeSpecs(specs, readingOf(visit)));
}

/** The last other definition whose deployment succeeded, with today's number of instances. */
function previous(visit: ServicesVisit, service: ServiceRow): RunSpec {
  const state = visit.state();
  const past = pastDeployments(state, visit.caller, {
    serviceIds: [service.id],
    limit: VERSIONS_KEPT,
  });
  const unproved = new Set(
    past.flatMap(({ outcome, version, proved }) =>
      outcome === "SUCCEEDED" || proved?.includes(service.id) ? [] : version,
    ),
  );
  for (const version of versionsOf(state, service).filter((it) => !unproved.has(it))) {
    const old = seenVersion(visit, service, version)?.spec ?? service.spec;
    const isSameKind = setsOwnCount(old) === setsOwnCount(service.spec);
    const spec = isSameKind ? withInstances(old, instancesOf(service.spec)) : old;
    if (changeKind(service.spec, spec) !== "NONE") return spec;
  }
  return refuse(
    409,
    `Service '${service.id}' has no earlier successfully deployed version to roll back to.`,
  );
}
