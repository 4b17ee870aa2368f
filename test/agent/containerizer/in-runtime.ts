/**
 * Lets the contract's checks run under an OCI runtime. Each container gets an image that has only
 * mount points, and the machine's programs and the lab's directory as volumes.
 */
import assert from "node:assert/strict";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { cgroupsContainerizer } from "../../../agent/containerizer/cgroups/cgroups.ts";
import type { ContainerSpec } from "../../../agent/containerizer/containerizer.ts";
import { forRuntime } from "../../../agent/containerizer/images/command.ts";
import { makeRootFolder } from "../../../agent/containerizer/images/container-folders.ts";
import { LayeredTree } from "../../../agent/containerizer/images/layered-tree.ts";
import { hostMountsOf } from "../../../agent/containerizer/images/program-files.ts";
import type { OciRuntime } from "../../../agent/containerizer/images/spec.ts";
import { findProgram } from "../../../agent/containerizer/supervisor/host-tools.ts";
import { makeToolbox, systemFolders } from "../../../agent/containerizer/supervisor/root-change.ts";
import { accountOf } from "../../../agent/containerizer/supervisor/users.ts";

export const RUNTIMES = ["crun", "runc"] as const;

export function runtimeNamed(name: OciRuntime["name"]): OciRuntime {
  const [path, perl] = [findProgram(name), findProgram("perl")];
  assert.ok(path && perl, `${name} and perl are installed`);
  return { name, path, perl, init: findProgram("tini-static") };
}

const { create } = cgroupsContainerizer;

/** Applies to the containerizers created from now on, also in `launcher.ts`. */
export function useRuntime(name: string | undefined): void {
  process.env.RIMROCK_TEST_RUNTIME = name ?? "";
  const chosen = RUNTIMES.find((it) => it === name);
  cgroupsContainerizer.create = (options) => {
    const containerizer = create(options);
    if (chosen === undefined) return containerizer;
    const launch = containerizer.launch.bind(containerizer);
    const lab = options.hiddenDirectory ?? "";
    containerizer.launch = (spec) => {
      const account = accountOf(spec);
      return account.ok ? launch(inImage(spec, lab, chosen)) : Promise.resolve(account);
    };
    return containerizer;
  };
}

function inImage(spec: ContainerSpec, lab: string, name: OciRuntime["name"]): ContainerSpec {
  const store = `${lab}.machine/store`;
  const folder = join(store, "containers", spec.inside ?? spec.containerId);
  if (!existsSync(folder)) {
    for (const path of [folder, join(store, "tmp")]) mkdirSync(path, { recursive: true });
    makeRootFolder(folder);
  }
  const toolbox = makeToolbox(store);
  const layers = [{ path: toolbox, opaque: [], implied: [] }];
  const found = accountOf(spec);
  const account =
    found.ok && found.value ? { supplementaryGroupIds: [], ...found.value } : undefined;
  const { sandboxDirectory } = spec;
  const workingDirectory = sandboxDirectory;
  const root = { folder, toolbox, layers, workingDirectory, account, runtime: runtimeNamed(name) };
  const tree = new LayeredTree(layers);
  const mounts = hostMountsOf(spec);
  const command = forRuntime(spec, { tree, mounts, sandboxDirectory, workingDirectory });
  assert.ok(command.ok);
  const shown = [...systemFolders(), "/etc/passwd", "/etc/group", "/etc/alternatives", lab];
  const volumes = shown.filter(existsSync).map((path) => {
    return {
      containerPath: path,
      readOnly: path !== lab,
      source: { kind: "AGENT", path },
    } as const;
  });
  return { ...spec, command: command.value, root, volumes: [...volumes, ...(spec.volumes ?? [])] };
}
