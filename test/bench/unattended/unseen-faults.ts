/** Faults that the shop's client does not notice, and that the operator must still hear of. */
import { Scheduler } from "../../../worker/sdk/index.ts";
import { deploy, nodeService, on, ROUTER_PORT } from "../../network/services.ts";
import { queueFramework, queueTasks } from "../../support/endless-queue.ts";
import type { Fault } from "./operator.ts";
import { FLAGS, type WatchedShop } from "./watched-shop.ts";

/** They fit into what the endless queue leaves of a machine. */
const SMALL = { cpus: 0.01, mem: 32 };
const QUIET = `http.createServer(({ url }, response) =>
  response.writeHead(url !== "/health" && fs.existsSync("${FLAGS}quiet") ? 500 : 200).end(),
).listen(process.env.PORT0)`;
const SECRET = { secrets: { key: { source: "key" } }, env: { KEY: { secret: "key" } } };

export function unseenFaultsOf(shop: WatchedShop): Record<string, Fault> {
  const faults = {
    "crashed framework": crashedFramework(shop),
    "job that cannot start": lateJob(shop),
    "quiet site": quietSite(shop),
    "secret that ten services lack": missingSecret(shop),
  };
  return Object.fromEntries(
    Object.entries(faults).map(([name, fault]) => [name, { ...fault, isUnseen: true }]),
  );
}

function crashedFramework({ bed }: WatchedShop): Fault {
  const shape = {
    kind: "Mesos framework",
    role: "brokers",
    cpus: 0.02,
    command: "sleep 999",
  } as const;
  const connect = (id?) => {
    const framework = { ...queueFramework(shape), name: "brokers", id };
    return new Scheduler({ master: bed.url, credentials: { token: bed.token }, framework });
  };
  const crash = new AbortController();
  let id: unknown;
  return {
    cause: /brokers is disconnected/,
    async prepare() {
      const scheduler = connect();
      await new Promise((resolve) =>
        scheduler
          .run(
            {
              async OFFERS({ offers }) {
                for (const offer of offers) {
                  const tasks = id ? [] : queueTasks(shape, offer).slice(0, 1);
                  if (tasks.length > 0) id = offer.framework_id;
                  await scheduler.launch(offer, tasks);
                }
              },
              UPDATE: resolve,
            },
            { signal: crash.signal },
          )
          .catch(() => {}),
      );
    },
    inflict: () => crash.abort(),
    repair() {
      const successor = connect(id);
      return successor.run({ SUBSCRIBED: () => successor.teardown() });
    },
  };
}

function lateJob({ bed }: WatchedShop): Fault {
  const job = {
    kind: "job",
    name: "invoices",
    command: "true",
    alarms: { lateSeconds: 20 },
  } as const;
  // It fits a machine, but not beside the services.
  const schedule = () => `R/${new Date(Date.now() + 3_000).toISOString()}/P1D`;
  return {
    cause: /Job invoices is behind/,
    inflict: () => bed.operator.jobs.save({ ...job, schedule: schedule(), cpus: 4 }),
    repair: () => bed.sh("rimrock job delete invoices --yes"),
  };
}

/** A monitor's request passes every 5 s, and a visitor's fails every 13 s. */
function quietSite(shop: WatchedShop): Fault {
  const { bed } = shop;
  const visit = (path, seconds) =>
    `while sleep ${seconds}; do curl -s -m 3 -H 'Host: quiet.test' ${bed.nodes[1].address}:${ROUTER_PORT}${path}; done`;
  const setFlag = (state) => bed.nodes.map((node) => shop.setFlag(node, "quiet", state));
  return {
    cause: /quiet.*5xx/s,
    // Five failures take a minute.
    laterMs: 30_000,
    async prepare() {
      await deploy(
        bed,
        nodeService("/quiet", QUIET, {
          cpus: 0.05,
          ...on(bed.nodes[1]),
          rimrock: { hosts: ["quiet.test"] },
        }),
      );
      for (const script of [visit("/health", 5), visit("/", 13)]) bed.start("sh", "-c", script);
    },
    inflict: () => setFlag("on"),
    repair: () => setFlag("off"),
  };
}

function missingSecret({ bed }: WatchedShop): Fault {
  const setSecret = () => bed.sh("printf value | rimrock secret set key");
  const ids = Array.from({ length: 10 }, (_, at) => `/keyed/s${at}`);
  return {
    cause: /10 services.*Secret 'key' does not exist/s,
    async prepare() {
      await setSecret();
      for (const id of ids)
        await deploy(bed, {
          id,
          cmd: "exec sleep 77803",
          ...on(bed.nodes[1]),
          ...SMALL,
          ...SECRET,
        });
    },
    async inflict() {
      await bed.sh("rimrock secret delete key --yes");
      for (const node of bed.nodes)
        await node.sh("kill $(pgrep -xf 'sleep 77803') 2>/dev/null || :");
    },
    repair: setSecret,
  };
}
