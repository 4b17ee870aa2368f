import { expect, test } from "vitest";
import { lacksOf } from "../../../worker/core/facts/agent.ts";
import { startRuns } from "./cluster.ts";

const GANG = { command: "mpirun ./solver", instances: 2, gang: { launcher: true } };

test("a gang with a launcher avoids agents that are too old for it, and says why", async () => {
  expect(lacksOf({ resolvesSecrets: true, runsSeveralChecks: true })).toEqual([
    "shared_volumes",
    "blobs",
    "launcher",
    "signals",
    "projects",
    "seeding",
    "oci_runtime",
  ]);
  const { api, cluster } = await startRuns({ agents: [{ lacks: ["launcher"] }] });
  const { id } = await api.create(GANG);
  await cluster.advance(3_000);
  expect(cluster.tasks()).toEqual([]);
  expect((await api.get(id)).why).toContain("too old to run a gang with a launcher");
});

test("each attempt has its own secret, and each member 256 MB by default", async () => {
  const { api, cluster } = await startRuns();
  const secrets = new Set<string>();
  await api.create({ ...GANG, retries: 1 });
  for (const attempts of [1, 2]) {
    await cluster.advance(60_000);
    for (const { info } of cluster.tasks()) {
      const data = info.container?.volumes?.[0]?.source?.secret?.value?.data ?? [];
      secrets.add(JSON.parse(Buffer.from(data).toString()).secret);
      expect(info.resources?.find(({ name }) => name === "mem")?.scalar?.value).toBe(256);
    }
    expect(secrets.size).toBe(attempts);
    cluster.tasks()[0]?.end("TASK_FAILED");
  }
});
