import { afterEach, expect, test } from "vitest";
import { Scheduler } from "../../../worker/sdk/index.ts";
import { endEverything, newFolder, startAgent, startCluster, until } from "../harness.ts";

afterEach(endEverything);

test("an agent that is killed with tasks of 10 MB returns with them", async () => {
  const cluster = await startCluster({ agents: 0 });
  const [workDirectory, quiet] = [newFolder(), ["--resources", "cpus:8;mem:1024;disk:0"]];
  const first = startAgent(cluster.url, workDirectory, quiet);
  const scheduler = new Scheduler({
    master: cluster.url,
    framework: { user: "", name: "large", failover_timeout: 60 },
  });
  const ids = Array.from({ length: 8 }, (_, at) => `t${at}`);
  const labels = { labels: [{ key: "k", value: "x".repeat(1_300_000) }] };
  const waiting = [...ids];
  const running = new Set<string>();
  const lost: string[] = [];
  for await (const event of scheduler.subscribe()) {
    if (event.type === "OFFERS") {
      for (const offer of event.offers) {
        // A call has 8 MiB at most.
        const tasks = waiting.splice(0, 4).map((id) => ({
          ...{ name: id, task_id: { value: id }, labels },
          command: { value: "exec sleep 1000" },
          resources: [
            { name: "cpus", type: "SCALAR" as const, scalar: { value: 0.1 } },
            { name: "mem", type: "SCALAR" as const, scalar: { value: 32 } },
          ],
        }));
        if (tasks.length === 0) await scheduler.decline({ offer_ids: [offer.id] });
        else await scheduler.launch(offer, tasks, { filters: { refuse_seconds: 0 } });
      }
    }
    if (event.type !== "UPDATE") continue;
    const { state, task_id } = event.status;
    if (state === "TASK_RUNNING") running.add(task_id.value);
    else if (state !== "TASK_STARTING") lost.push(`${task_id.value} ${state}`);
    if (running.size === ids.length) break;
  }
  first.child.kill("SIGKILL");
  await first.ended;
  const next = startAgent(cluster.url, workDirectory, quiet);
  await until(() => next.err.some((line) => line.includes("registered as")), {
    what: () => `it returns; it says:\n${next.err.join("\n").slice(0, 2_000)}`,
    unless: () => next.child.exitCode !== null,
  });
  expect(lost).toEqual([]);
}, 120_000);
