import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { caddyDefinition } from "../../../worker/sdk/ingress/caddy.ts";
import { timeOf } from "../../../worker/sdk/ingress/state.ts";
import { hashOf } from "../../../worker/sdk/ingress/tunnel.ts";
import { app, openShell } from "../api/shell.ts";
import type { AgentSpec } from "../support/cluster.ts";
import { TUNNEL_ID, tunnelToken } from "./tunnel-token.ts";

const router = (address = "127.0.0.1:8080", lacks: AgentSpec["lacks"] = []): AgentSpec => ({
  attributes: `rimrock_router:${address}`,
  lacks,
});

async function setUp(agents: readonly AgentSpec[]) {
  const shell = await openShell({ agents, secure: true });
  const ingress = async (line: string, answer?: string) => {
    const result = await shell.start(`ingress ${line}`, { answer }).end();
    await shell.cluster.advance(10_000);
    expect(result.out + result.err).not.toMatch(/eyJ\w/);
    return result;
  };
  const running = async () =>
    (await shell.services.get("rimrock-ingress")).instances
      .flatMap(({ hostname, state }) => (state === "stopped" ? [] : hostname))
      .sort();
  const secrets = async () => (await shell.operator.secrets.list()).secrets ?? [];
  return { ...shell, ingress, running, secrets };
}

test("enable runs cloudflared beside two routers with one address, and can be repeated", async () => {
  const { cluster, ingress, running, deploy, services, secrets } = await setUp([
    {},
    router("127.0.0.1:9090"),
    router("127.0.0.1:8080", ["docker", "images"]),
    router("0.0.0.0:8080"),
    router(),
  ]);
  const pasted = `sudo cloudflared service install ${tunnelToken("one")}\n`;
  const { code, out } = await ingress("enable --domain Example.com", pasted);
  expect(code).toBe(0);
  expect(out).toContain("hostname *.example.com, service http://127.0.0.1:8080");
  expect(out).toContain(`CNAME *.example.com, target ${TUNNEL_ID}.cfargotunnel.com, proxied`);
  expect(await running()).toEqual(["agent-4", "agent-5"]);
  for (const answer of ["\n", pasted]) {
    const again = await ingress("enable", answer);
    expect(again.out).toContain("No changes");
    expect(again.out).toContain(`*.example.com, target ${TUNNEL_ID}`);
  }
  expect([cluster.tasks().length, await secrets()]).toMatchObject([2, [{ version: 1 }]]);

  expect((await ingress("enable", `${tunnelToken("two")}\n`)).out).toContain("keeping at least 1");
  expect(await running()).toEqual(["agent-4", "agent-5"]);
  expect(await services.get("rimrock-ingress")).toMatchObject({ counts: { outdated: 0 } });
  expect(await secrets()).toMatchObject([{ version: 2 }]);

  await deploy(app("web", { rimrock: { hosts: ["web.example.com"] } }));
  expect((await services.get("web")).urls).toEqual(["https://web.example.com"]);
  expect(await ingress("status")).toMatchObject({
    code: 0,
    out: expect.stringMatching(/^ingress is connected\n.*2 of 2.*hosts +web\.example\.com/s),
  });
  expect((await ingress("disable --dry-run")).out).toContain("would remove");
  expect((await ingress("disable")).out).toContain("removed service /rimrock-ingress and secret");
  expect(await secrets()).toEqual([]);
  expect(await ingress("status --json")).toMatchObject({ code: 1, out: '{"state":"disabled"}\n' });
  expect((await ingress("disable")).out).toContain("already disabled");
});

test("with one router and no images, one instance runs the machine's program", async () => {
  const { cluster, ingress, running, services } = await setUp([
    router("10.0.0.1:80", ["docker", "images"]),
  ]);
  cluster.onLaunch = (task) => task.run();
  const { err, out } = await ingress("enable --json", `${tunnelToken("one")}\n`);
  expect(err).toMatch(/must be installed.*only one suitable machine/s);
  expect(JSON.parse(out).cloudflare.route.service).toBe("http://10.0.0.1:80");
  expect(await running()).toEqual(["agent-1"]);
  expect(await services.definition("rimrock-ingress")).toMatchObject({
    args: ["cloudflared", "tunnel", "--no-autoupdate", "--metrics", "127.0.0.1:20246", "run"],
  });
  expect((await ingress("status")).code).toBe(1);
});

