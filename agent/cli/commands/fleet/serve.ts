/** `rimrock fleet serve` and `check`: the commands that run a file's own commands. */

import { dirname, resolve } from "node:path";
import { REQUEST_BYTES } from "../../../../worker/protocol/limits.ts";
import { formatAmounts, formatSpan } from "../../../../worker/std/readable.ts";
import { checkFleet } from "../../../fleet/check.ts";
import { type Fleet, parseFleets } from "../../../fleet/file.ts";
import type { Surroundings } from "../../../fleet/provider.ts";
import { serveFleets } from "../../../fleet/runner.ts";
import { shellIn } from "../../../fleet/shell.ts";
import { printDone } from "../../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  type Flags,
  fail,
  failUsage,
  oneOperand,
} from "../../toolkit/command.ts";
import { isLoopbackHost, plainUrl } from "../../toolkit/connection/cluster-url.ts";
import { readText } from "../../toolkit/definitions/definition-file.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";

const flags = {
  "join-url": {
    kind: "text",
    placeholder: "URL",
    help: "the cluster's URL for new machines (default: the one that this command uses)",
  },
} as const satisfies Flags;

export const serve = defineCommand({
  name: "fleet serve",
  summary: "Start and stop the machines of a file's fleets as the cluster needs them",
  description: `Calls the cluster every 10 s, and runs the start, stop and list commands of FILE in its directory.
It stores nothing, so you can restart it at any time, as you must after changing FILE. While it
is not running, machines stay as they are. Give it a token from "rimrock token create --kind fleet".`,
  flags,
  operands: { kind: "words", placeholder: "FILE" },
  examples: [
    "rimrock fleet serve fleets.yaml --token-file fleet-token",
    "rimrock fleet serve fleets.yaml --join-url https://rimrock.example.com",
  ],
  run: async (values, context) => {
    const path = oneOperand(context, "specify one file of fleets");
    const fleets = await readFleets(context, path);
    const around = surroundings(context, { path, fleets, url: values["join-url"] });
    const stop = new AbortController();
    const release = context.onInterrupt(() => stop.abort());
    // Without a reader for its log, the runner must still stop machines.
    context.onReaderGone(() => {});
    await serveFleets(fleets, {
      ...around,
      sync: (reports, options) => context.operator.fleets.sync(reports, options),
      signal: stop.signal,
    }).finally(release);
    around.log("stopped; machines that are on stay on");
    return 0;
  },
});

export const check = defineCommand({
  name: "fleet check",
  summary: "Try a fleet: start one machine, compare its size, and stop it",
  description: `Runs the commands of FILE as "fleet serve" would, but gives the machine no work. It stops the machine
also after a failure or Ctrl-C, and exits with 1 if the machine is smaller than declared.

The fleet's machines must be off, and no runner may be serving it. NAME is required if FILE has
several fleets. This command needs an operator's token.`,
  flags,
  operands: { kind: "words", placeholder: "FILE [NAME]" },
  examples: ["rimrock fleet check fleets.yaml cloud"],
  run: async (values, context) => {
    const [path, name, extra] = context.operands.words;
    if (path === undefined || extra !== undefined)
      failUsage("specify a file of fleets, and the name of one if it has several");
    const all = await readFleets(context, path);
    const [fleet, other] = all.filter(({ spec }) => name === undefined || spec.name === name);
    if (!fleet || other)
      failUsage(`specify one fleet of ${path}: ${all.map(({ spec }) => spec.name).join(", ")}`);
    const around = surroundings(context, { path, fleets: [fleet], url: values["join-url"] });
    const stop = new AbortController();
    const release = context.onInterrupt(() => {
      if (stop.signal.aborted) return;
      warn(context, "stopping the machine; a second Ctrl-C may leave it on");
      // Under npx, one Ctrl-C arrives twice.
      around.clock.after(1_000, release);
      stop.abort();
    });
    context.onReaderGone(() => stop.abort());
    const options = { ...around, operator: context.operator, signal: stop.signal };
    const machine = await checkFleet(fleet, options).finally(release);
    const { joinMs, actual, declared, lacking } = machine;
    const sentence = `${machine.name} joined within ${formatSpan(joinMs)} with ${formatAmounts(actual)}, and is off again`;
    printDone(context, printable(sentence), machine);
    const gaps = lacking.map(
      (kind) => `${kind}:${actual[kind] ?? 0} instead of ${kind}:${declared[kind]}`,
    );
    if (gaps.length > 0)
      fail(`the machine has ${gaps.join(", and ")}; correct 'resources' in ${path}`);
    return 0;
  },
});

async function readFleets(context: CommandContext, path: string): Promise<readonly Fleet[]> {
  const fleets = await parseFleets(await readText(context, path, REQUEST_BYTES));
  return fleets.ok ? fleets.value : fail(`${path}: ${fleets.error}`);
}

function surroundings(
  context: CommandContext,
  given: { readonly path: string; readonly fleets: readonly Fleet[]; readonly url?: string },
): Surroundings {
  const { operator, terminal, environment, master } = context;
  const { path, fleets, url = master.url } = given;
  if (!/^https?:\/\//i.test(url) || !URL.canParse(url))
    failUsage("--join-url must be a URL such as https://rimrock.example.com");
  const joinUrl = plainUrl(url);
  const creates = fleets.some(({ spec }) => spec.max !== undefined);
  if (creates && given.url === undefined && isLoopbackHost(new URL(url).hostname))
    warn(
      context,
      `new machines will try to join ${joinUrl}, which only this computer can reach; pass the cluster's public URL as --join-url`,
    );
  const { clock } = operator;
  return {
    clock,
    joinUrl,
    shell: shellIn(dirname(resolve(path)), environment),
    log: (line) => terminal.err(`${new Date(clock.now()).toISOString()} ${printable(line)}\n`),
  };
}
