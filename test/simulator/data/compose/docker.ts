/** Stands in for `docker` and the registry, since starting a program takes longer than a seed. */
import childProcess from "node:child_process";
import { readFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { basename, dirname, resolve } from "node:path";
import { Registry } from "../../../../agent/containerizer/images/registry.ts";
import { ok } from "../../../../worker/std/result.ts";

/**
 * `newest` numbers the image that every tag points to, and `answer` is the output of
 * `docker compose config`. The result ends the imitation.
 */
export function imitateDocker(
  newest: () => number,
  answer: (words: readonly string[]) => string = composeConfig,
): () => void {
  const { spawn, spawnSync } = childProcess;
  const { manifest, config } = Registry.prototype;
  Object.assign(childProcess, {
    // The daemon is absent, so there are no local images.
    spawn(program, ...rest) {
      if (program === "docker") throw new Error("no daemon");
      return spawn(program, ...rest);
    },
    spawnSync: (program, words, options) =>
      program === "docker"
        ? { status: 0, stdout: words.includes("--help") ? "--environment" : answer(words) }
        : spawnSync(program, words, options),
  });
  Object.assign(Registry.prototype, {
    async manifest(version: string) {
      const digest = version.includes(":") ? version : `sha256:${`${newest()}`.padStart(64, "0")}`;
      return ok({ digest, content: JSON.stringify({ config: { digest, size: 1 }, layers: [] }) });
    },
    config: async () => ok('{"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": []}}'),
  });
  syncBuiltinESMExports();
  return () => {
    Object.assign(childProcess, { spawn, spawnSync });
    Object.assign(Registry.prototype, { manifest, config });
    syncBuiltinESMExports();
  };
}

/** For a file in JSON whose mounts have the short form. */
function composeConfig(words: readonly string[]): string {
  const file = words[words.indexOf("-f") + 1];
  const given = JSON.parse(readFileSync(file, "utf8"));
  const { name = basename(dirname(file)) } = given;
  const named = words.includes("--") ? words.slice(words.indexOf("--") + 1) : undefined;
  const services = {};
  for (const [key, { extends: base, ...own }] of Object.entries(given.services))
    if (named?.includes(key) ?? true) services[key] = { ...given.services[base], ...own };
  if (words.includes("--services")) return Object.keys(services).join("\n");
  const volumes = {};
  const mountOf = (text: string) => {
    const [source, target, mode] = text.split(":");
    const mount = { target, read_only: mode === "ro" || undefined };
    const path = words.includes("--no-path-resolution") ? source : resolve(dirname(file), source);
    if (source.startsWith(".")) return { type: "bind", source: path, ...mount };
    volumes[source] = given.volumes?.[source] ?? { name: `${name}_${source}` };
    return { type: "volume", source, ...mount };
  };
  for (const it of Object.values(services))
    Object.assign(it, { volumes: it.volumes.map(mountOf), networks: { default: null } });
  const networks = { default: { name: `${name}_default` } };
  return JSON.stringify({ name, services, volumes, networks });
}
