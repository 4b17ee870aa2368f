/** `rimrock demo`: a service and two teams share one busy cluster. */

import { once } from "node:events";
import { defineCommand, failUsage } from "../../toolkit/command.ts";
import { fillOffers } from "./plain-framework.ts";
import { CPUS, onStage, rejectClusterFlags, type Stage, Timeline } from "./story.ts";
import { isClusterNamed, runExampleTasks } from "./tasks.ts";

const ROLES = [
  { name: "web", symbol: "#", colour: "green" },
  { name: "analytics", symbol: "░", colour: "cyan" },
  { name: "ml", symbol: "█", colour: "yellow" },
] as const;
const WEB_CPUS = 2;
const TEAM_CPUS = CPUS - WEB_CPUS;
const ML_WEIGHT = 4;
/** Enough to keep the cluster of `--keep` busy for hours. */
const BATCH_TASKS = 10_000;
const SERVER = `require("node:http")
  .createServer((_, response) => response.end("Hello from Rimrock\\n"))
  .listen(process.env.PORT0, "127.0.0.1")`;

export const demo = defineCommand({
  name: "demo",
  summary: "Show how a service and two teams share a temporary cluster",
  description: `Starts a temporary cluster, and deploys a web service. One team fills the remaining CPUs with
batch tasks. A second team starts its own scheduler, and gets its fair share as those tasks end. A
chart shows the shares over time. The demo takes about 30 seconds, and then deletes the cluster.

With --json, --master, --context, --cluster or RIMROCK_MASTER, it runs "rimrock demo tasks" instead.`,
  flags: {
    keep: { kind: "switch", help: "keep the cluster and its web UI running until Ctrl-C" },
  },
  examples: ["rimrock demo", "rimrock demo --keep"],
  run: async ({ keep }, context) => {
    // Scripts that use these flags expect the results of the example tasks.
    if (!keep && (context.json || isClusterNamed(context))) return runExampleTasks(context);
    if (context.json) failUsage("--keep prints no JSON: remove --json");
    if (keep) rejectClusterFlags(context, "this demo changes weights");
    return onStage(context, async (stage) => {
      const timeline = new Timeline(stage, ROLES);
      stage.view.say(`Its web UI is at ${stage.url}\n`);
      await startService(stage, timeline);
      await fillWithBatch(stage, timeline);
      const watch = async (): Promise<void> => {
        await converge(stage, timeline);
        stage.view.finish(timeline.chart());
        if (keep) await stayUp(stage);
        else stage.view.say("\nTo explore this cluster in its web UI, run the demo with --keep.");
      };
      const done = new AbortController();
      const running = fillOffers(stage.scheduler, (task) => `sleep ${3 + (task % 4)}`, done.signal);
      // The framework ends early only with an error, which is then the demo's.
      await Promise.race([watch(), running]).finally(() => done.abort());
      return 0;
    });
  },
});

async function startService({ operator, view, signal }: Stage, timeline: Timeline): Promise<void> {
  timeline.begin(`A web service starts with ${WEB_CPUS} instances of 1 CPU.`);
  const service = {
    id: "/web",
    role: "web",
    instances: WEB_CPUS,
    cpus: 1,
    ports: ["http"],
    command: 'exec "$NODE" -e "$SERVER"',
    env: { NODE: process.execPath, SERVER },
    // On a slow machine, a late response must not get the instance killed.
    healthChecks: [{ path: "/", intervalSeconds: 2, maxConsecutiveFailures: 0 }],
  };
  await operator.services.deploy(service, { signal });
  await timeline.until("the service did not become healthy", async () => {
    const [web] = await operator.services.endpoints({ id: [service.id], signal });
    return web?.instances.length === WEB_CPUS;
  });
  view.say(`   After ${timeline.step().waitSeconds} s both pass their HTTP health checks.`);
}

async function fillWithBatch({ operator, view, signal }: Stage, timeline: Timeline): Promise<void> {
  timeline.begin("Team analytics submits a long queue of batch tasks.");
  const command = "sleep $((3 + RIMROCK_RUN_INSTANCE % 4))";
  const run = { name: "reports", role: "analytics", cpus: 1, instances: BATCH_TASKS, command };
  await operator.runs.create(run, { signal });
  await timeline.until(
    "the queue did not fill the cluster",
    (cpus) => cpus.analytics === TEAM_CPUS,
  );
  view.say(`   Nobody else is waiting, so it gets all ${TEAM_CPUS} free CPUs.`);
  await timeline.pause();
}

async function converge({ operator, view, signal }: Stage, timeline: Timeline): Promise<void> {
  const reach = async (weight: number): Promise<void> => {
    const analytics = TEAM_CPUS / (weight + 1);
    const ml = TEAM_CPUS - analytics;
    await timeline.until(
      `the teams did not reach shares of ${weight} to 1`,
      (cpus) => cpus.ml === ml && cpus.analytics === analytics,
    );
    const { waitSeconds } = timeline.step();
    view.say(`   After ${waitSeconds} s ml has ${ml} CPUs and analytics has ${analytics}.`);
    await timeline.pause();
  };
  timeline.begin("Team ml starts its own scheduler, and gets CPUs as batch tasks end.");
  await reach(1);
  timeline.begin(`An operator gives ml more weight: rimrock team set ml --weight ${ML_WEIGHT}`);
  const update_weights = { weight_infos: [{ role: "ml", weight: ML_WEIGHT }] };
  await operator.change({ type: "UPDATE_WEIGHTS", update_weights }, { signal });
  await reach(ML_WEIGHT);
}

async function stayUp({ url, view, signal }: Stage): Promise<void> {
  view.say(`\nThe cluster keeps running until you press Ctrl-C. Open ${url}`);
  view.say(`or try: rimrock team set ml --weight 1 --master ${url}`);
  if (!signal.aborted) await once(signal, "abort");
}
