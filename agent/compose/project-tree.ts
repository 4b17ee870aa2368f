/**
 * Finds what each relative mount shows. Together they are views of one tree:
 *
 * 1. A path that some service may write to, and every mount that overlaps it, lives in a volume.
 *    Any other mount is a copy for each container, and ties it to no machine.
 * 2. Data never moves. A volume holds the outermost such path of the file that created it. If a
 *    later file mounts a path above it, the volume is mounted inside that mount.
 * 3. A *legacy* volume, from a release up to stored format 12, has the folder's content at its
 *    top, and gets no local files.
 */

import { createHash } from "node:crypto";
import { existsSync, realpathSync } from "node:fs";
import { basename, dirname, join, posix, relative, resolve, sep } from "node:path";
import type { App } from "../../worker/protocol/services/app.ts";
import { isWithin } from "../../worker/std/paths.ts";
import { realPath } from "../containerizer/cgroups/space/volumes.ts";
import { isMissingOrEmpty } from "./local-folder.ts";
import { type ComposeFiles, idOf, type ProjectMount, type Report } from "./model.ts";

/** With more, guessing a volume's path from its name would take too long. */
const WORDS_MAX = 6;

export interface TreeSearch extends ComposeFiles, Report {
  /** The names of the group's shared volumes. */
  readonly volumes: ReadonlySet<string>;
  /** By service name. */
  readonly stored: ReadonlyMap<string, App>;
  /** The stored services that this command leaves alone. */
  readonly kept: readonly App[];
}

interface Bind {
  /** Absolute. */
  readonly source: string;
  readonly target: string;
  readonly isReadOnly: boolean;
}

/** A volume, and the local path that it stands for. */
interface Store {
  readonly source: string;
  readonly volume: string;
  readonly isLegacy: boolean;
}

/** By service name. */
export function projectMounts(
  names: readonly string[],
  search: TreeSearch,
): Map<string, readonly ProjectMount[]> {
  const { project, folder, kept, stored } = search;
  const binds = new Map(Object.keys(project.services).map((it) => [it, bindsOf(it, search)]));
  const all = [...binds.values()].flat();
  const stores = existingStores(all, search);
  const isWrittenByKept = ({ volume }: Store): boolean =>
    kept.some((app) =>
      app.container?.volumes.some((it) => it.shared?.name === volume && it.mode !== "RO"),
    );
  const written = [...all.filter((it) => !it.isReadOnly), ...stores.filter(isWrittenByKept)];
  const writers = [...binds].flatMap(([name, own]) => {
    const targets = project.services[name]?.volumes.map(({ target }) => target) ?? [];
    return own.flatMap((it) => (it.isReadOnly ? [] : { ...it, hidden: hiddenBy(targets, it) }));
  });
  const keptWriters = stores.filter(isWrittenByKept);
  const isWritten = (path: string): boolean =>
    keptWriters.some((it) => contains(it.source, path)) ||
    writers.some((it) => contains(it.source, path) && !it.hidden.some((at) => contains(at, path)));
  const isLive = ({ source }: Bind): boolean =>
    written.some((it) => contains(it.source, source) || contains(source, it.source));
  const storeOf = ({ source }: Bind): Store | undefined => {
    const around = stores.filter((it) => contains(it.source, source));
    // A local file inside an old volume's folder was a copy, which the volume lacks.
    const holdsIt = ({ isLegacy, volume, source: top }: Store): boolean =>
      !isLegacy ||
      top === source ||
      isMissingOrEmpty(source) ||
      [...stored.values()].some((app) => mountsPart(app, volume, below(top, source)));
    return around.sort((a, b) => b.source.length - a.source.length).find(holdsIt);
  };
  for (const bind of all.filter(isLive).sort((a, b) => a.source.length - b.source.length)) {
    const volume = volumeNameOf(`./${pathOf(folder, bind.source)}`);
    if (!storeOf(bind)) stores.push({ source: bind.source, volume, isLegacy: false });
  }
  const mountsOf = (name: string): readonly ProjectMount[] => {
    const targets = project.services[name]?.volumes.map(({ target }) => target) ?? [];
    const own = binds.get(name) ?? [];
    const inner = own
      .filter((it) => isLive(it) && !storeOf(it)?.isLegacy)
      .flatMap((bind) => innerBinds(bind, stores, targets));
    const covered = [...targets, ...inner.map(({ target }) => target)];
    return [...own, ...inner].map((bind) => {
      const store = isLive(bind) || inner.includes(bind) ? storeOf(bind) : undefined;
      return mountOf(bind, store, { ...search, name, covered, isWritten });
    });
  };
  for (const [name, own] of binds) {
    const volumes = kept.find(({ id }) => id.endsWith(`/${idOf(name)}`))?.container?.volumes;
    const isCopied = ({ target }: Bind) =>
      volumes?.some((it) => it.containerPath === target && it.hostPath);
    for (const { source } of own.filter((it) => isLive(it) && isCopied(it)))
      search.warn(
        `services.${name}.volumes`,
        `it has a copy of ${pathOf(folder, source)}, and sees other services' writes only once it is applied too`,
      );
  }
  return new Map(names.map((name) => [name, mountsOf(name)]));
}

/** The hash keeps it apart from named volumes, and from paths that differ only in punctuation. */
export function volumeNameOf(key: string): string {
  const hash = createHash("sha256").update(key).digest("hex").slice(0, 6);
  const words = key === "./." ? "project" : idOf(key).slice(0, 50);
  return `${words || "volume"}-${hash}`;
}

