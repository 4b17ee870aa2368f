/** `rimrock-agent check`: runs every check and prints one line for each. */

import { readIfReadable } from "../system/files.ts";
import { credentialsCheck } from "./credentials.ts";
import { devicesCheck, gpusCheck } from "./devices.ts";
import { dnsCheck } from "./dns.ts";
import { firewallCheck } from "./firewall.ts";
import {
  appArmorCheck,
  cgroupsCheck,
  containerizerChecks,
  imagesCheck,
  isolationCheck,
  namespacesCheck,
  runtimeCheck,
  seccompCheck,
  selinuxCheck,
  spareCpusCheck,
} from "./isolation.ts";
import {
  accountCheck,
  type Check,
  type CheckContext,
  type Finding,
  linkCheck,
  nodeCheck,
  optionsCheck,
  programsCheck,
  resticCheck,
  workDirectoryCheck,
} from "./machine.ts";
import { networksCheck } from "./networks.ts";
import { installAdvice } from "./packages.ts";
import { wireGuardCheck } from "./private-network.ts";

/** To add a check, add a line here. */
export const checks: readonly Check[] = [
  optionsCheck,
  nodeCheck,
  accountCheck,
  workDirectoryCheck,
  programsCheck,
  resticCheck,
  cgroupsCheck,
  namespacesCheck,
  seccompCheck,
  selinuxCheck,
  appArmorCheck,
  gpusCheck,
  devicesCheck,
  ...containerizerChecks,
  isolationCheck,
  spareCpusCheck,
  imagesCheck,
  runtimeCheck,
  networksCheck,
  wireGuardCheck,
  dnsCheck,
  firewallCheck,
  credentialsCheck,
  linkCheck,
];

const MARKS: { readonly [S in Finding["state"]]: string } = {
  OK: "ok     ",
  LACKING: "warning",
  FAILED: "FAILED ",
};

/** The exit code: 1 when the agent could not run as it is configured. */
export async function runChecks(context: CheckContext): Promise<number> {
  const width = Math.max(...checks.map(({ title }) => title.length));
  const findings: Finding[] = [];
  for (const { title, run } of checks) {
    const finding = withInstallCommand(await guarded(run, context));
    findings.push(finding);
    const line = context.config.jsonLog
      ? JSON.stringify({ check: title, ...finding })
      : `${MARKS[finding.state]}  ${title.padEnd(width)}  ${sentence(finding)}`;
    process.stdout.write(`${line}\n`);
  }
  return findings.some(({ state }) => state === "FAILED") ? 1 : 0;
}

function withInstallCommand(finding: Finding): Finding {
  if (finding.state === "OK") return finding;
  const clauses = installAdvice(sentence(finding), readIfReadable("/etc/os-release") ?? "");
  if (clauses.length === 0) return finding;
  return { ...finding, advice: [finding.advice, ...clauses].filter(Boolean).join("; ") };
}

function sentence(finding: Finding): string {
  if (finding.state === "OK" || finding.advice === undefined) return finding.detail;
  return `${finding.detail}; ${finding.advice}`;
}

/** Reports an exception as a finding, so that the other checks still run. */
async function guarded(run: Check["run"], context: CheckContext): Promise<Finding> {
  try {
    return await run(context);
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    return { state: "LACKING", detail: `the check could not run: ${why}` };
  }
}
