/** Chooses the OCI runtime. A version may reject this machine, so each has to run a container. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { join } from "node:path";
import { DOCKER_DEFAULTS } from "../../../../worker/protocol/docker/docker-defaults.ts";
import { AS_DOCKER, imageOverrides } from "../../../../worker/protocol/docker/image-overrides.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { errnoOf } from "../../../system/files.ts";
import { versionBelow } from "../../../system/versions.ts";
import type { ContainerizerOptions, RootFileSystem, VolumeMount } from "../../containerizer.ts";
import { makeRootFolder } from "../../images/container-folders.ts";
import type { RuntimeChoice } from "../../images/options.ts";
import type { OciRuntime } from "../../images/spec.ts";
import { findProgram } from "../../supervisor/host-tools.ts";
import { makeToolbox, systemFolders } from "../../supervisor/root-change.ts";
import { tryContainer } from "../cgroups.ts";
import { architectureHere } from "../seccomp/filters.ts";

const TRIALS = { plain: [], docker: [AS_DOCKER, DOCKER_DEFAULTS] };

/** The first versions with `exec --cgroup`. */
const VERSION_MIN = { crun: "1.3", runc: "1.1" };

/** Static programs that can be PID 1 in any image. */
const INITS = ["docker-init", "tini-static", "catatonit"];

type TrialOptions = ContainerizerOptions & Pick<RootFileSystem, "appArmorProfile">;

/** `directory` exists on the image store's file system. The error is a clause with advice. */
export async function findRuntime(
  choice: RuntimeChoice,
  options: TrialOptions,
  directory: string,
): Promise<Result<OciRuntime, string>> {
  if (choice === "none") return err("the agent was started with --oci-runtime none");
  if (architectureHere() === undefined) return err(`OCI runtimes are not used on ${process.arch}`);
  const names = choice === "auto" ? (["crun", "runc"] as const) : [choice];
  const installed = names.flatMap((name) => {
    const path = findProgram(name);
    return path === undefined ? [] : { name, path };
  });
  const perl = findProgram("perl");
  if (installed.length === 0 || perl === undefined) {
    const wanted = installed.length === 0 ? [names.join(" or ")] : [];
    const [what = "perl", missing] = [wanted[0], [...wanted, ...(perl ? [] : ["perl-base"])]];
    return err(`the machine has no ${what}; install ${missing.join(" and ")}`);
  }
  const init = INITS.map((name) => findProgram(name)).find(Boolean);
  const problems: string[] = [];
  for (const program of installed) {
    const runtime = { ...program, perl, init };
    const why =
      program.name === "runc" && options.seccomp?.defaultProfile !== undefined
        ? "it cannot load the filter of --seccomp-profile-name; install crun"
        : await whyUnusable(runtime, options, directory);
    if (why === undefined) return ok(runtime);
    problems.push(`${program.path} does not work: ${(await whyTooOld(runtime, choice)) ?? why}`);
  }
  return err(problems.join("; "));
}

async function whyTooOld(
  { name, path }: OciRuntime,
  choice: RuntimeChoice,
): Promise<string | undefined> {
  const version = await versionBelow([path, "--version"], VERSION_MIN[name]);
  const other = name === "crun" ? "runc" : "crun";
  const advice = `install ${other}${choice === "auto" ? "" : ", and remove --oci-runtime"}`;
  return version && `it is version ${version}, but ${VERSION_MIN[name]} is needed; ${advice}`;
}

/** Runs the host's shell in an image that has only mount points, in each of the usual ways. */
async function whyUnusable(
  runtime: OciRuntime,
  { appArmorProfile, ...options }: TrialOptions,
  directory: string,
): Promise<string | undefined> {
  let store: string | undefined;
  try {
    store = realpathSync(mkdtempSync(join(directory, "runtime-trial-")));
    for (const name of ["tmp", "containers"]) mkdirSync(join(store, name));
    const toolbox = makeToolbox(store);
    const layers = [{ path: toolbox, opaque: [], implied: [] }];
    const volumes = systemFolders().map((path): VolumeMount => {
      return { containerPath: path, readOnly: true, source: { kind: "AGENT", path } };
    });
    for (const [name, parameters] of Object.entries(TRIALS)) {
      const folder = join(store, "containers", name);
      mkdirSync(folder);
      makeRootFolder(folder);
      const overrides = imageOverrides(parameters);
      const image = { name, cached: true, overrides: overrides.ok ? overrides.value : undefined };
      const root = { folder, toolbox, layers, workingDirectory: "/", runtime, appArmorProfile };
      const tried = await tryContainer(
        options,
        { image, root, volumes },
        { isNested: name === "plain" },
      );
      if (!tried.ok) return tried.error.why;
    }
    return undefined;
  } catch (cause) {
    return `the test container cannot be prepared in ${directory} (${errnoOf(cause)})`;
  } finally {
    if (store !== undefined) rmSync(store, { recursive: true, force: true });
  }
}
