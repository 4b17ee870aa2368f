/** Checks of the host: account, work directory, programs, and the link to the control plane. */

import { existsSync, mkdtempSync, rmdirSync, statfsSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  explainBlock,
  MITIGATED_HEADER,
} from "../../worker/protocol/cloudflare/cloudflare-blocks.ts";
import { findHostTools, findProgram } from "../containerizer/supervisor/host-tools.ts";
import { findRestic, whyResticIsTooOld } from "../host/backups/restic-program.ts";
import { agentHeaders, describeRedirect } from "../http-client/headers.ts";
import { proxyFor, proxyShown } from "../http-client/proxy.ts";
import { outwardTransport } from "../http-client/transport.ts";
import { TRUST_ADVICE } from "../http-client/untrusted.ts";
import type { Config } from "../options/config.ts";
import { errnoOf } from "../system/files.ts";

const GIGABYTE = 1024 ** 3;

export const optionsCheck: Check = {
  title: "options",
  run: ({ mistakes }) => {
    if (mistakes.length === 0) return { state: "OK", detail: "valid" };
    return { state: "FAILED", detail: mistakes.join("; ") };
  },
};

export const nodeCheck: Check = {
  title: "node",
  run: () => ({ state: "OK", detail: `${process.version} (${process.arch})` }),
};

export const accountCheck: Check = {
  title: "account",
  run: () => {
    if (process.geteuid?.() === 0) return { state: "OK", detail: "root" };
    const detail = "not root: every task runs as the agent's own user, without cgroups";
    return { state: "LACKING", detail, advice: "run the agent as root" };
  },
};

export const workDirectoryCheck: Check = {
  title: "work directory",
  run: ({ config }) => {
    const path = config.workDirectory;
    let folder = path;
    while (!existsSync(folder)) folder = dirname(folder);
    try {
      // Try it: a file system may refuse even root.
      rmdirSync(mkdtempSync(join(folder, ".rimrock-check-")));
    } catch (cause) {
      const detail = `${path}: cannot create files in ${folder} (${errnoOf(cause)})`;
      return { state: "FAILED", detail, advice: "choose another directory with --work-dir" };
    }
    const { bavail, bsize } = statfsSync(folder);
    const free = `${((bavail * bsize) / GIGABYTE).toFixed(1)} GB free`;
    if (bavail * bsize >= GIGABYTE) return { state: "OK", detail: `${path}, ${free}` };
    const advice = "free up disk space, or choose another directory with --work-dir";
    return { state: "LACKING", detail: `${path}: only ${free}`, advice };
  },
};

const INTERRUPTS_IGNORED: Finding = {
  state: "LACKING",
  detail:
    "tasks will ignore SIGINT and SIGQUIT, because the program env is older than coreutils 8.31",
  advice: "install bash, or a newer coreutils",
};

export const programsCheck: Check = {
  title: "programs",
  run: async () => {
    const missing = helperPrograms.filter(({ name }) => findProgram(name) === undefined);
    if (missing.length === 0) {
      const tools = await findHostTools();
      if (tools.ok && tools.value.ignoresInterrupts) return INTERRUPTS_IGNORED;
      return { state: "OK", detail: helperPrograms.map(({ name }) => name).join(", ") };
    }
    const packages = [...new Set(missing.map((program) => program.package))].join(" and ");
    return {
      state: missing.some(({ isNeeded }) => isNeeded) ? "FAILED" : "LACKING",
      detail: missing.map(({ name, use }) => `${name} not found (needed for ${use})`).join("; "),
      advice: `install ${packages}`,
    };
  },
};

export const resticCheck: Check = {
  title: "restic",
  run: async () => {
    const program = findRestic();
    if (program === undefined) {
      const detail = "not found, so volumes cannot be backed up or restored here";
      return { state: "LACKING", detail, advice: "install restic" };
    }
    const why = await whyResticIsTooOld(program);
    return why ? { state: "LACKING", detail: why } : { state: "OK", detail: program };
  },
};

/** `use`: the feature that needs the program. */
const helperPrograms = [
  { name: "sh", use: "every task", package: "dash", isNeeded: true },
  { name: "setsid", use: "every task", package: "util-linux", isNeeded: true },
  { name: "env", use: "every task", package: "coreutils", isNeeded: true },
  { name: "setpriv", use: "running tasks as other users", package: "util-linux", isNeeded: false },
  { name: "unshare", use: "namespaces", package: "util-linux", isNeeded: false },
  {
    name: "nsenter",
    use: "running commands inside a container",
    package: "util-linux",
    isNeeded: false,
  },
  { name: "prlimit", use: "rlimits", package: "util-linux", isNeeded: false },
  { name: "script", use: "terminals", package: "bsdutils", isNeeded: false },
  { name: "stty", use: "resizing terminals", package: "coreutils", isNeeded: false },
  {
    name: "mkfifo",
    use: "attaching to a container's terminal",
    package: "coreutils",
    isNeeded: false,
  },
  { name: "tar", use: "images and downloaded archives", package: "tar", isNeeded: false },
  { name: "zstd", use: "images with zstd layers", package: "zstd", isNeeded: false },
  { name: "gzip", use: ".tar.gz downloads", package: "gzip", isNeeded: false },
  { name: "xz", use: ".tar.xz downloads", package: "xz-utils", isNeeded: false },
  { name: "bzip2", use: ".tar.bz2 downloads", package: "bzip2", isNeeded: false },
  { name: "unzip", use: ".zip downloads", package: "unzip", isNeeded: false },
];

