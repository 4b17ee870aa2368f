/**
 * A shop on three emulated machines, with a client that calls it and an operator who watches. A
 * call's result follows from what runs on the machines, never from what the control plane believes.
 */
import { expect } from "vitest";
import { parseTaskId } from "../../../worker/frameworks/services/model/ids.ts";
import { ROUTER_ATTRIBUTE } from "../../../worker/protocol/agents/router.ts";
import { REPORT_PATH } from "../../../worker/protocol/link/peers.ts";
import { TRAFFIC_PATH } from "../../../worker/protocol/link/traffic.ts";
import { projectOf } from "../../../worker/protocol/tasks/networks.ts";
import { survey } from "../../../worker/sdk/attention/survey.ts";
import { systemClock } from "../../../worker/sdk/clock.ts";
import { advisedCommands } from "../../support/operator-judge.ts";
import { machine, openProject } from "../api/project.ts";
import { app } from "../api/shell.ts";

const STEP_MS = 10_000;
const NAMES = ["north", "south", "west"];
const COMMON = {
  networks: [{ name: "rimrock-private", segments: [{ name: "default" }] }],
  // As in Compose, a failing check kills nothing.
  healthChecks: [{ protocol: "COMMAND", command: { value: "check" }, maxConsecutiveFailures: 0 }],
};
export const on = (hosts) => ({ constraints: [["hostname", "LIKE", hosts]] });
export const db = (more = {}) =>
  app("db", {
    cmd: "db",
    ...COMMON,
    ...on("north"),
    volumes: [{ name: "data", size: 10 }],
    ...more,
  });
export const web = ({ rimrock, ...more } = {}) =>
  app("web", {
    ...{ cmd: "web", instances: 2, ports: [8000], ...COMMON, ...on("south"), ...more },
    rimrock: { hosts: ["shop.example.com"], ...rimrock },
  });

export const host = (name, { tunnels = true, isRouter = false } = {}) =>
  machine(name, 8, {
    networks: [{ name: "rimrock-private", maps_ports: true, ...(tunnels && { tunnels }) }],
    attributes: isRouter ? `${ROUTER_ATTRIBUTE}:8080` : "",
  });

