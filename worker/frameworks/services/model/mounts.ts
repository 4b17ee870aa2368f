/** Where a definition mounts data that outlives its tasks. */

import { isPod, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { localPathOf, VOLUME_LABEL } from "../../../protocol/services/volumes.ts";
import { parentOf } from "./ids.ts";

export interface Mount {
  readonly kind: "volume" | "shared volume" | "Docker volume" | "host path";
  readonly name: string;
  /** Equal for mounts of the same data, also in different services. */
  readonly key: string;
  readonly path: string;
  readonly isWritable: boolean;
  /** It shows only this part of a shared volume. */
  readonly subPath?: string;
}

export type Place = Pick<Mount, "kind" | "name" | "subPath" | "path">;

export function mountsOf(spec: RunSpec): readonly Mount[] {
  const scopes = { volume: spec.id, "shared volume": `${parentOf(spec.id)} ${spec.role}` };
  const mount = (kind: Mount["kind"], name: string, at: Pick<Mount, "path" | "isWritable">) => {
    const scope = kind === "volume" || kind === "shared volume" ? scopes[kind] : "";
    return { kind, name, key: `${kind} ${scope} ${name}`, ...at };
  };
  if (isPod(spec))
    return spec.containers
      .flatMap(({ volumeMounts }) => volumeMounts)
      .flatMap(({ name, mountPath: path, readOnly }) => {
        const { persistent, host = "" } = spec.volumes.find((it) => it.name === name) ?? {};
        const at = { path, isWritable: !readOnly };
        if (persistent) return mount("volume", name, at);
        return mayHoldData(host) ? mount("host path", host, at) : [];
      });
  const volumes = spec.container?.volumes ?? [];
  return volumes.flatMap(({ containerPath: path, hostPath = "", mode, ...source }) => {
    const at = { path, isWritable: mode !== "RO" };
    if (source.shared)
      return { ...mount("shared volume", source.shared.name, at), subPath: source.shared.subPath };
    if (source.external) return mount("Docker volume", source.external.name, at);
    if (source.persistent) return mount("volume", path, at);
    if (volumes.some((it) => it.persistent && it.containerPath === hostPath))
      return mount("volume", hostPath, at);
    return mayHoldData(hostPath) ? mount("host path", hostPath, at) : [];
  });
}

export function mountLabel({ kind, name }: Mount): string {
  return `${kind} '${name}'`;
}

/** With `spec`, a Compose project's folder has its local path. */
export function folderLabel(mount: Mount, spec?: RunSpec): string {
  const folder = mount.subPath?.replace(/^\/|\/$/g, "");
  const local = localPathOf(spec?.labels[VOLUME_LABEL + mount.name], folder);
  return local ?? `the ${folder ? `folder '${folder}' of the ` : ""}${mountLabel(mount)}`;
}

function mayHoldData(hostPath: string): boolean {
  return /^\/(?!(?:dev|proc|sys|run|var\/run)(?:\/|$))/.test(hostPath);
}
