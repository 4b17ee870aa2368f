import { version as packageVersion } from "../../../package.json";
import { SchedulerError, type SchedulerErrorCode } from "../../../worker/sdk/error.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { formatCount } from "../../../worker/std/readable.ts";
import { defineCommand } from "../toolkit/command.ts";
import { agentVersions } from "../toolkit/lookup/agent-versions.ts";

/** A slower master counts as unreachable. */
const MASTER_TIMEOUT_MS = 3_000;

const REFUSALS: { readonly [C in SchedulerErrorCode]?: string } = {
  UNAUTHENTICATED: "authentication required; run: rimrock login",
  FORBIDDEN: "you do not have permission to see its version",
};

export const version = defineCommand({
  name: "version",
  summary: "Show the versions of this CLI, and of the cluster's master and agents",
  examples: ["rimrock version", "rimrock version --json"],
  run: async (_values, { terminal, json, master, transport }) => {
    const operator = new Operator({
      master: master.url,
      transport,
      callTimeoutMs: MASTER_TIMEOUT_MS,
    });
    const found = await versionOfMaster(operator);
    const agents = found.rimrock === null ? UNKNOWN_AGENTS : await agentsByVersion(operator);
    const all = {
      rimrock: packageVersion,
      node: process.versions.node,
      master_url: master.url,
      master: found.mesos,
      master_rimrock: found.rimrock,
      agents: agents.counts,
    };
    const lines = [
      `rimrock ${packageVersion} (Node ${all.node})`,
      `master ${master.url}: ${found.text}`,
      ...agents.lines,
    ];
    terminal.out(`${json ? JSON.stringify(all, null, 2) : lines.join("\n")}\n`);
    return 0;
  },
});

interface MasterVersion {
  readonly mesos: string | null;
  readonly rimrock: string | null;
  readonly text: string;
}

/** No version without an answer: the command must also work when the master is down. */
async function versionOfMaster(operator: Operator): Promise<MasterVersion> {
  try {
    // `/version` alone would not show whether the master itself responds to this caller.
    await operator.ask({ type: "GET_VERSION" });
    const { version, rimrock_version, git_sha } = await operator.records.read("GET /version", {});
    const commit = git_sha === undefined ? "" : `commit ${git_sha}, `;
    const text = `${rimrock_version ?? "Rimrock 0.1.0, or Mesos"} (${commit}Mesos API ${version})`;
    return { mesos: version, rimrock: rimrock_version ?? null, text };
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    return { mesos: null, rimrock: null, text: REFUSALS[error.code] ?? "not reachable" };
  }
}

interface AgentVersions {
  /** The number of agents for each version, oldest first. Null if it is unknown. */
  readonly counts: Readonly<Record<string, number>> | null;
  readonly lines: readonly string[];
}

const UNKNOWN_AGENTS: AgentVersions = { counts: null, lines: [] };

async function agentsByVersion(operator: Operator): Promise<AgentVersions> {
  const versions = await agentVersions(operator);
  if (!versions.ok) return { counts: null, lines: [`agents: ${versions.error.message}`] };
  const counts = new Map<string, number>();
  for (const { rimrock_version: name } of versions.value.values())
    if (name !== undefined) counts.set(name, (counts.get(name) ?? 0) + 1);
  const sorted = [...counts].sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true }));
  return {
    counts: Object.fromEntries(sorted),
    lines: sorted.map(([name, count]) => `${formatCount(count, "agent")}: ${name}`),
  };
}