test("a dry run and a refused command store nothing", async () => {
  const { cluster, ingress, deploy, secrets, services } = await setUp([{}]);
  const token = `${tunnelToken("one")}\n`;
  expect((await ingress("enable", token)).err).toContain("--router 127.0.0.1:8080");
  await cluster.addAgent({ ...router(), resources: "cpus:0.1;mem:64" });
  expect((await ingress("enable", token)).err).toMatch(/Insufficient.*would be rejected/s);
  await cluster.addAgent(router());
  await cluster.addAgent(router());
  expect(await ingress("enable --dry-run")).toMatchObject({ code: 0 });
  expect((await ingress("enable --dry-run --from-file -", token)).out).toContain(TUNNEL_ID);
  expect((await ingress("enable", "\n")).err).toContain("is empty");
  for (const bad of [token.slice(0, 40), btoa("null"), btoa('{"a":"","s":"","t":"x"}'), "key"])
    expect((await ingress("enable", `${bad}\n`)).err).toContain("not a tunnel token");
  for (const flags of ["--domain https://a.b", "--image a --program b", `--from-file ${token}`])
    expect((await ingress(`enable ${flags.trim()}`, token)).code).toBe(2);
  expect((await services.list()).count).toBe(0);

  await deploy(app("rimrock-ingress"));
  for (const verb of ["enable", "disable"])
    expect((await ingress(verb, token)).err).toContain("was not created by");
  await deploy(app("rimrock-ingress", { labels: { "ingress.router": "127.0.0.1:8080" } }));
  expect((await ingress("enable", token)).err).toContain("exists without its secret");
  expect(await secrets()).toEqual([]);
});

test.for([
  ["--acme", "--acme needs --email"],
  ["--acme --email {env.HOME}@a.example", "--acme needs --email"],
  ["--email a@b.example", "need --acme"],
  ["--acme --email a@b.example --acme-directory http://ca", "starts with https://"],
  ["--acme --email a@b.example --domain b.example", "either Caddy"],
  ["--acme --email a@b.example", "agents of agent-2 are too old to share certificates"],
  ["--acme --email a@b.example --agent agent-1 --agent agent-5", "cannot run on agent-5"],
  ["--acme --email a@b.example --agent agent-3", "on agent-3 has a router on loopback"],
  ["--acme --email a@b.example --agent agent-4", "apart from the ports 80 and 443"],
  ["--certificate tls --agent agent-1", "there is no secret tls"],
])("enable %s changes nothing", async ([flags, message]) => {
  const routers = [
    router(),
    router(undefined, ["projects"]),
    router("10.0.0.1:8080"),
    router("0.0.0.0:80"),
    router("127.0.0.1:9090"),
  ];
  const { ingress, cluster, secrets } = await setUp(routers);
  expect((await ingress(`enable ${flags}`)).err).toContain(message);
  expect([cluster.tasks(), await secrets()]).toEqual([[], []]);
});

test("Caddy keeps its settings, and leaves its certificates behind only with --anyway", async () => {
  const { ingress, running, secrets, deploy } = await setUp([router(), router()]);
  expect((await ingress("enable --acme --email a@b.example --agent agent-2")).code).toBe(0);
  expect(await running()).toEqual(["agent-2"]);
  expect((await ingress("enable")).out).toContain("No changes");
  const rival = app("/shop/web", {
    networks: [{ name: "rimrock-private" }],
    ports: [{ port: 80, hostPort: 0 }],
    rimrock: { publish: [{ port: 443, containerPort: 80 }] },
  });
  expect((await deploy(rival)).err).toContain("443/tcp, because /rimrock-ingress does");
  expect((await ingress("enable --agent agent-1")).err).toContain(
    "--agent agent-1 --agent agent-2",
  );
  expect(await running()).toEqual(["agent-2"]);
  expect((await ingress("enable --agent agent-1 --anyway")).err).toContain(
    "whenever agent-1 is down",
  );
  expect(await running()).toEqual(["agent-1"]);
  await ingress("disable");
  expect(await secrets()).toEqual([]);
});

const ACME = "enable --acme --email a@b.example";

test("Caddy runs on every suitable machine, and a plan stores no secret", async () => {
  const routers = [router(), router("0.0.0.0:8080"), router("127.0.0.1:9090"), {}];
  const { cluster, ingress, running, secrets } = await setUp(routers);
  expect(await ingress(`${ACME} --plan`)).toMatchObject({ code: 0 });
  expect(await secrets()).toEqual([]);
  expect((await ingress(ACME)).err).toContain("Caddy cannot run on agent-3");
  expect(await running()).toEqual(["agent-1", "agent-2"]);
  const stored = await secrets();
  expect((await ingress("enable")).out).toContain("No changes");
  await cluster.addAgent(router());
  await ingress("enable");
  await cluster.advance(60_000);
  expect(await running()).toEqual(["agent-1", "agent-2", "agent-5"]);
  expect(await secrets()).toEqual(stored);
  await ingress("disable");
  expect(await secrets()).toEqual([]);
});

test("an update of Caddy stops one machine at a time", async () => {
  const { cluster, ingress, services, start } = await setUp([
    router(),
    router(),
    router(),
    router(),
  ]);
  await ingress(ACME);
  await cluster.advance(60_000);
  // A replacement that is ready at once would fall between two samples.
  const launch = cluster.onLaunch;
  cluster.onLaunch = (task) => cluster.plane.clock.after(2_000, () => launch(task));
  await start("ingress enable --image caddy:2").end();
  const seen = [];
  for (let step = 0; step < 200; step++) {
    seen.push((await services.get("rimrock-ingress")).counts);
    await cluster.advance(500);
  }
  expect(Math.min(...seen.map(({ ready }) => ready))).toBe(3);
  expect(seen.at(-1)).toMatchObject({ ready: 4, outdated: 0 });
});

