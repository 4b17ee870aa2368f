/**
 * Chooses a container's seccomp profile and compiles it to `<id>.seccomp`. Nested containers use
 * their parent's file, even after an agent restart. Source: Mesos' docs/isolators/linux-seccomp.md.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { release } from "node:os";
import { join } from "node:path";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { errnoOf, readIfReadable, tryFile } from "../../../system/files.ts";
import type {
  CapabilityName,
  ContainerId,
  ContainerizerOptions,
  ContainerSpec,
  LaunchError,
} from "../../containerizer.ts";
import { findProgram } from "../../supervisor/host-tools.ts";
import { compileProfile, type Filter } from "./compile.ts";
import { encode } from "./instructions.ts";
import { parseProfile } from "./profile.ts";
import type { Architecture } from "./system-calls.ts";

/** Compiles a new container's filter. Returns its path, or undefined if no profile applies. */
export function writeFilter(
  {
    runtimeDirectory,
    seccomp: options,
  }: Pick<ContainerizerOptions, "runtimeDirectory" | "seccomp">,
  spec: ContainerSpec,
  capabilities: readonly CapabilityName[],
): Result<string | undefined, LaunchError> {
  const compiled = compiledFilter(options, spec, capabilities);
  if (!compiled.ok) return compiled;
  const [path, program] = [filterPath(runtimeDirectory, spec.containerId), compiled.value];
  if (program === undefined) return ok(undefined);
  return tryFile("write", path, () => {
    // The container's user must be able to read it; only that container has it mounted.
    writeFileSync(path, program, { mode: 0o644 });
    return path;
  });
}

/** Undefined if none of the operator's profiles applies. */
export function compiledFilter(
  options: ContainerizerOptions["seccomp"],
  { seccomp }: ContainerSpec,
  capabilities: readonly CapabilityName[],
): Result<Uint8Array | undefined, LaunchError> {
  const asked = seccomp?.kind === "PROFILE" ? seccomp.name : undefined;
  const name = seccomp === undefined ? options?.defaultProfile : asked;
  if (options === undefined || name === undefined) return ok(undefined);
  const filter = readFilter(options.configDirectory, name, capabilities);
  if (filter.ok) return ok(encode(filter.value.instructions));
  return err({ code: "NOT_SUPPORTED", what: `the seccomp profile '${name}'`, why: filter.error });
}

export function filterPath(runtimeDirectory: string, id: ContainerId): string {
  return join(runtimeDirectory, `${id}.seccomp`);
}

/** The error is a clause. */
export function readFilter(
  configDirectory: string,
  name: string,
  capabilities: readonly CapabilityName[],
): Result<Filter, string> {
  const isInside = !name.startsWith("/") && !name.split("/").includes("..") && name !== "";
  if (!isInside || name.includes("\0")) {
    return err(`the profile name must be a relative path inside ${configDirectory}`);
  }
  const path = join(configDirectory, name);
  const architecture = architectureHere();
  if (architecture === undefined)
    return err(`seccomp filters are not supported on ${process.arch}`);
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (cause) {
    const errno = errnoOf(cause);
    return err(errno === "ENOENT" ? `${path} does not exist` : `${path} cannot be read: ${errno}`);
  }
  const profile = parseProfile(text);
  if (!profile.ok) return err(`${path} cannot be used: ${profile.error}`);
  const kernel = kernelVersion(release());
  const filter = compileProfile(profile.value, { architecture, capabilities, kernel });
  return filter.ok ? filter : err(`${path} cannot be used: ${filter.error}`);
}

/** Undefined if we have no system call table for this CPU. */
export function architectureHere(): Architecture | undefined {
  return process.arch === "x64" || process.arch === "arm64" ? process.arch : undefined;
}

/** `text`: like "6.1.0-18-amd64". */
function kernelVersion(text: string): readonly [number, number] {
  const [major = 0, minor = 0] = text.split(/[.-]/).map(Number);
  return [major, minor];
}

const ACTIONS = "/proc/sys/kernel/seccomp/actions_avail";

/** Why this host cannot load filters, as a clause with advice; undefined if it can. */
export function whyNoFilters(): string | undefined {
  if (architectureHere() === undefined)
    return `seccomp filters are not supported on ${process.arch}`;
  if (!readIfReadable(ACTIONS)?.includes("errno"))
    return "the kernel does not support seccomp filters";
  const setpriv = findProgram("setpriv");
  if (setpriv === undefined) return "the program setpriv is missing; install util-linux";
  const { stdout } = spawnSync(setpriv, ["--help"], { encoding: "utf8", env: {} });
  if (stdout.includes("--seccomp-filter")) return undefined;
  return (
    `${setpriv} cannot load seccomp filters; ` +
    "install util-linux 2.40 or later (included in Debian 13 and Ubuntu 24.10)"
  );
}
