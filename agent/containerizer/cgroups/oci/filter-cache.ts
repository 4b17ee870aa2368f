/**
 * Has crun compile the default filter once for each set of capabilities, instead of for each
 * container. Its own cache needs hard links, which cannot reach our containers' separate state.
 * So one small container prints the program that crun has stored for it.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { scriptText } from "../../../../worker/std/script-text.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../../../system/programs.ts";
import type { CapabilityName } from "../../containerizer.ts";
import type { Architecture } from "../seccomp/system-calls.ts";
import compileFilter from "./compile-filter.sh";
import { defaultFilter } from "./default-filter.ts";

/** Covering it also hides a hybrid hierarchy, which crun rejects. */
const FOLDER = "/sys/fs/cgroup";
const SYSTEM_FOLDERS = ["/usr", "/bin", "/lib", "/lib64"];
const TIMEOUT_MS = 60_000;
/** Tasks choose their capabilities, so there can be many sets. */
const PROGRAMS_MAX = 64;

export class FilterCache {
  /** In base64. Undefined while it is being compiled, or if that has failed. */
  readonly #programs = new Map<string, string | undefined>();
  readonly #log: ((line: string) => void) | undefined;

  constructor(log: ((line: string) => void) | undefined) {
    this.#log = log;
  }

  /** Undefined until the first call's compilation has ended. */
  programFor(
    crun: string,
    architecture: Architecture,
    capabilities: readonly CapabilityName[],
  ): string | undefined {
    const key = capabilities.join();
    if (!this.#programs.has(key) && this.#programs.size < PROGRAMS_MAX) {
      this.#programs.set(key, undefined);
      void compile(crun, architecture, capabilities).then((compiled) => {
        if (compiled.ok) this.#programs.set(key, compiled.value);
        else
          this.#log?.(`crun will compile the seccomp filter for each container: ${compiled.error}`);
      });
    }
    return this.#programs.get(key);
  }
}

/** The root must not be the machine's own, in which crun would replace `/dev/ptmx`. */
async function compile(
  crun: string,
  architecture: Architecture,
  capabilities: readonly CapabilityName[],
): Promise<Result<string, string>> {
  const bind = (source: string, destination = source) => ({
    source,
    destination,
    type: "bind",
    options: ["rbind", "ro"],
  });
  const config = {
    ociVersion: "1.0.2",
    root: { path: "root" },
    mounts: [
      ...SYSTEM_FOLDERS.filter(existsSync).map((it) => bind(it)),
      bind(join(FOLDER, "state"), "/state"),
    ],
    process: {
      cwd: "/",
      user: { uid: 0, gid: 0 },
      noNewPrivileges: true,
      env: [`PATH=${BARE_ENVIRONMENT.PATH}`],
      args: ["base64", "-w", "0", "/state/filter/seccomp.bpf"],
    },
    linux: {
      namespaces: [{ type: "mount" }, { type: "pid" }],
      seccomp: defaultFilter(architecture, capabilities),
    },
  };
  const argv = ["--mount", "sh", "-c", scriptText(compileFilter), "sh", crun, FOLDER];
  const ran = await captureProgram("unshare", argv, {
    input: JSON.stringify(config),
    env: BARE_ENVIRONMENT,
    timeout: TIMEOUT_MS,
  });
  return ran.code === 0 && ran.stdout !== "" ? ok(ran.stdout) : err(describeExit(crun, ran));
}