test("a machine that is down keeps its Caddy, and does not hold up an update", async () => {
  const { cluster, ingress, services } = await setUp([router(), router()]);
  await ingress(ACME);
  await cluster.advance(60_000);
  cluster.agents[0].disconnect();
  await cluster.advance(200_000);
  expect((await ingress("enable")).out).toContain("No changes");
  expect((await ingress("status")).out).toMatch(/agent-1 +unreachable.*\s+agent-2 +running/);
  await ingress("enable --image caddy:2");
  await cluster.advance(60_000);
  const { instances, deployment } = await services.get("rimrock-ingress");
  expect(instances.filter(({ outdated }) => !outdated)).toMatchObject([
    { hostname: "agent-2", state: "running" },
  ]);
  expect(deployment).toBeUndefined();
});

test("a drained machine does not hold up an update, and its Caddy returns with it", async () => {
  const { cluster, ingress, services, start } = await setUp([router(), router()]);
  const step = async (line: string) => {
    expect(await start(line).end()).toMatchObject({ code: 0 });
    await cluster.advance(60_000);
    return await services.get("rimrock-ingress");
  };
  await step(`ingress ${ACME}`);
  expect((await step("agent drain agent-1 --yes")).counts.ready).toBe(1);
  expect((await ingress("enable")).out).toContain("No changes");
  const { deployment, counts } = await step("ingress enable --image caddy:2");
  expect([deployment, counts.ready]).toEqual([undefined, 1]);
  expect((await step("agent reactivate agent-1")).counts).toMatchObject({ ready: 2, outdated: 0 });
});

test("--wait waits for an added machine, and names one on which Caddy does not start", async () => {
  const { ingress, start } = await setUp([
    router(),
    router(),
    { ...router(), resources: "cpus:0.1;mem:64" },
  ]);
  expect((await ingress(`${ACME} --agent agent-1 --agent agent-2 --wait`)).code).toBe(0);
  const { code, err } = await start(
    "ingress enable --agent agent-1 --agent agent-2 --agent agent-3 --timeout 20s",
  ).end();
  expect([code, err]).toEqual([124, expect.stringContaining("not ready on agent-3")]);
});

test("one machine needs neither a new agent nor the shared secret", async () => {
  const { ingress, running, secrets } = await setUp([router(undefined, ["projects"])]);
  expect((await ingress(ACME)).code).toBe(0);
  expect(await running()).toEqual(["agent-1"]);
  expect((await secrets()).map(({ name }) => name)).toEqual(["rimrock-ingress-token"]);
});

test("a rollback to the released ingress keeps the Caddy that the DNS records lead to", async () => {
  const { cluster, ingress, running, deploy, start } = await setUp([router(), router()]);
  const released = readFileSync("test/compat/releases/88ec2754-ingress.json", "utf8");
  await start("secret set rimrock-ingress-token", { answer: "caddy" }).end();
  const definition = JSON.parse(released.replaceAll("node1", "agent-1"));
  expect((await deploy(definition)).code).toBe(0);
  await cluster.advance(60_000);
  await ingress("enable --agent agent-1 --agent agent-2");
  await cluster.advance(60_000);
  // A scale-down would usually choose the instance that started last.
  cluster
    .tasks()
    .findLast((it) => it.agent === cluster.agents[0])
    ?.end();
  await cluster.advance(60_000);
  expect(await running()).toEqual(["agent-1", "agent-2"]);
  expect((await deploy(definition)).code).toBe(0);
  await cluster.advance(60_000);
  expect(await running()).toEqual(["agent-1"]);
});

test("a machine on which Caddy keeps crashing delays the others' restarts only briefly", async () => {
  const { cluster, ingress, services } = await setUp([router(), router()]);
  await ingress(ACME);
  await cluster.advance(120_000);
  const broken = await cluster.addAgent(router());
  const launch = cluster.onLaunch;
  cluster.onLaunch = (task) => (task.agent === broken ? task.end() : launch(task));
  await ingress("enable");
  await cluster.advance(60_000);
  cluster
    .tasks()
    .findLast((it) => it.agent === cluster.agents[0])
    ?.end();
  await cluster.advance(30_000);
  expect((await services.get("rimrock-ingress")).counts.ready).toBe(2);
});

test("hashes and Caddy's definition are those of release 0.2.0, so that nothing restarts", () => {
  const settings = { router: "127.0.0.1:8080", agent: "*", machines: "a,b" };
  const definition = caddyDefinition(
    { ...settings, email: "jörg@example.com", certificates: "site" },
    { versions: ["0123456789ab"], hasKey: true },
  );
  const texts = [
    "",
    `site 2 ${timeOf(1_772_359_200.5)}`,
    `zertifikat-ü 1 ${timeOf(1)}`,
    `eyJ${"a".repeat(180)}`,
    JSON.stringify(definition),
  ];
  expect(texts.map(hashOf).join(" ")).toBe(
    "e3b0c44298fc aa2e493dc91e acaa33786233 7f83bde7340c 907f9141bb16",
  );
});
