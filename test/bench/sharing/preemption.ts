/** Batch work fills the cluster, and then a service needs the half that is guaranteed to it. */
import type { Benchmark } from "../figure.ts";
import { VirtualCluster } from "./virtual.ts";

const NOTICE_SECONDS = 30;
const [AGENTS, CPUS] = [10, 8];
const HALF = (AGENTS * CPUS) / 2;

export const sharingPreemption: Benchmark = {
  name: "sharing/preemption",
  async measure() {
    const rounds = [];
    for (const cpus of [1, 2, 4]) rounds.push(await takeBack(cpus));
    return [
      {
        figure: {
          name: `a guaranteed service runs in full, after the notice of ${NOTICE_SECONDS} s`,
          unit: "ms",
          budget: { atMost: 2_000 },
        },
        samples: rounds.map(({ lateMs }) => lateMs),
      },
      {
        figure: { name: "victims beyond the needed ones", unit: "times", budget: { atMost: 0 } },
        samples: [Math.max(...rounds.map(({ victims }) => victims - HALF))],
      },
    ];
  },
};

/** The batch tasks have 1 CPU, and ignore SIGTERM until the notice is over. */
async function takeBack(cpus: number): Promise<{ lateMs: number; victims: number }> {
  const site = await VirtualCluster.start(AGENTS, CPUS);
  const { cluster } = site;
  const kill = cluster.onKill;
  const victims = new Set<string>();
  cluster.onKill = (task) => {
    victims.add(task.id);
    cluster.site.clock.after(task.graceMs ?? 0, () => kill(task));
  };
  const roles = [{ role: "batch", notice_seconds: NOTICE_SECONDS }];
  await site.send("PUT", "/preemptible", { roles });
  const quota = { role: "prod", guarantees: { cpus: { value: HALF } }, rimrock_lend: true };
  await site.send("POST", "/api/v1", {
    type: "UPDATE_QUOTA",
    update_quota: { quota_configs: [quota] },
  });
  await site.submit({
    name: "batch",
    role: "batch",
    cpus: 1,
    instances: 500,
    command: "sleep 900",
  });
  await site.until(() => site.started.length === 2 * HALF, "batch fills the cluster");
  const instances = HALF / cpus;
  const askedMs = cluster.nowMs();
  await site.send("POST", "/services", { id: "web", role: "prod", cmd: "serve", cpus, instances });
  await site.until(() => site.named("web").length >= instances, "the service runs");
  const lateMs = (site.named("web").at(-1)?.startMs ?? 0) - askedMs - NOTICE_SECONDS * 1_000;
  return { lateMs, victims: victims.size };
}
