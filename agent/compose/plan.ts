/**
 * The plan of an `apply`: an immutable value that is shown or carried out.
 *
 * Some facts exist only after an operation: an image's digest and settings, a secret's version, and
 * the files that a container has written. The operation returns them, and `fillIn` adds them.
 */

import type { BuiltImage } from "../publish/build/docker.ts";
import { type Converted, convertServices } from "./convert.ts";
import { type Facts, idOf, type ProjectReport } from "./model.ts";

/** The fields from `builds` on are the operations, in the order in which they are carried out. */
export interface Plan {
  readonly facts: Facts;
  /** The selected services by name, each after its dependencies. */
  readonly services: ReadonlyMap<string, Converted>;
  /** Service names. Their definitions have `build` in place of an image. */
  readonly builds: readonly string[];
  /** By service name: the images that only the local Docker has. */
  readonly imageUploads: readonly (readonly [string, BuiltImage])[];
  /** The services with archives that are too large for a definition. */
  readonly fileUploads: readonly Converted[];
  readonly secrets: Facts["secrets"];
  /** Includes the services that are left alone. */
  readonly group: { readonly id: string; readonly apps: readonly Converted["definition"][] };
}

/** What an operation has found out. `images` has only those that it has built or uploaded. */
export type Results = Partial<Pick<Facts, "images" | "mounts" | "rescues" | "secretVersions">>;

/** Fails if the project has errors. `settled`: the services that are already planned. */
export function planOf(facts: Facts, report: ProjectReport, settled?: Plan["services"]): Plan {
  const services = convertServices(facts, report, settled);
  report.failIfRejected();
  const [images, converted] = [[...facts.images], [...services.values()]];
  const apps = [...converted.map((it) => it.definition), ...facts.kept];
  return {
    facts,
    services,
    builds: images.flatMap(([name, { builder }]) => (builder ? name : [])),
    imageUploads: images.flatMap(([name, { local }]) => (local ? [[name, local]] : [])),
    fileUploads: converted.filter(({ uploads }) => uploads.length > 0),
    secrets: facts.secrets,
    group: { id: `/${idOf(facts.project.name)}`, apps },
  };
}

/**
 * A result can be more than a digest: an image's `VOLUME` or a new secret adds a mount, which may
 * be an error. So the services that it concerns are converted with it. The others stay as planned.
 */
export function fillIn({ facts, services }: Plan, results: Results, report: ProjectReport): Plan {
  const isConcerned = (name: string): boolean =>
    [results.images, results.mounts, results.rescues].some((it) => it?.has(name)) ||
    (results.secretVersions !== undefined && facts.project.services[name]?.secrets.length !== 0);
  const settled = new Map([...services].filter(([name]) => !isConcerned(name)));
  const images = new Map([...facts.images, ...(results.images ?? [])]);
  return planOf({ ...facts, ...results, images }, report, settled);
}
