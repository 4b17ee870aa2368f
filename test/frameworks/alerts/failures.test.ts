/** When a client notices a failure, `status` names its cause and an alert is sent. Both clear. */
import { expect, test } from "vitest";
import { CLEAR_WITHIN_MS, judgeFault, openAlerts } from "../../support/operator-judge.ts";
import { sample } from "../../support/repetitions.ts";
import { app } from "../api/shell.ts";
import { db, host, on, openShop, web } from "./shop.ts";

const STOP_FIRST = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };
const NO_DOCKER = "the Docker daemon does not respond";

const setAll = (name, isHealthy) => (shop) => {
  for (const task of shop.tasks(name)) shop.setHealthy(task, isHealthy);
};
/** A restart skips the backoff, which has grown to minutes. */
const startsAgain =
  (...names) =>
  async (shop) => {
    for (const name of names) {
      delete shop.launches[name];
      await shop.rimrock(`service restart /shop/${name}`);
    }
  };

const afterRouterNotices = (fault) => async (shop) => {
  shop.isCut = true;
  await shop.watch(40);
  await shop.reportRequests(fault);
};

/** `down`: the subjects that get an alert. `seconds`: how long the failure lasts. */
const FAULTS = {
  "a failing health check": {
    cause: /web is down.*failing its health check/,
    down: ["/shop/web"],
    inflict: setAll("web", false),
    repair: setAll("web", true),
  },
  "a health check that fails and passes in turn": {
    cause: /web (is down|keeps failing).*health check/,
    down: ["/shop/web"],
    inflict(shop) {
      for (let ms = 0; ms < 120_000; ms += 30_000) {
        shop.after(ms, () => setAll("web", false)(shop));
        shop.after(ms + 20_000, () => setAll("web", true)(shop));
      }
    },
    repair() {},
  },
  "a crashing database": {
    cause: /\/shop\/db.*status 7/,
    down: ["/shop/db"],
    inflict: (shop) => shop.crashAfter("db", 500),
    repair: startsAgain("db"),
  },
  "a crashing database, with which the app crashes": {
    cause: /^Service \/shop\/db.*status 7/,
    down: ["/shop/db", "/shop/web"],
    inflict(shop) {
      shop.crashAfter("web", 300);
      shop.crashAfter("db", 2_000);
    },
    repair: startsAgain("db", "web"),
  },
  "a database that crashes during the first deployment": {
    apps: [],
    cause: /^Service \/shop\/db.*status 7/,
    down: ["/shop/db", "/shop/web"],
    async inflict(shop) {
      shop.launches.web = (task) => [task.run(), shop.setHealthy(task, false)];
      await shop.change(db({ backoffSeconds: 20 }), web({ dependencies: ["db"] }));
      await shop.cluster.advance(5_000);
      shop.crashAfter("db", 0);
    },
    repair: (shop) => [delete shop.launches.db, setAll("web", true)(shop)],
  },
  "a crash each minute": {
    cause: /\/shop\/web.*status 7/,
    down: ["/shop/web"],
    seconds: 250,
    apps: [db(), web({ instances: 1, backoffSeconds: 2, backoffFactor: 1 })],
    inflict: (shop) => shop.crashAfter("web", 58_000),
    repair: (shop) => delete shop.launches.web,
  },
  "a database that exits, and is not restarted": {
    apps: [db({ volumes: [], rimrock: { restart: "no" } }), web()],
    cause: /\/shop\/db.*Exited with code 0/,
    down: ["/shop/db"],
    inflict: (shop) => shop.tasks("db")[0].end("TASK_FINISHED"),
    repair: (shop) => shop.rimrock("service start /shop/db"),
  },
  "a database that was stopped by mistake": {
    cause: /\/shop\/db, which is stopped/,
    down: ["/shop/web"],
    async inflict(shop) {
      await shop.rimrock("service stop /shop/db");
      setAll("web", false)(shop);
    },
    async repair(shop) {
      await shop.followAdvice("/shop/web");
      setAll("web", true)(shop);
    },
  },
  "a dead database machine that returns": {
    cause: /north, which is unreachable/,
    down: ["/shop/db", "north"],
    inflict: (shop) => shop.cutPower("north"),
    repair: (shop) => shop.boot("north"),
  },
  "a dead machine with all instances of the app": {
    cause: /Agent south is unreachable/,
    down: ["/shop/web", "south"],
    inflict: (shop) => shop.cutPower("south"),
    repair: (shop) => shop.boot("south"),
  },
  "a dead machine that an at-most-one service waits for": {
    apps: [
      db({ volumes: [], ...on("north|west"), unreachableStrategy: "disabled", ...STOP_FIRST }),
      web(),
    ],
    cause: /(north|west), which is unreachable/,
    down: ["/shop/db", expect.stringMatching(/north|west/)],
    inflict: (shop) => shop.cutPower(shop.tasks("db")[0].agent.hostname),
    repair: (shop) => shop.followAdvice("/shop/db"),
  },
  "a crash while the agent is cut off": {
    cause: /north, which is unreachable/,
    down: ["/shop/db", "north"],
    inflict(shop) {
      shop.agent("north").disconnect();
      shop.crash(shop.tasks("db")[0]);
    },
    repair: (shop) => shop.agent("north").reconnect(),
  },
  "a drain that strands the database": {
    cause: /\/shop\/db is down.*north.*drained/,
    down: ["/shop/db"],
    inflict: (shop) => shop.operator.drainAgent({ agent_id: shop.agent("north").id }),
    repair: (shop) => shop.rimrock("agent reactivate north"),
  },
  "no room for a replacement": {
    apps: [db(), web({ instances: 1, cpus: 5, role: "shop" })],
    cause: /\/shop\/web is down.*CPU/,
    down: ["/shop/web"],
    async inflict(shop) {
      // An instance that crashes keeps its room, but one that is preempted does not.
      await shop.rimrock("role preemptible shop=0s");
      await shop.rimrock("role priority urgent=1");
      await shop.deploy(app("hog", { cpus: 5, role: "urgent", ...on("south") }));
    },
    repair: (shop) => shop.rimrock("service delete hog -y"),
  },
  "an image that cannot be pulled at a restart": {
    cause: /\/shop\/db.*manifest unknown/,
    down: ["/shop/db"],
    inflict(shop) {
      shop.launches.db = (task) => task.end("TASK_FAILED", "Cannot pull: manifest unknown");
      shop.crash(shop.tasks("db")[0]);
    },
    repair: startsAgain("db"),
  },
  "a restart that never becomes ready": {
    cause: /\/shop\/db is down.*is starting.*status 137/,
    down: ["/shop/db"],
    inflict(shop) {
      shop.launches.db = () => {};
      shop.crash(shop.tasks("db")[0], 137);
    },
    repair: (shop) => shop.start(shop.tasks("db")[0]),
  },
  "a stop-first update to a version that crashes": {
    cause: /\/shop\/web.*status 7/,
    down: ["/shop/web"],
    async inflict(shop) {
      shop.launches.broken = shop.crash;
      await shop.change(db(), web({ cmd: "broken", ...STOP_FIRST, rimrock: { crashLimit: 100 } }));
    },
    repair: (shop) => shop.rimrock("service cancel /shop/web -y"),
  },
  "a stop-first update to a version that hangs": {
    cause: /\/shop\/web is down.*has not yet passed its health check/,
    down: ["/shop/web"],
    async inflict(shop) {
      shop.launches.hangs = (task) => task.run();
      await shop.change(db(), web({ cmd: "hangs", ...STOP_FIRST }));
    },
    repair: (shop) => shop.rimrock("service cancel /shop/web -y"),
  },
  "a full disk": {
    cause: /Agent north cannot start tasks.*disk is full/,
    down: ["/shop/db", "north"],
    inflict(shop) {
      shop.agent("north").obstruct("its disk is full");
      shop.crash(shop.tasks("db")[0], 1);
    },
    repair: (shop) => shop.agent("north").obstruct(undefined),
  },
  "a dead Docker daemon": {
    cause: /Agent south cannot start tasks.*Docker/,
    down: ["/shop/web", "south"],
    inflict(shop) {
      shop.agent("south").obstruct(NO_DOCKER);
      for (const task of shop.tasks("web")) task.end("TASK_FAILED", "Its process is gone");
    },
    repair: (shop) => shop.agent("south").obstruct(undefined),
  },
  "a paused database, on which the app's health check hangs": {
    cause: /^Service \/shop\/db is down.*its process is paused/,
    down: ["/shop/db", "/shop/web"],
    async inflict(shop) {
      setAll("web", false)(shop);
      await shop.watch(10);
      shop.setUnreachable(shop.tasks("db")[0], "its process is paused");
    },
    repair: (shop) => [shop.setUnreachable(shop.tasks("db")[0], ""), setAll("web", true)(shop)],
  },
  "errors behind a health check that passes": {
    cause: /\/shop\/web responds with errors.*5xx/,
    down: ["/shop/web"],
    inflict: afterRouterNotices("REQUESTS_FAIL"),
    repair: (shop) => shop.reportRequests(undefined),
  },
  "requests that hang": {
    cause: /\/shop\/web does not respond.*router on west/,
    down: ["/shop/web"],
    inflict: afterRouterNotices("REQUESTS_HANG"),
    repair: (shop) => shop.reportRequests(undefined),
  },
  "a broken link": {
    cause: /north and south cannot reach each other/,
    down: ["/shop/db", "/shop/web"],
    async inflict(shop) {
      await shop.reportLinks();
      await shop.reportLinks(["north", "south"]);
      shop.isCut = true;
    },
    async repair(shop) {
      await shop.reportLinks();
      shop.isCut = false;
    },
  },
  "a router without WireGuard": {
    cause: /router on edge cannot reach south/,
    down: ["/shop/web"],
    async inflict(shop) {
      await shop.cluster.addAgent(host("edge", { tunnels: false, isRouter: true }));
      // The services framework learns of agents from their offers.
      await shop.deploy(app("other", on("edge")));
      shop.isCut = true;
    },
    async repair(shop) {
      await shop.rimrock("service delete other -y");
      shop.agent("edge").disconnect();
      await shop.rimrock("agent gone edge -y");
      shop.isCut = false;
    },
  },
  "a failing ingress on one of its machines": {
    apps: [db(), web(), app("caddy", { cmd: "caddy", rimrock: { everyAgent: true } })],
    cause: /\/shop\/caddy.*port 443 is blocked/,
    down: ["/shop/caddy"],
    inflict(shop) {
      shop.setUnreachable(shop.tasks("caddy")[0], "port 443 is blocked");
      shop.isCut = true;
    },
    repair(shop) {
      shop.setUnreachable(shop.tasks("caddy")[0], "");
      shop.isCut = false;
    },
  },
  "a server that exits with code 0 each minute, and is restarted": {
    cause: /\/shop\/web.*status 0/,
    down: ["/shop/web"],
    // One or two short exits may be by design.
    statusMs: 130_000,
    seconds: 250,
    apps: [db(), web({ instances: 1, backoffSeconds: 2, backoffFactor: 1 })],
    inflict(shop) {
      const exit = (task) => task.end("TASK_FINISHED", "Command exited with status 0");
      shop.launches.web = (task) => {
        shop.start(task);
        shop.after(62_000, () => shop.launches.web && exit(task));
      };
      exit(shop.tasks("web")[0]);
    },
    repair: (shop) => delete shop.launches.web,
  },
  "a database machine that reboots each minute": {
    cause: /\/shop\/db.*north.*machine has restarted/,
    down: ["/shop/db"],
    seconds: 250,
    apps: [db({ backoffSeconds: 2, backoffFactor: 1 }), web()],
    inflict(shop) {
      for (let ms = 0; ms < 250_000; ms += 55_000) shop.after(ms, () => shop.boot("north"));
    },
    repair() {},
  },
  "a crash on a deactivated machine": {
    cause: /\/shop\/db is down.*north.*deactivated/,
    down: ["/shop/db"],
    async inflict(shop) {
      await shop.rimrock("agent deactivate north");
      shop.crash(shop.tasks("db")[0]);
    },
    repair: (shop) => shop.followAdvice("/shop/db"),
  },
  "a crash after the agent was stopped": {
    cause: /north, which is unreachable/,
    down: ["/shop/db", "north"],
    inflict(shop) {
      shop.agent("north").stop();
      shop.crash(shop.tasks("db")[0]);
    },
    repair: (shop) => shop.agent("north").reconnect(),
  },
  "a rolling update to a version that crashes once it has replaced the old one": {
    cause: /\/shop\/web.*status 7/,
    down: ["/shop/web"],
    seconds: 200,
    async inflict(shop) {
      shop.launches.web = (task) => {
        shop.start(task);
        shop.after(25_000, () => shop.launches.web && shop.crash(task));
      };
      await shop.change(db(), web({ cmd: "web 2", backoffSeconds: 3, backoffFactor: 1 }));
    },
    repair: (shop) => delete shop.launches.web,
  },
  "a failing database, while the control plane restarts": {
    cause: /\/shop\/db is down.*health check/,
    down: ["/shop/db"],
    async inflict(shop) {
      setAll("db", false)(shop);
      for (const seconds of [15, 30]) {
        await shop.watch(seconds);
        shop.cluster.restartFramework();
        await shop.cluster.restartMaster();
      }
    },
    repair: setAll("db", true),
  },
};

