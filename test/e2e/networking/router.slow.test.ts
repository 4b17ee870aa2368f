import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { routerOf } from "../../../worker/protocol/agents/router.ts";
import type { AppFile } from "../../../worker/protocol/services/app.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { finished, ownResources } from "../../frameworks/reach/balanced.ts";
import { ask } from "../../frameworks/reach/clients.ts";
import { runsAllCases } from "../../support/repetitions.ts";
import { requirement } from "../../support/require.ts";
import { unusedPort } from "../../support/unused-port.ts";
import { launchBrowser } from "../../ui/browser.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  rimrock,
  startAgent,
  startCluster,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
} from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";

afterEach(endEverything);

/** It is slow to listen, has no health check, and dies at once on SIGTERM. */
const SERVER = `
const { VERSION, PORT0, WS } = process.env;
let release;
const server = require("http").createServer(({ url, headers }, response) => {
  if (url === "/hold") return void (release = () => response.end("released"));
  if (url === "/held") return response.end(String(release !== undefined));
  if (url === "/release") release();
  if (url === "/events") response.setHeader("Content-Type", "text/event-stream").write("data: event\\n\\n");
  else response.setHeader("Content-Type", "text/html").end(url === "/cookies" ? "cookies:" + (headers.cookie ?? "") : VERSION);
});
new (require(WS).Server)({ server }).on("connection", (socket) => socket.send("socket"));
setTimeout(() => server.listen(PORT0, "127.0.0.1"), 300);`;

function web(version: string, more: Partial<AppFile> = {}): AppFile {
  const env = { VERSION: version, WS: join(ROOT, "node_modules/ws") };
  const args = [process.execPath, "-e", SERVER];
  return { id: "/shop/web", args, env, cpus: 0.1, mem: 64, portDefinitions: [{}], ...more };
}

function crashesGatewayAt(file: string): string {
  return `if (process.argv[1]?.endsWith("gateway.mjs")) setInterval(() => {
    try { require("fs").unlinkSync(${JSON.stringify(file)}); } catch { return; }
    throw new Error("planted");
  }, 50).unref();`;
}

function routerPortOf(cluster: TestProcess): number {
  return Number(/http:\/\/SERVICE\.localhost:(\d+)/.exec(textOf(cluster))?.[1]);
}

/** The cluster's own agent has no room, so that tasks get ports which no other test uses. */
const ROUTER_ONLY = ["--cpus", "0.01"];

async function addAgent(master: string): Promise<void> {
  const agent = startAgent(master, newFolder(), ["--resources", await ownResources()]);
  await expect.poll(() => textOf(agent)).toContain("registered as");
}

test("a local URL loses no POST in an update, a drain and an outage, and keeps its port", async () => {
  const cluster = await startCluster({ args: ROUTER_ONLY });
  await addAgent(cluster.url);
  const { services } = new Operator({ master: cluster.url });
  const port = routerPortOf(cluster);
  const post = () => ask(port, { method: "POST", headers: { host: "web.shop.localhost" } });
  await finished(services, await services.deploy(web("old")));
  await expect.poll(post).toBe("200 old");

  const answers = new Set<string>();
  let isUpdating = true;
  onTestFinished(() => {
    isUpdating = false;
  });
  const clients = Array.from({ length: 3 }, async () => {
    while (isUpdating) answers.add(await post());
  });
  await finished(services, await services.deploy(web("new")));
  await expect.poll(() => answers.has("200 new")).toBe(true);
  await addAgent(cluster.url);
  await succeed(rimrock(["agent", "drain", "S1", "--wait", "--master", cluster.url]));
  await Promise.all(Array.from({ length: 10 }, async () => answers.add(await post())));
  isUpdating = false;
  await Promise.all(clients);
  expect([...answers]).toEqual(["200 old", "200 new"]);

  process.kill(cluster.pidOf("control-plane"), "SIGSTOP");
  const answer = await post();
  process.kill(cluster.pidOf("control-plane"), "SIGCONT");
  expect(answer).toBe("200 new");

  process.kill(cluster.pid, "SIGINT");
  await cluster.ended;
  const again = await startCluster({ dataDir: cluster.dataDir, args: ROUTER_ONLY });
  expect(routerPortOf(again)).toBe(port);
});

