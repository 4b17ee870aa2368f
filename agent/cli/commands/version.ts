import { version as packageVersion } from "../../../package.json";
import { SchedulerError, type SchedulerErrorCode } from "../../../worker/sdk/error.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { defineCommand } from "../toolkit/command.ts";

/** A slower master counts as unreachable. */
const MASTER_TIMEOUT_MS = 3_000;

const REFUSALS: { readonly [C in SchedulerErrorCode]?: string } = {
  UNAUTHENTICATED: "authentication required; run: rimrock login",
  FORBIDDEN: "you do not have permission to see its version",
};

export const version = defineCommand({
  name: "version",
  summary: "Show the versions of this CLI and of the cluster's master",
  examples: ["rimrock version", "rimrock version --json"],
  run: async (_values, { terminal, json, master, transport }) => {
    const masterVersion = await versionOfMaster(
      new Operator({ master: master.url, transport, callTimeoutMs: MASTER_TIMEOUT_MS }),
    );
    const all = {
      rimrock: packageVersion,
      node: process.versions.node,
      master_url: master.url,
      master: masterVersion.version,
    };
    if (json) terminal.out(`${JSON.stringify(all, null, 2)}\n`);
    else {
      const said = masterVersion.text;
      terminal.out(`rimrock ${packageVersion} (Node ${all.node})\nmaster ${master.url}: ${said}\n`);
    }
    return 0;
  },
});

/** No version without an answer: the command must also work when the master is down. */
async function versionOfMaster(
  operator: Operator,
): Promise<{ version: string | null; text: string }> {
  try {
    const { get_version } = await operator.ask({ type: "GET_VERSION" });
    const version = get_version?.version_info.version ?? null;
    return { version, text: version ?? "not reachable" };
  } catch (error) {
    if (SchedulerError.is(error))
      return { version: null, text: REFUSALS[error.code] ?? "not reachable" };
    throw error;
  }
}