function bindsOf(name: string, search: TreeSearch): readonly Bind[] {
  const { project, folder, volumes } = search;
  const [service, real] = [project.services[name], realpathSync(folder)];
  const binds = (service?.volumes ?? []).flatMap(({ origin, source, target, read_only }) =>
    source && origin?.base === "project"
      ? { source: resolve(source), target, isReadOnly: read_only === true }
      : [],
  );
  const configs = (service?.configs ?? []).flatMap(({ source, target = source }) => {
    const file = project.configs[source]?.file;
    return file ? { source: file, target: posix.resolve("/", target), isReadOnly: true } : [];
  });
  // A link within the project is another name for its target. Legacy volumes have the written one.
  return [...binds, ...configs].map((bind) => {
    const resolved = realPath(bind.source);
    const isKnown = volumes.has(volumeNameOf(pathOf(folder, bind.source)));
    if (isKnown || !contains(real, resolved)) return bind;
    return { ...bind, source: join(folder, relative(real, resolved)) };
  });
}

/** A volume's name has its path's words and hash, so the path can be found by trying. */
function existingStores(binds: readonly Bind[], search: TreeSearch): Store[] {
  const { project, folder, volumes } = search;
  const anonymous = Object.entries(project.services).flatMap(([name, service]) =>
    service.volumes.flatMap((it) => (it.source === undefined ? name + it.target : [])),
  );
  const guessed = [...volumes].flatMap((volume) => {
    const [first = "", ...words] = volume.split("-").slice(0, -1);
    const join = (paths: string[], word: string): string[] =>
      paths.flatMap((path) => ["/", "-", "_", "."].map((mark) => path + mark + word));
    const starts = [first, `.${first}`, `../${first}`];
    return /-[\da-f]{6}$/.test(volume) && words.length < WORDS_MAX
      ? words.reduce(join, starts)
      : [];
  });
  const paths = new Set(guessed.filter((it) => !anonymous.includes(it)));
  for (const { source } of binds)
    for (let at = source; at !== dirname(at); at = dirname(at)) paths.add(pathOf(folder, at));
  return [...paths].flatMap((path) => {
    const [volume] = [`./${path}`, path].map(volumeNameOf).filter((it) => volumes.has(it));
    const isLegacy = volume === volumeNameOf(path);
    return volume === undefined ? [] : { source: resolve(folder, path), volume, isLegacy };
  });
}

/** The volumes below a mount, unless another of the service's `targets` hides them. */
function innerBinds(outer: Bind, stores: readonly Store[], targets: readonly string[]): Bind[] {
  return stores.flatMap(({ source }) => {
    if (source === outer.source || !contains(outer.source, source)) return [];
    const target = posix.join(outer.target, below(outer.source, source));
    const hides = (it: string): boolean => it.length > outer.target.length && isWithin(target, it);
    return targets.some(hides) ? [] : { ...outer, source, target };
  });
}

/** The local paths below a mount that the service's other `targets` cover. */
function hiddenBy(targets: readonly string[], { source, target }: Bind): string[] {
  const inner = targets.filter((it) => it !== target && isWithin(it, target));
  return inner.map((it) => join(source, posix.relative(target, it)));
}

function mountOf(
  { source, target, isReadOnly }: Bind,
  store: Store | undefined,
  search: TreeSearch & {
    readonly name: string;
    readonly covered: readonly string[];
    isWritten(path: string): boolean;
  },
): ProjectMount {
  const { project, folder, name, covered, isWritten, warn, reject } = search;
  const [key, path] = [`services.${name}.volumes`, pathOf(folder, source)];
  const excluded = project["x-rimrock"].exclude.map((it) => resolve(folder, it));
  const isExcluded = excluded.some((it) => contains(it, source));
  const hasFiles = !isExcluded && !isMissingOrEmpty(source);
  const skipped = [...excluded, ...hiddenBy(covered, { source, target, isReadOnly })];
  const local = isExcluded ? undefined : { source, project: folder, skipped, isWritten };
  const mount = { path, target, isReadOnly };
  if (store === undefined) {
    if (isExcluded) reject(key, `${path} would be empty; remove it from x-rimrock.exclude`);
    else if (!existsSync(source))
      reject(key, `${path} does not exist; create it, or remove the mount`);
    else return { ...mount, local };
    return mount;
  }
  const inner = below(store.source, source);
  if (store.isLegacy) {
    if (hasFiles)
      warn(
        key,
        `the local files of ${path} are not sent, because its volume is older; use 'rimrock cp'`,
      );
    return { ...mount, volume: store.volume, subPath: inner || undefined };
  }
  const top = contains(store.source, folder) ? "project" : basename(store.source);
  return { ...mount, volume: store.volume, subPath: posix.join(top, inner), local };
}

function mountsPart({ container }: App, volume: string, subPath: string): boolean {
  const isPart = ({ shared }: NonNullable<App["container"]>["volumes"][number]): boolean =>
    shared?.name === volume && shared.subPath === subPath;
  return container?.volumes.some(isPart) === true;
}

function contains(outer: string, inner: string): boolean {
  return isWithin(inner, outer, sep);
}

function below(outer: string, inner: string): string {
  return relative(outer, inner).replaceAll(sep, "/");
}

function pathOf(folder: string, source: string): string {
  return relative(folder, source) || ".";
}