export async function openShop(apps = [db(), web()]) {
  const project = await openProject(NAMES.map((name) => host(name)));
  const { cluster, operator } = project;
  const observed = { calls: [], samples: [], alerts: [] };
  /** The tasks and agents that serve nobody. */
  const useless = new Set();
  const commandOf = (task) => task.info.command.value.split(" ")[0];
  const tasks = (name) => cluster.tasks().filter((task) => commandOf(task) === name);
  const serves = (task) =>
    task.state === "TASK_RUNNING" && !useless.has(task) && !useless.has(task.agent);
  const start = cluster.onLaunch;
  /** By the first word of the command: what happens at a launch, instead of a healthy start. */
  const launches = {};
  cluster.onLaunch = (task) => (launches[commandOf(task)] ?? start)(task);
  const read = (route, parameters) => operator.records.read(route, parameters);
  const clock = { ...systemClock, now: () => cluster.nowMs() };
  const agent = (name) => cluster.agents.find(({ hostname }) => hostname === name);

  const shop = {
    ...project,
    ...{ observed, launches, tasks, agent, start, shell: project.start },
    /** Set while calls fail between the client and the tasks, or inside the app. */
    isCut: false,
    status: async () => (await cluster.until(survey(read, clock))).concerns,
    alerts: async () =>
      (await cluster.request("GET", "/events/search?types=alerts")).json.events.toReversed(),
    after: (ms, action) => cluster.site.clock.after(ms, action),

    /** Lets time pass, with a call every second, and a look at `status` every ten. */
    async watch(seconds) {
      for (let left = seconds * 1_000; left > 0; left -= STEP_MS) {
        for (let ms = 0; ms < STEP_MS; ms += 1_000) {
          await cluster.advance(1_000);
          const ok = !shop.isCut && ["web", "db"].every((name) => tasks(name).some(serves));
          observed.calls.push({ atMs: cluster.nowMs(), ok });
        }
        observed.samples.push({ atMs: cluster.nowMs(), concerns: await shop.status() });
      }
      observed.alerts = await shop.alerts();
    },
    async rimrock(line, input) {
      const { code, err, out } = await project.start(line, { input }).end();
      expect(code, err).toBe(0);
      return out;
    },
    change: (...changed) => shop.rimrock("service deploy - -y", { id: "/shop", apps: changed }),
    /** Runs the command that `status` advises for the service, as printed. */
    async followAdvice(id) {
      const { why } = (await shop.status()).find(({ about }) => about.id === id);
      const { code, err } = await project
        .start(advisedCommands(why).at(-1), { answer: "y\n" })
        .end();
      expect(code, err).toBe(0);
    },
    setHealthy(task, isHealthy) {
      useless[isHealthy ? "delete" : "add"](task);
      task.setHealthy(isHealthy);
    },
    /** As an agent reports a process that is gone, frozen or cut off. An empty `why` ends that. */
    setUnreachable(task, why) {
      useless[why ? "add" : "delete"](task);
      task.report({ rimrock: { unreachable: why } });
    },
    crash: (task, code = 7) => task.end("TASK_FAILED", `Command exited with status ${code}`),
    refuse: (task) =>
      task.report({
        state: "TASK_FAILED",
        message: "No such image",
        reason: "REASON_CONTAINER_LAUNCH_FAILED",
      }),
    /** Each launch of the command runs for so long, and is healthy meanwhile. */
    crashAfter(name, ms) {
      launches[name] = (task) => {
        start(task);
        shop.after(ms, () => launches[name] && shop.crash(task));
      };
      for (const task of tasks(name)) shop.crash(task);
    },
    cutPower(name) {
      useless.add(agent(name));
      agent(name).disconnect();
    },
    boot(name) {
      useless.delete(agent(name));
      agent(name).reboot();
    },
    /** Each agent reports its peers and its tasks. `cut`: the two that cannot reach each other. */
    async reportLinks(cut = []) {
      const subnet = (name) => `10.238.${NAMES.indexOf(name)}.0/24`;
      for (const [at, name] of NAMES.entries()) {
        const members = ["db", "web"].flatMap((service) =>
          tasks(service)
            .filter((task) => task.agent.hostname === name)
            .map(({ id }, n) => ({
              ...{
                ip: `10.238.${at}.${n + 2}`,
                launch: `${parseTaskId(id).instanceId}.1`,
                service: `/shop/${service}`,
              },
              project: shop.projectName(),
            })),
        );
        const links = NAMES.filter((other) => other !== name).map((other) => [
          subnet(other),
          cut.includes(name) && cut.includes(other) ? "DEAD" : "UP",
        ]);
        const body = {
          ...{ agentId: agent(name).id, hostname: name, machine: name, subnet: subnet(name) },
          ...{ range: "10.238.0.0/15", endpoint: `${agent(name).ip}:51837`, isRouter: false },
          ...{ heard: [], silent: [], members, links: Object.fromEntries(links) },
          doubtedBy: cut.includes(name) ? cut.map(subnet) : [],
          publicKey: `${"ABC"[at].repeat(42)}A=`,
        };
        const { status, text } = await cluster.request("POST", REPORT_PATH, body, { token: "" });
        expect(status, text).toBe(200);
      }
    },
    /** As the router on west reports the app's requests. Without a fault, they succeed again. */
    async reportRequests(fault, extent) {
      shop.isCut = fault !== undefined;
      const faults = fault ? { "/shop/web": fault } : {};
      const body = {
        agentId: agent("west").id,
        hostname: "west",
        faults,
        extents: { "/shop/web": extent },
      };
      const { status, text } = await cluster.request("POST", TRAFFIC_PATH, body, { token: "" });
      expect(status, text).toBe(200);
    },
    projectName: () => projectOf(project.state().services.get("/shop/web").spec),
  };
  if (apps.length > 0) await project.apply(...apps);
  await cluster.advance(120_000);
  return shop;
}