if (runsAllCases)
  test("an agent gains, restarts and loses a router that serves only named hosts", async () => {
    const cluster = await createCluster();
    const operator = new Operator({ master: cluster.url });
    const [folder, port, apiPort] = [newFolder(), await unusedPort(), await unusedPort()];
    const options = ["--resources", `${await ownResources()};disk:100`, "--port", String(apiPort)];
    options.push("--insecure-local", "--reconfiguration-policy", "equal");
    const start = async (env = {}) => {
      const agent = startAgent(cluster.url, folder, options, env);
      await expect.poll(() => textOf(agent)).toContain("registered as");
      const { get_agents } = await operator.ask({ type: "GET_AGENTS" });
      const listed = get_agents?.agents?.map(({ agent_info: it }) => [
        it.id,
        routerOf(it.attributes),
      ]);
      const stop = () => process.kill(agent.pid, "SIGTERM") && agent.ended;
      return { agent, listed, stop };
    };
    const plain = await start();
    await plain.stop();
    const [preload, trigger] = [join(newFolder(), "crash.cjs"), join(newFolder(), "crash")];
    writeFileSync(preload, crashesGatewayAt(trigger));
    const routing = await start({
      RIMROCK_AGENT_ROUTER: `127.0.0.1:${port}`,
      NODE_OPTIONS: `--require=${preload}`,
    });
    const id = plain.listed?.[0]?.[0];
    expect(routing.listed).toEqual([[id, { ip: "127.0.0.1", port, hasLocalNames: false }]]);

    const host = "shop.example.com";
    const constraints = [["rimrock_router", "LIKE", ".+"]];
    await operator.services.deploy(web("hi", { constraints, rimrock: { hosts: [host] } }));
    const get = (path: string, name = host) => ask(port, { path, headers: { host: name } });
    await expect.poll(() => get("/")).toBe("200 hi");
    expect(await get("/", "web.shop.localhost")).toMatch(/^404/);
    expect(await ask(apiPort, { path: "/metrics" })).toMatch(
      /rimrock_agent_router_responses_total\{.*code="2xx".*\} 1\n/,
    );

    writeFileSync(trigger, "");
    await expect
      .poll(() => textOf(routing.agent))
      .toContain("gateway process failed: Error: planted");
    await expect.poll(() => get("/")).toBe("200 hi");

    const held = get("/hold");
    await expect.poll(() => get("/held")).toBe("200 true");
    const [instance] = (await operator.services.instances("/shop/web")).instances;
    expect([await routing.stop(), await get("/")]).toEqual([0, "200 hi"]);
    const restarted = start();
    await expect.poll(() => get("/")).toMatch(/ECONNREFUSED/);
    await ask(Number(instance?.ports[0]), { path: "/release" });
    expect(await held).toBe("200 released");
    expect((await restarted).listed).toEqual([[id, undefined]]);
  });

test("a router that cannot be had is an error that names the option", async () => {
  const port = await unusedPort();
  const squatter = createServer().listen(port, "127.0.0.1");
  onTestFinished(() => void squatter.close());
  await once(squatter, "listening");
  const start = (...args: string[]) =>
    rimrock(["start", "--data", newFolder(), "--port", "0", ...args]);
  const master = `http://127.0.0.1:${await unusedPort()}`;
  const agent = (...args: string[]) => startAgent(master, newFolder(), args);
  for (const [run, message] of [
    [() => start("--router", String(port)), "already in use: choose another with --router"],
    [() => start("--router", "on"), "--router takes a port from 0 to 65535, or off"],
    [() => start("--router", "0", "--agents", "0"), "--router needs an agent"],
    [() => agent("--router", `127.0.0.1:${port}`), "the port is in use; change --router"],
    [() => agent("--router", "8080"), "write one like 127.0.0.1:8080"],
    [() => agent("--router", "0.0.0.0", "--router-local-names"), "needs a loopback address"],
  ] as const) {
    const refused = run();
    expect(await refused.ended).not.toBe(0);
    expect(textOf(refused)).toContain(message);
  }
});

const chromium = requirement("chromium");
const needed = chromium.missing ? chromium : requirement("curl");
const title = "curl and Chromium open a service, whose page cannot act as the operator";

test.skipIf(needed.missing)(needed.title(title), async () => {
  const cluster = await startCluster({ args: ROUTER_ONLY });
  await addAgent(cluster.url);
  const { services } = new Operator({ master: cluster.url });
  await finished(services, await services.deploy(web("hello")));
  const url = `http://web.shop.localhost:${routerPortOf(cluster)}`;
  const curl = await succeed(startProcess("curl", ["-sSf", "--retry", "5", "--noproxy", "*", url]));
  expect(curl.out).toEqual(["hello"]);

  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  // The worst case: the operator has signed in under the service's own name.
  const names = ["127.0.0.1", "localhost", "web.shop.localhost"];
  const origins = names.map((name) => cluster.url.replace("127.0.0.1", name));
  await page.goto(`${origins[2]}/ui/`);
  const token = readFileSync(join(cluster.dataDir, "admin-token"), "utf8").trim();
  await page.evaluate(
    (token) => fetch("/session", { method: "POST", headers: { Authorization: `Bearer ${token}` } }),
    token,
  );
  expect(await page.context().cookies()).toMatchObject([{ domain: "web.shop.localhost" }]);
  await page.goto(`${url}/cookies`);
  expect(await page.locator("body").innerText()).toBe("cookies:");

  const first = (source: string) =>
    page.evaluate(`new Promise((resolve) => { (${source}).onmessage = (e) => resolve(e.data) })`);
  expect(await first(`new WebSocket("ws://" + location.host)`)).toBe("socket");
  expect(await first(`new EventSource("/events")`)).toBe("event");

  for (const origin of origins) {
    const target = `${origin}/v2/apps`;
    const response = page.waitForEvent("popup").then((popup) => popup.locator("body").innerText());
    await page.evaluate(async (action) => {
      const body = JSON.stringify({ id: "/planted", cmd: "true", instances: 0 });
      const options = { method: "POST", mode: "no-cors", credentials: "include", body } as const;
      await fetch(action, options).catch(() => {});
      const form = Object.assign(document.createElement("form"), { action, target: "_blank" });
      document.body.appendChild(Object.assign(form, { method: "POST" })).submit();
    }, target);
    expect(await response).toContain("other websites are not allowed");
  }
  expect((await services.endpoints()).map(({ id }) => id)).toEqual(["/shop/web"]);
});
