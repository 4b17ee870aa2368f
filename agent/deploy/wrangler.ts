/** Runs wrangler. Secrets reach it through a pipe, and never a file or its log. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { devNull, tmpdir } from "node:os";
import { join } from "node:path";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { Secret } from "../../worker/std/secret.ts";
import { fail } from "../cli/toolkit/command.ts";
import { ignoreHangUp, ignoresHangUp, stopSignals } from "../system/hang-up.ts";
import { chooseWrangler, type Program } from "./choose-wrangler.ts";
import { type Configuration, type Login, revealAll, type Upload, type Wrangler } from "./ports.ts";

const require = createRequire(import.meta.url);
const CONFIGURATION_FILE = "wrangler.toml";
const SIGNALS = stopSignals();

/** `commit` tags the uploaded version; the master reports it. */
export function installedWrangler(
  commit: string | undefined,
  say: (text: string) => void,
): Wrangler {
  const tag = commit === undefined ? [] : [`--tag=${commit}`];
  let chosen: Program | undefined;
  // Chosen at first use, so that --help and wrong usage install nothing.
  const program = (): Program => (chosen ??= chooseWrangler(say));
  return {
    configuration: () => configuration(program()),
    login: () => login(program()),
    deploy: (upload, accountId) =>
      deploy(program(), upload, tag, { CLOUDFLARE_ACCOUNT_ID: accountId }),
    dryRun: (upload) => deploy(program(), upload, ["--dry-run"], {}),
  };
}

/** Wrangler's own type of this comes from a package that it does not ship. */
interface ParsedFile {
  readonly name: string;
  readonly account_id?: string;
  readonly vars: Configuration["variables"];
  readonly migrations: readonly { readonly tag: string }[];
  readonly workers_dev?: boolean;
  readonly r2_buckets: readonly { readonly binding: string }[];
  readonly route?: Route;
  readonly routes?: readonly Route[];
}
type Route = string | { readonly pattern: string; readonly custom_domain?: boolean };

function configuration(program: Program): Configuration {
  const file: ParsedFile = require(program.path).unstable_readConfig({
    config: CONFIGURATION_FILE,
  });
  // Loading wrangler adds listeners that would exit with 0, even in the middle of an upload.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.removeAllListeners(signal);
  if (ignoresHangUp()) ignoreHangUp();
  const routes = [file.routes ?? file.route ?? []]
    .flat()
    .map((route) => (typeof route === "string" ? { pattern: route } : route));
  return {
    name: file.name,
    accountId: file.account_id,
    variables: file.vars,
    migrationTags: file.migrations.map(({ tag }) => tag),
    hasImageBucket: file.r2_buckets.some(({ binding }) => binding === "IMAGES"),
    hasWorkersDev: file.workers_dev ?? routes.length === 0,
    domains: routes.filter((route) => route.custom_domain).map(({ pattern }) => pattern),
    routeHosts: routes.flatMap(
      ({ pattern }) => /^(?:https?:\/\/)?([^*/]+)\//.exec(pattern)?.[1] ?? [],
    ),
  };
}

