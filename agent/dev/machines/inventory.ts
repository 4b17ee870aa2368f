/** Finds local clusters' containers, volumes and networks by their labels, and removes them. */
import { realpathSync } from "node:fs";
import { hostname } from "node:os";
import { textHash } from "../../../worker/std/text-hash.ts";
import { ignoreErrors } from "../../system/files.ts";
import { docker, dockerLines } from "./docker.ts";
import { temporaryImage } from "./image.ts";
import { readRecord } from "./record.ts";

export interface Labels {
  readonly cluster: string;
  /** The data folder's absolute path when the object was created. */
  readonly data: string;
  /** The user and computer that have this folder. Several may share one Docker. */
  readonly owner: string;
  readonly temporary: string;
  /** The first three numbers of a network's addresses. */
  readonly subnet: string;
}

type Kind = "container" | "volume" | "network";
/** `state`: a container's, such as "running". */
type Found = Labels & { readonly name: string; readonly state: string };
export type Inventory = { readonly [K in Kind]: readonly Found[] };

const LABEL_NAMES = ["cluster", "data", "owner", "temporary", "subnet"] as const;

export function ownLabels(cluster: string, dataDir: string, { isTemporary = false }): Labels {
  const owner = String(textHash(`${hostname()} ${process.getuid?.()}`));
  return {
    cluster,
    data: realpathSync(dataDir),
    owner,
    temporary: isTemporary ? "yes" : "",
    subnet: "",
  };
}

/** As `NAME=VALUE`, without the commas and spaces that Docker's flags and lists would split at. */
export function labelTexts(labels: Labels): string[] {
  const encoded = (text: string): string => encodeURI(text).replaceAll(",", "%2C");
  return LABEL_NAMES.map((name) => `rimrock.${name}=${encoded(labels[name])}`);
}

/** Throws if Docker fails. */
export async function takeInventory(): Promise<Inventory> {
  const [container, volume, network] = await Promise.all([
    list("container", "{{.Names}} {{.State}}", "--all"),
    list("volume", "{{.Name}} -"),
    list("network", "{{.Name}} -"),
  ]);
  return { container, volume, network };
}

async function list(kind: Kind, fields: string, ...flags: readonly string[]): Promise<Found[]> {
  const format = [fields, ...LABEL_NAMES.map((name) => `{{.Label "rimrock.${name}"}}`)];
  const filter = "--filter=label=rimrock.cluster";
  const lines = await dockerLines(kind, "ls", ...flags, filter, `--format=${format.join(" ")}`);
  return lines.map((line) => {
    const [
      name = "",
      state = "",
      cluster = "",
      data = "",
      owner = "",
      temporary = "",
      subnet = "",
    ] = line.split(" ");
    return { name, state, cluster, data: decodeURIComponent(data), owner, temporary, subnet };
  });
}

/** Ends machines at once, even paused ones. Docker may be removing them already. */
export async function removeContainers(names: readonly string[]): Promise<void> {
  if (names.length === 0) return;
  await docker("container", "rm", "--force", ...names);
  await docker("container", "wait", ...names);
}

/**
 * Removes what this user's deleted data folders have left. A folder may only have been moved, so
 * the volumes of a lasting cluster are reported instead.
 */
export async function sweepAbandoned(
  { container, volume, network }: Inventory,
  own: Labels,
  report: (line: string) => void,
): Promise<void> {
  const isAbandoned = (found: Found): boolean =>
    found.cluster !== own.cluster && found.owner === own.owner && !hasFolder(found);
  const volumes = volume.filter(isAbandoned);
  const lasting = volumes.filter(({ temporary }) => !temporary);
  for (const folder of new Set(own.temporary ? [] : lasting.map(({ data }) => data))) {
    const names = lasting.filter(({ data }) => data === folder).map(({ name }) => name);
    report(
      `Docker still has the data of an earlier cluster in ${folder}. If you have deleted that ` +
        `directory, and not moved it, run: docker volume rm ${names.join(" ")}`,
    );
  }
  // A cluster with a running machine is alive, and may have its folder in another /tmp.
  const running = container.filter(({ state }) => state === "running");
  const hasEnded = (found: Found): boolean =>
    isAbandoned(found) && !running.some(({ cluster }) => cluster === found.cluster);
  const paused = container.filter((it) => it.temporary && hasEnded(it));
  await removeContainers(paused.map(({ name }) => name));
  const temporary = volumes.filter((it) => it.temporary && hasEnded(it));
  await Promise.all([remove("volume", temporary), remove("network", network.filter(hasEnded))]);
  const images = new Set(temporary.map(({ cluster }) => temporaryImage(cluster)));
  if (images.size > 0) await docker("image", "rm", ...images);
}

/** Whether the data folder in the labels still belongs to their cluster. */
export function hasFolder({ cluster, data }: Labels): boolean {
  return ignoreErrors(() => readRecord(data))?.id === cluster;
}

/** Removes all that the temporary cluster in `dataDir` has in Docker. Never fails. */
export async function removeFromDocker(
  dataDir: string,
  report: (line: string) => void,
): Promise<void> {
  try {
    const { id, images = [] } = readRecord(dataDir) ?? {};
    if (id === undefined) return;
    const all = await takeInventory();
    const own = (kind: Kind): Found[] => all[kind].filter(({ cluster }) => cluster === id);
    await removeContainers(own("container").map(({ name }) => name));
    const errors = await Promise.all([
      remove("volume", own("volume")),
      remove("network", own("network")),
    ]);
    // A build that failed has no image, and another cluster may be using the base.
    if (images.length > 0) await docker("image", "rm", ...images);
    const error = errors.find((text) => text !== undefined);
    if (error !== undefined) throw new Error(error);
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    report(`cannot remove the cluster from Docker (${why}); the next start with --docker will`);
  }
}

/** Returns Docker's error. */
async function remove(kind: Kind, found: readonly Found[]): Promise<string | undefined> {
  if (found.length === 0) return undefined;
  const removed = await docker(kind, "rm", ...found.map(({ name }) => name));
  return removed.ok ? undefined : removed.error;
}
