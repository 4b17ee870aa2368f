/** `rimrock apply`: sorts definitions by kind, for `job create` and `service deploy`. */

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { kindOfDefinition } from "../../../worker/protocol/definition-kind.ts";
import { isObject } from "../../../worker/protocol/wire/descriptor.ts";
import { shellLine } from "../../../worker/std/shell-words.ts";
import { type Definition, joinedJson, nameSources } from "../../publish/definitions.ts";
import { yesFlag } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  type Flags,
  type FlagValues,
  fail,
  failUsage,
} from "../toolkit/command.ts";
import { readEachDefinition, registryFlag } from "../toolkit/definitions/definition-file.ts";
import { isCompose } from "../toolkit/definitions/detect-compose.ts";
import { printJson } from "../toolkit/terminal/print.ts";
import { saveJobs } from "./job/save.ts";
import { anywayFlag, change, changeFlags } from "./service/changes.ts";
import { WAIT_HELP } from "./service/wait.ts";

/** Not modules: reading one runs it, and a directory may hold the application's own code. */
const DEFINITION_FILE = /^(?!\.|package(-lock)?\.json$|tsconfig\b).*\.(ya?ml|json)$/i;

const flags = {
  file: {
    kind: "texts",
    short: "f",
    placeholder: "FILE|DIR",
    help: "a file, a directory, or - for standard input",
  },
  print: { kind: "switch", help: "only print the services that a Compose file becomes" },
  service: {
    kind: "texts",
    placeholder: "NAME",
    help: "apply only this Compose service and its dependencies",
  },
  pull: { kind: "switch", help: "update a Compose project's images from their registries" },
  ...changeFlags,
  ...anywayFlag,
  ...registryFlag,
  ...yesFlag,
} as const satisfies Flags;

type Values = FlagValues<typeof flags>;

interface Part {
  readonly kind: "jobs" | "services";
  apply(context: CommandContext, values: Values): Promise<number>;
}

export const apply = defineCommand({
  name: "apply",
  summary: "Create or update services and jobs from files",
  description: `A file holds one or more definitions in YAML or JSON, or is a TypeScript or JavaScript module
that exports them. "rimrock init" writes a file to start from. Of a directory, the .yaml, .yml
and .json files are read, except hidden files, package.json and tsconfig.json; subdirectories
are not read.

All definitions are checked before anything is changed. Each replaces the stored definition of
the same name. Services and jobs that no file mentions are left alone, with one exception:
applying a project (a list of services under one path, such as /shop) removes the services that
the project no longer lists. Their persistent volumes are kept.

If no field shows whether a definition is a service or a job, add "kind: service" or "kind: job".

A Docker Compose file, or a directory with a compose.yaml, becomes the project of the same
name. Compose must be installed, and merges further files into the first. The services of
inactive profiles are left alone. See docs/guides/compose.md.

${WAIT_HELP}`,
  flags,
  operands: { kind: "words", placeholder: "[FILE|DIR...]" },
  examples: [
    "rimrock apply -f web.yaml --wait",
    "rimrock apply -f compose.yaml --wait",
    "rimrock apply -f compose.yaml --service web --pull",
    "rimrock apply -f deploy/ --dry-run",
  ],
  run: async (values, context) => {
    const paths = [...values.file, ...context.operands.words];
    if (paths.length === 0) failUsage("name a file or directory: rimrock apply -f web.yaml");
    if (values.plan && (values.wait || values.timeout))
      failUsage("--dry-run changes nothing, so it cannot be combined with --wait or --timeout");
    const composed = paths.find(isCompose);
    if (composed !== undefined) {
      if (composed !== paths[0] || (paths.length > 1 && paths.some(isDirectory)))
        failUsage(`${composed} is a Compose project; apply it by itself`);
      const { applyCompose } = await import("./apply-compose.ts");
      const apply: Part["apply"] = (...given) => applyCompose(paths, ...given);
      if (values.print) return await apply(context, values);
      return await applyAll([{ kind: "services", apply }], context, values);
    }
    if (values.print) failUsage("--print needs a Compose file; use --dry-run to see the plan");
    if (values.pull || values.service.length > 0)
      failUsage("--pull and --service need a Compose file");
    const files = [...new Set(paths.flatMap(filesAt))];
    const parts = partsOf(await readEachDefinition(context, files, undefined, values));
    if (parts.length > 1 && !values.plan) {
      const check = { ...values, plan: true, wait: false, timeout: undefined };
      for (const part of parts) await part.apply(withOutput(context, []), check);
    }
    return await applyAll(parts, context, values);
  },
});

function isDirectory(path: string): boolean {
  return path !== "-" && statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
}

function filesAt(path: string): readonly string[] {
  if (!isDirectory(path)) return [path];
  const files = readdirSync(path, { withFileTypes: true })
    .filter((entry) => !entry.isDirectory() && DEFINITION_FILE.test(entry.name))
    .map(({ name }) => join(path, name));
  return files.length > 0 ? files.sort() : fail(`${path} contains no .yaml, .yml or .json file`);
}

/** Services come last, because `--wait` follows their deployment. */
function partsOf(definitions: readonly Definition[]): readonly Part[] {
  const ofKind = (kind: string) => definitions.filter((each) => kindOf(each) === kind);
  const [jobs, services] = [ofKind("job"), ofKind("service")];
  const saving: Part = {
    kind: "jobs",
    apply: (context, values) => saveJobs(context, { ...values, paused: false }, joinedJson(jobs)),
  };
  const deploying: Part = {
    kind: "services",
    apply: (context, values) =>
      change(context, values, (how) =>
        context.operator.services
          .deploy(joinedJson(services), how)
          .catch((error: unknown) => nameSources(error, services)),
      ),
  };
  return [...(jobs.length > 0 ? [saving] : []), ...(services.length > 0 ? [deploying] : [])];
}

function kindOf({ source, value }: Definition): "service" | "job" {
  const document = isObject(value) ? value : {};
  const kind = kindOfDefinition(document);
  if (kind === "service" || kind === "job") return kind;
  const name = typeof document.name === "string" ? `'${document.name}'` : "a definition";
  if (kind === undefined)
    fail(`${source}: ${name} could be a service or a job; add "kind: service" or "kind: job"`);
  const submit = shellLine(["rimrock", "runs", "submit", source]);
  return fail(`${source}: ${name} is a one-time run, which apply does not start; use: ${submit}`);
}

async function applyAll(
  parts: readonly Part[],
  context: CommandContext,
  values: Values,
): Promise<number> {
  const results: Record<string, unknown> = {};
  try {
    let code = 0;
    for (const { kind, apply } of parts) {
      const printed: string[] = [];
      try {
        code = await apply(context.json ? withOutput(context, printed) : context, values);
      } finally {
        if (printed.length > 0) results[kind] = JSON.parse(printed.join(""));
      }
    }
    return code;
  } finally {
    if (Object.keys(results).length > 0) printJson(context, results);
  }
}

function withOutput(context: CommandContext, printed: string[]): CommandContext {
  const { colour, err } = context.terminal;
  return { ...context, terminal: { colour, err, out: (text) => void printed.push(String(text)) } };
}