async function login(program: Program): Promise<Login | undefined> {
  // Wrangler logs all that it prints, the token too, and takes only a path that ends in ".log".
  const folder = mkdtempSync(join(tmpdir(), "rimrock-deploy-"));
  const log = join(folder, "discarded.log");
  symlinkSync(devNull, log);
  const printed = await run(program, ["auth", "token", "--json"], {
    environment: { WRANGLER_LOG_PATH: log },
  }).finally(() => rmSync(folder, { recursive: true }));
  if (!printed.ok) {
    return printed.error.includes("Not logged in")
      ? undefined
      : fail(`wrangler failed.\n${printed.error}`);
  }
  // A notice about proxies may precede the JSON.
  const { token, key, email } = JSON.parse(printed.value.slice(printed.value.search(/^\{/m)));
  if (token) return { Authorization: new Secret(`Bearer ${token}`) };
  return { "X-Auth-Key": new Secret(key), "X-Auth-Email": new Secret(email) };
}

async function deploy(
  program: Program,
  { name, variables, secrets, domains, images }: Upload,
  flags: readonly string[],
  environment: Run["environment"],
): Promise<Result<void, string>> {
  const args = [
    ...["deploy", `--name=${name}`, "--keep-vars", "--secrets-file=/dev/stdin", ...flags],
    ...program.deployFlags,
    ...Object.entries(variables).map(([variable, text]) => `--var=${variable}:${text}`),
    ...domains.map((domain) => `--domain=${domain}`),
  ];
  const original = readFileSync(CONFIGURATION_FILE, "utf8");
  const text = configurationFor({ variables, images }, original);
  // The copy stays here, because its paths are relative.
  const file = text === original ? undefined : `wrangler-${process.pid}.tmp.toml`;
  if (file) writeFileSync(file, text);
  const printed = await run(program, args, {
    file,
    // This variable beats --name, and would send a new root secret to an unchecked Worker.
    environment: { ...environment, WRANGLER_CI_OVERRIDE_NAME: name },
    input: JSON.stringify(revealAll(secrets)),
    echo: (text) => process.stderr.write(text),
  }).finally(() => file && rmSync(file));
  return printed.ok ? ok(undefined) : printed;
}

/** Wrangler has no flag for a binding, or for the CPU limit that only the paid plan accepts. */
export function configurationFor(
  { variables, images }: Pick<Upload, "variables" | "images">,
  original: string,
): string {
  let text = original;
  if (variables.RIMROCK_PLAN === "free") {
    // The refused upload for the paid plan has just run the build.
    const tables = original.split(/^(?=\[)/m);
    text = tables.filter((table) => !/^\[(?:limits|build)\]/.test(table)).join("");
  } else if (!/^\s*cpu_ms/m.test(original)) {
    const withTable = /^\[limits\]/m.test(original) ? original : `${original}\n[limits]\n`;
    text = withTable.replace(/^\[limits\].*/m, "$&\ncpu_ms = 30000");
  }
  if (images === undefined) return text;
  const { name, jurisdiction } = images;
  const fields = Object.entries({ binding: "IMAGES", bucket_name: name, jurisdiction });
  const lines = fields.flatMap(([key, text]) => (text ? `${key} = ${JSON.stringify(text)}\n` : []));
  return `${text}\n[[r2_buckets]]\n${lines.join("")}`;
}

interface Run {
  readonly file?: string;
  readonly environment: Readonly<Record<string, string>>;
  readonly input?: string;
  readonly echo?: (text: string) => void;
}

/** Returns standard output, or as the error standard error. A signal ends only wrangler. */
async function run(
  program: Program,
  args: readonly string[],
  { environment, input, echo, file = CONFIGURATION_FILE }: Run,
): Promise<Result<string, string>> {
  // Not the package's `bin`, which exits with 0 when wrangler is killed.
  const wrangler = [process.execPath, "--no-warnings", program.path];
  const logging = {
    WRANGLER_LOG: "log",
    WRANGLER_LOG_SANITIZE: "true",
    WRANGLER_HIDE_BANNER: "true",
  };
  // Node's pipes are sockets, which cannot be opened as /dev/stdin; the shell's can.
  const child = spawn("sh", ["-c", 'cat | "$@"', "sh", ...wrangler, ...args, `--config=${file}`], {
    env: { ...process.env, ...logging, ...environment },
    detached: true,
  });
  // The exit code reports a wrangler that ended before it read.
  child.stdin.on("error", () => {}).end(input);
  const printed = { stdout: "", stderr: "" };
  for (const stream of ["stdout", "stderr"] as const) {
    child[stream].setEncoding("utf8").on("data", (text: string) => {
      printed[stream] += text;
      echo?.(text);
    });
  }
  let isStopped = false;
  const stop = (): void => {
    isStopped = true;
    if (child.pid && child.exitCode === null && child.signalCode === null) process.kill(-child.pid);
  };
  for (const signal of SIGNALS) process.on(signal, stop);
  const [exitCode] = await once(child, "close");
  // npm repeats the terminal's Ctrl-C, which must not end us before the token is handed over.
  if (!isStopped) for (const signal of SIGNALS) process.off(signal, stop);
  return exitCode === 0 ? ok(printed.stdout) : err(printed.stderr);
}
