/**
 * The AppArmor profile of containers that have an image. AppArmor attaches the machine's profiles
 * to unconfined processes by a program's path, which in a container is the image's program. A
 * process that has our profile keeps it, whatever it runs.
 */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { readIfReadable } from "../../system/files.ts";
import { BARE_ENVIRONMENT } from "../../system/programs.ts";
import { findProgram } from "../supervisor/host-tools.ts";

const NAME = "rimrock-default";

/**
 * Capabilities and the seccomp filter decide what a container may do. So unlike Docker's profile,
 * this one allows mounts: a task cannot opt out of it. `file` makes programs inherit the profile.
 * The filter denies the same two kinds of socket, but cannot read the arguments of `socketcall`,
 * with which 32-bit programs open them.
 */
const PROFILE = `profile ${NAME} flags=(attach_disconnected,mediate_deleted) {
  file, capability, network, unix, dbus, signal, ptrace, mount, umount, pivot_root,
  deny network alg,
  deny network vsock,
  deny /proc/{kcore,sysrq-trigger} w,
  deny /sys/{firmware,kernel/security}/** w,
}
`;

/** Later feature sets deny what the profile does not name, such as user namespaces. */
const ABI = "abi/3.0";

/** The profile's name, or undefined on a machine without AppArmor. The error is a clause. */
export type LoadedProfile = Result<string | undefined, string>;

/** Replaces the profile of an earlier release, also for the containers that are running. */
export function loadProfile(): LoadedProfile {
  const isEnabled = readIfReadable("/sys/module/apparmor/parameters/enabled")?.trim() === "Y";
  // Without the parser, the machine has no profiles either.
  const parser = isEnabled ? findProgram("apparmor_parser") : undefined;
  if (parser === undefined) return ok(undefined);
  const input = existsSync(`/etc/apparmor.d/${ABI}`) ? `abi <${ABI}>,\n${PROFILE}` : PROFILE;
  const options = { env: BARE_ENVIRONMENT, input, encoding: "utf8", timeout: 60_000 } as const;
  const loaded = spawnSync(parser, ["--replace", "--skip-cache"], options);
  // An agent that is itself confined may load a profile that it is not allowed to enter.
  const setpriv = loaded.status === 0 ? findProgram("setpriv") : undefined;
  const { status, stderr, error } = setpriv
    ? spawnSync(setpriv, [`--apparmor-profile=${NAME}`, "true"], { ...options, input: "" })
    : loaded;
  if (status === 0) return ok(NAME);
  const why = error?.message ?? stderr.trim().split("\n").at(-1);
  return err(
    `the machine's AppArmor profiles apply inside containers, because ${NAME} cannot be loaded (${why})`,
  );
}

/** `aa-remove-unknown` unloads every profile that has no file. */
export function isProfileLoaded(): boolean {
  const loaded = readIfReadable("/sys/kernel/security/apparmor/profiles") ?? "";
  return `\n${loaded}`.includes(`\n${NAME} (`);
}