test.each(sample(6, Object.entries(FAULTS)))("the operator is told of %s", async (_, fault) => {
  const { apps, cause, down, seconds = 120, statusMs = 60_000, inflict, repair } = fault;
  const shop = await openShop(apps);
  expect([await shop.status(), await shop.alerts()]).toEqual([[], []]);
  const inflictedMs = shop.cluster.nowMs();
  await inflict(shop);
  await shop.watch(seconds);
  const repairedMs = shop.cluster.nowMs();
  await repair(shop);
  const isClear = ({ samples, alerts }) =>
    samples.at(-1).concerns.length + openAlerts(alerts).length === 0;
  do await shop.watch(10);
  while (!isClear(shop.observed) && shop.cluster.nowMs() < repairedMs + CLEAR_WITHIN_MS);
  // Nothing may come back.
  await shop.cluster.advance(120_000);
  await shop.watch(10);
  const judged = judgeFault({ cause, inflictedMs, repairedMs }, shop.observed);
  expect(judged).toMatchObject({ complaints: [], isLasting: true });
  const ended = shop.observed.alerts.filter(({ type }) => type.endsWith(".up"));
  expect(ended.map((it) => it.definition?.id ?? it.agent.hostname).sort()).toEqual(down);
  // A machine is unreachable after 75 s, and `status` is sampled every 10 s.
  const isSilent = cause.source.includes("unreachable");
  expect(judged.statusMs).toBeLessThanOrEqual(isSilent ? 80_000 : statusMs);
});
