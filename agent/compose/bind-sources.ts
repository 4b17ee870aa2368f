/**
 * A bind mount means what the file says, wherever the checkout lies: a relative path is a part of
 * the project, and any other path is on the agent. A mount that was applied under another rule, or
 * by another user, keeps its data.
 */

import { basename, dirname, isAbsolute, join, relative, sep } from "node:path";
import type { App } from "../../worker/protocol/services/app.ts";
import type { Volume } from "../../worker/protocol/services/volumes.ts";
import { isWithin } from "../../worker/std/paths.ts";
import {
  type ComposeFiles,
  idOf,
  type Mount,
  mapMounts,
  type Project,
  type Report,
} from "./model.ts";
import { volumeNameOf } from "./project-tree.ts";

interface Search extends ComposeFiles, Report {
  /** The group's stored services and shared volumes. */
  readonly apps: readonly App[];
  readonly own: readonly Volume[];
}

/** `names`: the `compose_name` of each path's volume, which is `./PATH` or an earlier checkout. */
export function settleBinds(search: Search): { project: Project; names: Map<string, string> } {
  const { folder, apps, warn } = search;
  const names = new Map<string, string>();
  const roots = new Map<string, string>();
  const project = mapMounts(search.project, (mount, service) => {
    const { source, target, origin } = mount;
    if (source === undefined || origin === undefined) return mount;
    const key = `services.${service}.volumes`;
    const app = apps.find(({ id }) => id.endsWith(`/${idOf(service)}`));
    const old = app?.container?.volumes.find((it) => it.containerPath === target);
    const host = old?.hostPath?.startsWith("/") ? old.hostPath : undefined;
    if (host !== undefined) {
      const isSame = origin.below !== undefined && host.endsWith(join("/", origin.below));
      if (!isSame || (host === source && origin.base !== "project")) return mount;
      warn(
        key,
        `${target} stays on the agent's ${host}, as it was first applied; write that path in the file`,
      );
      return { ...mount, source: host, origin: { base: "root" } };
    }
    if (origin.base === "project") {
      for (const [volume, path] of volumesAbove(relative(folder, source))) names.set(volume, path);
      return mount;
    }
    const root = earlierCheckout(source, old, search);
    if (root === undefined) return mount;
    const path = relative(root, source);
    for (const [volume] of volumesAbove(path)) roots.set(volume, root);
    warn(
      key,
      `${source} stays a part of the project, as an earlier release applied it; write it as ./${path}`,
    );
    return { ...mount, source: join(folder, path), origin: { base: "project" } };
  });
  return { project, names: new Map([...names, ...roots]) };
}

/** Releases up to format 13 took an absolute path inside the checkout for a relative one. */
function earlierCheckout(
  source: string,
  old: NonNullable<App["container"]>["volumes"][number] | undefined,
  { project, folder, own }: Search,
): string | undefined {
  for (let root = source; root !== dirname(root); root = dirname(root)) {
    const isEarlier = volumesAbove(relative(root, source)).some(([name, at]) => {
      const volume = own.find(({ path }) => path === name);
      if (volume === undefined || volume.compose_name) return volume?.compose_name === root;
      return root === folder || (name === old?.shared?.name && (at !== "./." || root === source));
    });
    const isCheckout = root === folder || idOf(basename(root)) === idOf(project.name);
    // A read-only path was a copy.
    if (isEarlier || (isCheckout && old?.hostPath?.startsWith("./"))) return root;
  }
  return undefined;
}

/** The volumes that may hold this relative path, also in format 12, with their own paths. */
function volumesAbove(path: string): (readonly [volume: string, path: string])[] {
  const at = path || ".";
  const here = [`./${at}`, at].map((key) => [volumeNameOf(key), `./${at}`] as const);
  return at === "." ? here : [...here, ...volumesAbove(dirname(at))];
}

/** What `${PWD}` is while paths stay unresolved: relative, but right from any folder. */
export function relativePwd(folder: string): string {
  return `..${sep}`.repeat(PWD_DEPTH) + folder.slice(folder.indexOf(sep) + 1);
}
const PWD_DEPTH = 32;

/** `written`: a bind mount's source before Compose resolves it. */
export function originOf(written: string, folder: string): Mount["origin"] {
  if (isAbsolute(written)) return { base: "root" };
  if (written.startsWith("~")) return { base: "home", below: written.slice(1) };
  // In an included file, Compose has joined it with that file's folder.
  const [, full] = /^(?:\.\.[/\\]){16,}(.*)/s.exec(written) ?? [];
  if (full === undefined) return { base: "project" };
  const source = sep + full;
  return {
    base: "project",
    below: isWithin(source, folder, sep) ? relative(folder, source) : basename(source),
  };
}
