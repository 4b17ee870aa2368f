import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, onTestFailed, onTestFinished, test } from "vitest";
import { adminTokenPath } from "../../../agent/dev/root-secret.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import {
  endEverything,
  killAndAwaitRestart,
  newFolder,
  rimrock,
  startAgent,
  startCluster,
  textOf,
} from "../../e2e/harness.ts";
import { createCluster } from "../../e2e/shared-cluster.ts";
import { requirement } from "../../support/require.ts";
import { unusedPort } from "../../support/unused-port.ts";
import { finished, Load, ownResources, startHaproxy, webApp } from "./balanced.ts";
import { ask, dig } from "./clients.ts";

afterEach(endEverything);

/** Many times what a reload takes, even on a busy machine. */
const drainSeconds = 6;
const patiently = { timeout: 60_000, interval: 100 };

/** A closed cluster: the agent has only its key, and the proxy a viewer's token. */
async function setUp() {
  const cluster = await startCluster({ agents: 0, env: { RIMROCK_OPEN: "no" } });
  const token = readFileSync(adminTokenPath(cluster.dataDir), "utf8").trim();
  const operator = new Operator({ master: cluster.url, credentials: { token } });
  const newToken = async (terms: object): Promise<string> =>
    JSON.parse(
      await operator.json({ method: "POST", path: "/tokens", body: JSON.stringify(terms) }),
    ).token;
  const dnsPort = await unusedPort();
  const agent = startAgent(cluster.url, newFolder(), [
    ...["--join", await newToken({ kind: "join" }), "--resources", await ownResources()],
    ...["--dns", `127.0.0.1:${dnsPort}`],
  ]);
  const RIMROCK_TOKEN = await newToken({ kind: "viewer", principal: "proxy" });
  const proxy = startHaproxy({ RIMROCK_MASTER: cluster.url, RIMROCK_TOKEN });
  onTestFailed(() => console.error([cluster, agent, proxy].map(textOf).join("\n")));
  await expect.poll(() => textOf(agent), patiently).toContain("registered as");
  const records = () => dig(dnsPort, "+short _http._web._tcp.marathon.mesos SRV");
  return { cluster, services: operator.services, agent, dnsPort, proxy, records };
}

const proxies = requirement("proxies");
const needed = proxies.missing ? proxies : requirement("dig");
const title = "an update, kill -9 of the control plane and a scale-down lose no request";

test.skipIf(needed.missing)(needed.title(title), async () => {
  const { cluster, services, agent, dnsPort, proxy, records } = await setUp();
  const port = await unusedPort();
  await finished(services, await services.deploy(webApp({ version: "old", port, drainSeconds })));
  await expect.poll(() => ask(port), patiently).toBe("200 old");
  await expect.poll(records, patiently).toHaveLength(3);
  const load = new Load(port, 6);
  onTestFinished(() => load.stop());

  const gate = join(newFolder(), "gate");
  const update = await services.deploy(webApp({ version: "new", port, drainSeconds, gate }));
  const instances = async () => (await services.instances("/web")).instances;
  const healthy = async () => (await instances()).filter(({ tasks }) => tasks[0]?.healthy);
  await expect.poll(healthy, patiently).toHaveLength(6);
  expect((await services.endpoints())[0]?.instances).toHaveLength(3);
  writeFileSync(gate, "");
  // The first new instance serves, so an old one is draining.
  await expect.poll(() => load.answers.has("200 new"), patiently).toBe(true);
  await killAndAwaitRestart(cluster, "control-plane");
  expect(await records()).not.toEqual([]);
  await finished(services, update);

  await finished(services, await services.scale("/web", 1));
  await expect.poll(instances, patiently).toHaveLength(1);
  await load.stop();
  expect(Object.fromEntries(load.answers)).toEqual({
    "200 old": expect.any(Number),
    "200 new": expect.any(Number),
  });
  const left = (await instances())[0]?.ports[0];
  expect(proxy.configuration().match(/\d+ check/g)).toEqual([`${left} check`]);
  await expect.poll(records, patiently).toEqual([`0 1 ${left} 127-0-0-1.ip.mesos.`]);

  // Without a control plane, only the agent's own copy can deny a name.
  expect(textOf(agent)).not.toContain("DNS reads them instead");
  process.kill(cluster.pidOf("control-plane"), "SIGSTOP");
  const unknown = await dig(dnsPort, "other.marathon.mesos").finally(() =>
    process.kill(cluster.pidOf("control-plane"), "SIGCONT"),
  );
  expect(unknown.join()).toContain("NXDOMAIN");
});

const drainTitle = "a drain of the machine with both instances loses no request";

test.skipIf(proxies.missing)(proxies.title(drainTitle), async () => {
  const cluster = await createCluster();
  const { services } = new Operator({ master: cluster.url });
  const env = { RIMROCK_MASTER: cluster.url };
  const addAgent = async (hostname: string) => {
    const options = ["--hostname", hostname, "--resources", await ownResources()];
    const agent = startAgent(cluster.url, newFolder(), ["--ip", "127.0.0.1", ...options]);
    await expect.poll(() => textOf(agent), patiently).toContain("registered as");
  };
  await addAgent("127.0.0.1");
  startHaproxy(env);
  const port = await unusedPort();
  const web = { ...webApp({ version: "web", port, drainSeconds }), instances: 2 };
  await finished(services, await services.deploy(web));
  await addAgent("localhost");
  await expect.poll(() => ask(port), patiently).toBe("200 web");
  const load = new Load(port, 6);
  onTestFinished(() => load.stop());

  const drain = rimrock(["agent", "drain", "S0", "--wait"], { env });
  await expect.poll(() => textOf(drain), patiently).toContain("(S0) is drained");
  await load.stop();
  expect([...load.answers.keys()]).toEqual(["200 web"]);
  expect((await services.instances("/web")).instances).toMatchObject(
    Array(2).fill({ state: "running", hostname: "localhost" }),
  );
});
