/** A local cluster that exists only for one demo. */

import { realms } from "../../../../worker/api/realms.ts";
import type { ClusterOptions } from "../../../dev/cluster.ts";
import { requireLinux } from "../../toolkit/command.ts";

/** However `use` ends, the cluster's processes, tasks and files are gone afterwards. */
export async function withTemporaryCluster<T>(
  size: Pick<ClusterOptions, "agents" | "cpus" | "mem">,
  use: (url: string) => Promise<T>,
): Promise<T> {
  requireLinux();
  const { startCluster } = await import("../../../dev/cluster.ts");
  const { temporaryFolderPath } = await import("../../../dev/temporary-folder.ts");
  const cluster = await startCluster({
    ...size,
    port: 0,
    dataDir: temporaryFolderPath(),
    isTemporary: true,
    containerizer: "process",
    openRealms: realms,
    report: () => {},
  });
  try {
    return await use(cluster.url);
  } finally {
    await cluster.stop();
  }
}
