/** `rimrock cluster check`: the command line of `agent/cli/cluster-check`. */

import { version } from "../../../package.json";
import { waitsFor } from "../cluster-check/check.ts";
import { countResults, lineText, summaryText } from "../cluster-check/report.ts";
import { defineCommand, EXIT_FAILED, failUsage } from "../toolkit/command.ts";
import { chooseTarget } from "../toolkit/connection/target.ts";
import { EXIT_INTERRUPTED } from "../toolkit/exit-code.ts";
import { printJson, warn } from "../toolkit/terminal/print.ts";

/** A second Ctrl-C exits only after this time, because under npx each one arrives twice. */
const PROTECTED_MS = 15_000;

export const clusterCheck = defineCommand({
  name: "cluster check",
  summary: "Test this Rimrock installation, its platform and the network path to it",
  description: `Requires the administrator token. Creates a scratch cluster with an emulated agent, tests
what Rimrock relies on, and removes the scratch cluster, also after Ctrl-C. Your own
clusters are not changed. Each line has a result and a measurement, and each problem has a
remedy. Exits with 1 if a check failed. The output of --json contains no secrets, and
suits a bug report.`,
  flags: {
    long: {
      kind: "switch",
      help: "also test hibernation, alarms, idle streams and restore; takes 6 minutes",
    },
    address: {
      kind: "texts",
      placeholder: "URL",
      help: "also test this address of the installation, and send it your credentials",
    },
    timeout: {
      kind: "duration",
      placeholder: "DURATION",
      minimum: 1_000,
      maximum: 3_600_000,
      fallback: 30_000,
      help: "time limit of the quick checks",
    },
  },
  examples: [
    "rimrock cluster check",
    "rimrock cluster check --address https://rimrock.example.com",
    "rimrock cluster check --long --json",
  ],
  // It chooses the target itself, because the emulated agent needs the headers and certificates.
  isLocal: true,
  run: async ({ long, address: addresses, timeout }, context) => {
    const { terminal, json } = context;
    if (addresses.some((url) => !/^https?:\/\//.test(url) || !URL.canParse(url)))
      failUsage("--address takes a URL, such as https://rimrock.example.com");
    const { target } = chooseTarget(context);
    const { runChecks, table } = await import("../cluster-check/run-checks.ts");
    const interrupt = new AbortController();
    const offInterrupt = context.onInterrupt(() => {
      if (interrupt.signal.aborted) return;
      warn(context, "removing the scratch cluster");
      interrupt.abort();
      setTimeout(offInterrupt, PROTECTED_MS).unref();
    });
    context.onReaderGone(() => interrupt.abort());
    const started = new Date().toISOString();
    const namesAddress = addresses.length > 0;
    const lines = await runChecks({
      target,
      addresses,
      table: long ? table : { ...table, long: [] },
      waits: waitsFor(timeout),
      interrupted: interrupt.signal,
      openTransport: context.openTransport,
      onLine: (line) => json || terminal.out(`${lineText(line, { namesAddress })}\n`),
    }).finally(offInterrupt);
    const summary = countResults(lines);
    const interrupted = interrupt.signal.aborted;
    const client = { version, node: process.version, platform: process.platform };
    if (json) printJson(context, { started, client, long, interrupted, summary, checks: lines });
    else terminal.out(`\n${interrupted ? "Interrupted: " : ""}${summaryText(lines)}\n`);
    if (interrupted) return EXIT_INTERRUPTED;
    return summary.failed > 0 ? EXIT_FAILED : 0;
  },
});