const TIMEOUT_MS = 10_000;
/** More skew than this affects certificates, tokens and logs. */
const CLOCK_SKEW_MS = 60_000;

/** Whether the control plane is reachable, through the proxy if there is one. */
export const linkCheck: Check = {
  title: "control plane",
  run: async ({ config }): Promise<Finding> => {
    const { master } = config;
    const proxy = proxyFor(master);
    const through = proxy === undefined ? "" : ` through the proxy ${proxyShown(proxy)}`;
    const where = `${master.href.replace(/\/$/, "")}${through}`;
    const url = new URL(`${master.pathname.replace(/\/+$/, "")}/health`, master);
    const beganMs = Date.now();
    try {
      const transport = outwardTransport(config.certificates);
      const request = new Request(url, {
        headers: agentHeaders(config.headers),
        redirect: "manual",
      });
      const answer = await transport.send(request, AbortSignal.timeout(TIMEOUT_MS));
      const body = await answer.text();
      const tookMs = Date.now() - beganMs;
      const location = answer.headers.get("location");
      if (location)
        return { state: "FAILED", detail: `${where}: ${describeRedirect(location, url)}` };
      if (!answer.ok) {
        const mitigated = answer.headers.get(MITIGATED_HEADER);
        const advice =
          explainBlock({ status: answer.status, mitigated, body }) ??
          "check that --master is the URL of a Rimrock control plane";
        return { state: "FAILED", detail: `${where} responded with HTTP ${answer.status}`, advice };
      }
      return { state: "OK", detail: `${where}, ${tookMs} ms${skewOf(answer)}` };
    } catch (cause) {
      return { state: "FAILED", detail: `${where}: ${whyOf(cause)}`, advice: adviceFor(cause) };
    }
  },
};

function skewOf(answer: Response): string {
  const theirs = Date.parse(answer.headers.get("date") ?? "");
  const skewMs = Date.now() - theirs;
  if (Number.isNaN(theirs) || Math.abs(skewMs) < CLOCK_SKEW_MS) return "";
  const side = skewMs > 0 ? "ahead of" : "behind";
  return `; this machine's clock is ${Math.round(Math.abs(skewMs) / 1_000)} s ${side} the control plane's`;
}

function codeOf(cause: unknown): string {
  if (!(cause instanceof Error)) return String(cause);
  // `fetch` wraps the real error in a TypeError.
  const inner = cause.cause instanceof Error ? cause.cause : cause;
  return "code" in inner ? String(inner.code) : inner.name;
}

function whyOf(cause: unknown): string {
  if (codeOf(cause) === "TimeoutError" || codeOf(cause) === "23") {
    return `no response within ${TIMEOUT_MS / 1_000} s`;
  }
  const inner = cause instanceof Error && cause.cause instanceof Error ? cause.cause : cause;
  return inner instanceof Error ? inner.message || codeOf(inner) : String(inner);
}

function adviceFor(cause: unknown): string {
  const code = codeOf(cause);
  if (/CERT|SELF_SIGNED|UNABLE_TO_VERIFY|ISSUER/.test(code)) return TRUST_ADVICE;
  if (code === "ENOTFOUND" || code === "EAI_AGAIN") {
    return "check the hostname; if you use a proxy, set HTTPS_PROXY";
  }
  return "check that the control plane is running and no firewall blocks outbound connections; if you use a proxy, set HTTPS_PROXY";
}

/** A check leaves nothing behind. If a feature is missing, it names the effect and the fix. */
export interface CheckContext {
  readonly config: Config;
  /** Errors in the options. */
  readonly mistakes: readonly string[];
}

/** FAILED: the agent cannot run as configured. LACKING: it runs without some feature. */
export type Finding =
  | { readonly state: "OK"; readonly detail: string }
  | {
      readonly state: "LACKING" | "FAILED";
      readonly detail: string;
      /** A clause. */
      readonly advice?: string;
    };

export interface Check {
  readonly title: string;
  /** Takes a few seconds at most. */
  run(context: CheckContext): Finding | Promise<Finding>;
}
