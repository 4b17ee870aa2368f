/**
 * Ends a deployment with the quick part of `rimrock cluster check`.
 *
 * 1. Nothing here fails the deployment, which is complete by then.
 * 2. Only problems are listed, so that the token and the next commands stay on the screen.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { SchedulerError } from "../../worker/sdk/error.ts";
import type { Secret } from "../../worker/std/secret.ts";
import { waitsFor } from "../cli/cluster-check/check.ts";
import { lineText, summaryText } from "../cli/cluster-check/report.ts";
import { runChecks, table } from "../cli/cluster-check/run-checks.ts";
import { connect } from "../cli/toolkit/connection/target.ts";
import { openTransport } from "../http-client/transport.ts";
import { stopSignals } from "../system/hang-up.ts";
import { urlsOf } from "./addresses.ts";
import { administratorTarget } from "./administrator.ts";
import { messageOf } from "./platform.ts";
import type { Ports } from "./ports.ts";
import type { Step } from "./step.ts";
import type { Survey } from "./survey.ts";

const QUICK_MS = 30_000;
/** A new address, and a new root secret, need a while before they work. */
const READY_MS = 20_000;
const PAUSE_MS = 2_000;
const AGAIN = "npx rimrock cluster check";

/** `token`: the administrator's, if this deployment has made one. A build has no token. */
export function checkSteps(survey: Survey, ports: Ports, token: Secret | undefined): Step[] {
  if (survey.options["no-check"] || survey.build) return [];
  const run = async (): Promise<void> => {
    const addresses = urlsOf(survey);
    try {
      const saved = administratorTarget(ports, addresses);
      const { url, headers, ca } = saved;
      const target = token ? { url, headers, ca, token: token.reveal() } : saved;
      const lines = await ports.check({ target, addresses, isTokenNew: token !== undefined });
      const problems = lines.filter((line) => "remedy" in line);
      for (const line of problems)
        ports.say(lineText(line, { namesAddress: addresses.length > 1 }));
      const outcome = problems.length > 0 ? "but the check found problems" : "and passed the check";
      ports.say(`The deployment succeeded, ${outcome} (${summaryText(lines)}).`);
      ports.say(`To see every measurement, run: ${AGAIN}`);
    } catch (error) {
      ports.say(`The deployment succeeded, but was not checked: ${messageOf(error)}`);
      ports.say(`A new address may need a few minutes. Then run: ${AGAIN}`);
    }
    if (token) ports.say("The admin token is printed above.");
  };
  return [{ what: "check the deployment, using a scratch cluster (--no-check skips this)", run }];
}

/** Rejects if the deployment does not admit the administrator, and after Ctrl-C. */
export const checkDeployment: Ports["check"] = async ({ target, addresses, isTokenNew }) => {
  const { operator } = connect(target, openTransport);
  const interrupt = new AbortController();
  const abort = (): void => interrupt.abort(new Error("it was interrupted"));
  // npm forwards the terminal's signal, so one Ctrl-C arrives twice.
  const signals = stopSignals();
  for (const signal of signals) process.on(signal, abort);
  try {
    const signal = AbortSignal.any([interrupt.signal, AbortSignal.timeout(READY_MS)]);
    for (let problem: unknown; ; await sleep(PAUSE_MS)) {
      interrupt.signal.throwIfAborted();
      if (signal.aborted) throw problem;
      try {
        await operator.clusters.list({ signal });
        break;
      } catch (error) {
        const isDenied = SchedulerError.is(error) && [401, 403].includes(error.status ?? 0);
        if (isDenied && !isTokenNew) throw error;
        if (!signal.aborted || problem === undefined) problem = error;
      }
    }
    const lines = await runChecks({
      target,
      addresses,
      table: { ...table, long: [] },
      waits: waitsFor(QUICK_MS),
      interrupted: interrupt.signal,
      openTransport,
      onLine: () => {},
    });
    interrupt.signal.throwIfAborted();
    return lines;
  } finally {
    for (const signal of signals) process.off(signal, abort);
  }
};
