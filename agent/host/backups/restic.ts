/**
 * Runs the machine's restic. It reads directories that a task can change meanwhile, and unpacks
 * whatever the repository holds. So a root agent gives it a root directory with only restic itself,
 * the resolver's files, certificate authorities, the volumes and the repository.
 */

import { spawn } from "node:child_process";
import { existsSync, mkdirSync, realpathSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { createInterface } from "node:readline";
import type { Confinement } from "../../../worker/protocol/tasks/isolation.ts";
import { allowedSource } from "../../containerizer/cgroups/space/strict.ts";
import { ignoreErrors } from "../../system/files.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit, exitOf } from "../../system/programs.ts";
import { loaderOf } from "./loader.ts";
import { findRestic } from "./restic-program.ts";

const HOST_FILES = [
  "/dev/null",
  "/etc/resolv.conf",
  "/etc/hosts",
  "/etc/ld.so.cache",
  // Every bundle of certificate authorities that Go looks for (crypto/x509/root_linux.go).
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/tls/cacert.pem",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/ssl/cert.pem",
];
/** The arguments: for each mount its source, mode, target and expected inode; `--`; a command. */
const MOUNT = `while [ "$1" != -- ]; do
  mount --bind -o "$2" "$1" "$3"
  [ -z "$4" ] || [ "$(stat -c %d:%i "$3")" = "$4" ] || { echo "$1 was replaced" >&2; exit 1; }
  shift 4
done; shift; exec "$@"`;
/** Enough for any file's content, owner and mode, but not for devices or file capabilities. */
const TENANT_CAPABILITIES = "--bounding-set=-all,+chown,+dac_override,+fowner,+fsetid,+sys_chroot";
const OUTPUT_LENGTH = 16 * 1_048_576;
/** For restic to remove its lock. */
const GRACE_MS = 3_000;

export interface ResticOptions {
  readonly repository: string;
  readonly secrets: Readonly<Record<string, string>>;
  /** The directories of the volumes to back up, with one parent. Without any, it only reads. */
  readonly folders: readonly string[];
  /** An empty, private directory. */
  readonly scratch: string;
  readonly confinement: Confinement | undefined;
}

export interface ResticExit {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Receives each line of an output that may be too long to keep. */
type OnLine = (line: string) => void;

export interface Restic {
  /** `folders` and `scratch`, as restic finds them. */
  readonly sources: readonly string[];
  readonly scratch: string;
  run(argv: readonly string[], signal: AbortSignal, onLine?: OnLine): Promise<ResticExit>;
}

/** From a persistence id, or from a directory of a snapshot. */
export function volumeNameOf(path: string): string {
  return basename(path).replace(/^[^#]*\.instance-[^#]*#/, "");
}

/** Throws an error whose message is a clause. */
export async function prepareRestic(options: ResticOptions): Promise<Restic> {
  const { repository, secrets, folders, confinement } = options;
  const program = findRestic();
  if (!program)
    throw new Error("restic is not installed; 'rimrock-agent check' there says how to install it");
  const isIsolated =
    (await captureProgram("unshare", ["--mount", "true"], { env: BARE_ENVIRONMENT })).code === 0;
  if (confinement && !isIsolated)
    throw new Error("strict isolation needs an agent that can create mount namespaces");
  const isPath = repository.startsWith("/");
  const command = isIsolated ? await isolated(program, options) : [program];
  const scratch = isIsolated ? "/" : options.scratch;
  const proxies = Object.entries(process.env).filter(([name]) => /^(https?|no)_proxy$/i.test(name));
  const env = {
    ...Object.fromEntries(proxies),
    ...secrets,
    ...BARE_ENVIRONMENT,
    RESTIC_REPOSITORY: isIsolated && isPath ? "/repository" : repository,
    RESTIC_CACHE_DIR: join(scratch, "cache"),
    TMPDIR: scratch,
    // The C library's resolver loads further libraries.
    GODEBUG: "netdns=go",
  };
  const cwd = dirname(folders[0] ?? "/");
  return {
    scratch,
    sources: folders.map((it) => (isIsolated ? volumeNameOf(it) : basename(it))),
    run(argv, signal, onLine) {
      const isUrgent = argv.includes("restore") || argv.includes("snapshots");
      return runModestly([...command, ...argv], { cwd, env, onLine, isUrgent }, signal);
    },
  };
}

/** Creates the mount points, and returns the command that starts restic among the mounts. */
async function isolated(program: string, options: ResticOptions): Promise<readonly string[]> {
  const { repository: path, folders, scratch, confinement } = options;
  const mounts: string[] = [];
  const mount = (source: string, inside: string, { mode = "ro", identity = "" } = {}): void => {
    const target = join(scratch, inside);
    const isFolder = statSync(source).isDirectory();
    mkdirSync(isFolder ? target : dirname(target), { recursive: true });
    if (!isFolder) writeFileSync(target, "");
    mounts.push(source, mode, target, identity);
  };
  const { stdout } = await captureProgram("ldd", [program], { env: BARE_ENVIRONMENT });
  const libraries = stdout.match(/\/\S+/g) ?? [];
  for (const file of new Set([...HOST_FILES, ...libraries, await loaderOf(program)]))
    if (file && existsSync(file)) mount(file, file);
  mount(program, "restic");
  mkdirSync(join(scratch, "volumes"));
  for (const folder of folders) mount(folder, join("volumes", volumeNameOf(folder)));
  if (path.startsWith("/")) {
    const found =
      confinement &&
      allowedSource(confinement, { path, readOnly: false, isDocker: false }, realpathSync);
    if (found?.ok === false) throw new Error(found.error);
    const mode = folders.length > 0 ? "rw" : "ro";
    mount(found?.value.path ?? path, "repository", { mode, identity: found?.value.identity });
  }
  return [
    // To test whether a lock is stale, restic sends SIGHUP to the process that the lock names.
    ...["unshare", "--mount", ...(confinement ? ["--pid", "--kill-child", "--uts"] : [])],
    // Under the machine's name, it would take the locks of processes that it cannot see for stale.
    ...[
      "sh",
      "-ec",
      confinement ? `echo restic >/proc/sys/kernel/hostname; ${MOUNT}` : MOUNT,
      "sh",
      ...mounts,
      "--",
    ],
    ...(confinement ? ["setpriv", TENANT_CAPABILITIES] : []),
    ...["unshare", `--root=${scratch}`, "--wd=/volumes", "/restic"],
  ];
}

interface ModestOptions {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  readonly onLine: OnLine | undefined;
  /** A restore waits for it, so it does not yield CPU time to a machine full of batch work. */
  readonly isUrgent?: boolean;
}

/** The program ends with the agent, and yields CPU time and memory to the tasks. */
export async function runModestly(
  argv: readonly string[],
  { onLine, isUrgent, ...options }: ModestOptions,
  signal: AbortSignal,
): Promise<ResticExit> {
  signal.throwIfAborted();
  const modest = [
    "--pdeathsig=KILL",
    ...(isUrgent ? [] : ["nice"]),
    "choom",
    "-n",
    "1000",
    "--",
    ...argv,
  ];
  const child = spawn("setpriv", modest, {
    ...options,
    detached: true,
    stdio: ["ignore", "pipe", "pipe"],
  });
  const output = { stdout: "", stderr: "" };
  let failure: unknown;
  if (onLine)
    createInterface(child.stdout).on("line", (line) => {
      try {
        onLine(line);
      } catch (cause) {
        failure ??= cause;
      }
    });
  for (const name of onLine ? (["stderr"] as const) : (["stdout", "stderr"] as const))
    child[name].setEncoding("utf8").on("data", (text: string) => {
      if (output[name].length < OUTPUT_LENGTH) output[name] += text;
    });
  const stop = (): void => {
    ignoreErrors(() => child.pid && process.kill(-child.pid, "SIGINT"));
    setTimeout(() => child.kill("SIGKILL"), GRACE_MS).unref();
  };
  signal.addEventListener("abort", stop);
  const exit = await exitOf(child);
  signal.removeEventListener("abort", stop);
  if (exit.code === null && !signal.aborted)
    throw new Error(describeExit(exit.error ? "setpriv" : "restic", exit));
  if (failure) throw failure;
  // Some releases exit with 0 after SIGINT.
  return { ...output, code: signal.aborted ? null : exit.code };
}
