/** Removes the firewall chains that earlier releases left for each replaced container. */

import { setTimeout as sleep } from "node:timers/promises";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../../system/programs.ts";
import { findProgram } from "../supervisor/host-tools.ts";
import { FIREWALLS, type Firewall, readRules } from "./machine-view.ts";
import { leftoverChains } from "./rule-repair.ts";

/** Each batch is one transaction, for which launches may have to wait. */
const CHAINS_PER_BATCH = 500;
/** iptables-save needs 5 s of CPU for 18,000 chains, and the machine may be busy. */
const TIMEOUT_MS = 600_000;
/** A chain that a plugin is still filling looks like a leftover, but not for this long. */
const SETTLE_MS = 3_000;
const RETRY_MS = 60_000;
const TRIES = 5;

export async function removeLeftoverChains(log: (line: string) => void): Promise<void> {
  if (process.geteuid?.() !== 0) return;
  for (const firewall of FIREWALLS.filter((it) => findProgram(`${it}-save`))) {
    for (let tries = 1; tries <= TRIES; tries++) {
      const removed = await removeFrom(firewall);
      if (removed.ok) {
        if (removed.value > 0)
          log(`removed ${removed.value} ${firewall} chains of ended containers`);
        break;
      }
      log(`cannot remove the ${firewall} chains of ended containers: ${removed.error}`);
      await sleep(RETRY_MS, undefined, { ref: false });
    }
  }
}

/** Returns the number of chains. The error is a clause. */
async function removeFrom(firewall: Firewall): Promise<Result<number, string>> {
  const before = await readRules(firewall, TIMEOUT_MS);
  if (!before.ok) return before;
  const suspects = leftoverChains(before.value);
  if (suspects.size === 0) return ok(0);
  await sleep(SETTLE_MS, undefined, { ref: false });
  const now = await readRules(firewall, TIMEOUT_MS);
  if (!now.ok) return now;
  const chains = [...leftoverChains(now.value)].filter((chain) => suspects.has(chain));
  const file = `${firewall}-restore`;
  for (let start = 0; start < chains.length; start += CHAINS_PER_BATCH) {
    const batch = chains.slice(start, start + CHAINS_PER_BATCH);
    const lines = ["-F", "-X"].flatMap((command) => batch.map((chain) => `${command} ${chain}`));
    const exit = await captureProgram(file, ["-w", "--noflush"], {
      env: BARE_ENVIRONMENT,
      input: ["*nat", ...lines, "COMMIT\n"].join("\n"),
      timeout: TIMEOUT_MS,
    });
    if (exit.code !== 0) return err(describeExit(file, exit));
  }
  return ok(chains.length);
}
