/** The files of docs/self-hosting, with real proxies. Only names, ports and paths are replaced. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { userInfo } from "node:os";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { afterEach, describe, expect, onTestFinished, test } from "vitest";
import { makeAuthority } from "../../support/authority.ts";
import { runsAllCases, sample } from "../../support/repetitions.ts";
import { requirement } from "../../support/require.ts";
import { says } from "../closed-deployment.ts";
import {
  endEverything,
  freePort,
  newFolder,
  ROOT,
  startAgent,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
  until,
} from "../harness.ts";

afterEach(endEverything);

const FILES = join(ROOT, "docs/self-hosting");
const CLIENT = "127.0.0.7";
const tools = requirement("server-tools");

/** A server that is set up as the guide says, below a temporary folder. */
async function newServer(proxy: "caddy" | "nginx") {
  const root = newFolder();
  const [port, tlsPort] = [await freePort(), await freePort()];
  const { caFile } = makeAuthority(root, "localhost");
  const local = (text: string): string =>
    text
      .replaceAll(/\/(?:usr\/local\/bin|var\/lib|var\/backups|etc\/rimrock-server)/g, `${root}$&`)
      .replaceAll(/(?<=[: ])5050/g, String(port));
  const read = (name: string): string => local(readFileSync(join(FILES, name), "utf8"));
  const write = (path: string, text: string): string => {
    mkdirSync(join(root, path, ".."), { recursive: true });
    writeFileSync(join(root, path), text);
    return join(root, path);
  };
  const launcher = `#!/bin/sh\nexec ${process.execPath} ${ROOT}/agent/bin/rimrock.mjs "$@"\n`;
  chmodSync(write("usr/local/bin/rimrock", launcher), 0o755);
  chmodSync(write("usr/local/bin/rimrock-export", read("rimrock-export")), 0o755);
  write("etc/rimrock-server/server.env", read("server.env"));
  write("etc/rimrock-server/passphrase", "a passphrase of the test\n");
  const PATH = `${root}/usr/local/bin:${process.env.PATH}:/usr/sbin`;
  const run = (line: string, env: object = {}): TestProcess =>
    startProcess("sh", ["-c", `exec ${line}`], { env: { PATH, HOME: root, ...env } });
  const runUnit = (name: string, key = "ExecStart"): TestProcess => {
    const values = (key: string) => read(name).match(RegExp(`(?<=^${key}=).*`, "gm")) ?? [];
    const files = values("EnvironmentFile").map((path) => readFileSync(path, "utf8"));
    return run(values(key).join(), parseEnv([...values("Environment"), ...files].join("\n")));
  };
  const url = `https://localhost:${tlsPort}`;
  const tokenFile = local("/var/lib/rimrock-server/admin-token");
  const proxyCommands = {
    caddy: () => {
      const options = "{\nadmin off\nauto_https off\n}\n";
      const site = `localhost:${tlsPort} {\nbind 127.0.0.1\ntls ${root}/server.pem ${root}/server.key`;
      const text = options + read("Caddyfile").replace("rimrock.example.com {", site);
      return `caddy run --config ${write("Caddyfile", text)}`;
    },
    nginx: () => {
      const site = read("nginx.conf")
        .replace("listen 443", `listen 127.0.0.1:${tlsPort}`)
        .replace(/\S+fullchain.pem/, `${root}/server.pem`)
        .replace(/\S+privkey.pem/, `${root}/server.key`);
      const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map((name) => `${name}_temp_path ${root}/${name};`)
        .join("");
      const text = `daemon off; pid ${root}/pid; events {} http { access_log off; ${paths} ${site} }`;
      return `nginx -e stderr -c ${write("nginx.conf", text)}`;
    },
  };
  const curl = (path: string, flags = ""): TestProcess =>
    run(`curl -sS --cacert ${caFile} -4 --interface ${CLIENT} ${flags} '${url}${path}'`);
  const cli = async (line: string): Promise<string> => {
    const env = { RIMROCK_MASTER: url, RIMROCK_CA: caFile, RIMROCK_TOKEN_FILE: tokenFile };
    return (await succeed(run(`rimrock ${line}`, env))).out.join("\n");
  };
  return {
    ...{ root, url, port, caFile, local, read, write, run, runUnit, curl, cli },
    asAdmin: () => `-H 'Authorization: Bearer ${readFileSync(tokenFile, "utf8").trim()}'`,
    async start(): Promise<TestProcess> {
      const started = runUnit("rimrock-server.service");
      await says(started, /Ctrl-C/);
      await succeed(runUnit("rimrock-server.service", "ExecStartPost"));
      return started;
    },
    async startProxy(): Promise<TestProcess> {
      const started = run(proxyCommands[proxy]());
      await until(async () => (await curl("/health", "-f").ended) === 0, {
        what: () => `${proxy} serves:\n${textOf(started)}`,
      });
      return started;
    },
    async join(): Promise<TestProcess> {
      const flags = ["--ca", caFile, "--join", await cli("token create --kind join")];
      return startAgent(url, newFolder(), [...flags, "--resources", "cpus:1;mem:512"]);
    },
  };
}

const output = async (started: TestProcess): Promise<string> => textOf(await succeed(started));

async function kill(started: TestProcess): Promise<void> {
  process.kill(-started.pid, "SIGKILL");
  await started.ended;
}

/** Serves only the discovery document of an OpenID Connect provider. Returns its URL. */
async function startIssuer(): Promise<string> {
  const server = createServer((_request, response) => {
    const endpoints = { authorization_endpoint: `${issuer}/auth`, jwks_uri: `${issuer}/keys` };
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify({ issuer, ...endpoints, token_endpoint: `${issuer}/token` }));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return issuer;
}

describe.skipIf(tools.missing)(tools.title("the self-hosting guide"), () => {
  test.each(sample(1, ["caddy", "nginx"] as const))(
    "serves agents and users behind %s",
    async (name) => {
      const server = await newServer(name);
      const { url, curl, cli, asAdmin } = server;
      await server.start();
      const proxy = await server.startProxy();
      expect(await output(curl("/state", "-i"))).toMatch(/^HTTP\S+ 401/);
      expect(await output(curl("/agent/install"))).toContain(`control_plane='${url}'`);
      const agent = await server.join();
      expect(await cli("run -- echo through the proxy")).toContain("through the proxy");
      expect(textOf(agent)).not.toContain("cannot open a WebSocket");

      // Larger than nginx's default limit.
      const weights = '[{"role":"a","weight":2}]'.padEnd(2_000_000);
      const forged = "-H 'X-Forwarded-For: 192.0.2.1' -H 'CF-Connecting-IP: 192.0.2.1'";
      const body = `-X PUT --json @${server.write("weights", weights)}`;
      await succeed(curl("/weights", `-f ${asAdmin()} ${forged} ${body}`));
      const [entry] = JSON.parse(await cli("audit --limit 1 --json"));
      expect(entry).toMatchObject({ source: CLIENT });

      const page = `-A Mozilla/5.0 -H 'Origin: ${url}' -H 'Sec-Fetch-Site: same-origin'`;
      const jar = join(server.root, "cookies");
      const session = curl("/session", `-fi -X POST -c ${jar} ${page} ${asAdmin()}`);
      expect(await output(session)).toMatch(/set-cookie: __Host-.*Secure/i);
      expect(await output(curl("/whoami", `-f -b ${jar} ${page}`))).toContain('"admin"');
      const byName = "curl -fsS -A Mozilla/5.0 -H 'Host: rimrock.example.com'";
      await succeed(server.run(`${byName} http://127.0.0.1:${server.port}/ui/`));
      const rule = "--claim sub=a --kind viewer --principal a";
      await cli(`issuer set idp --issuer ${await startIssuer()} --audience ui --browser ${rule}`);
      expect(await output(curl("/session/begin?issuer=idp", `-i ${page}`))).toContain(
        `redirect_uri=${encodeURIComponent(`${url}/session/callback`)}`,
      );

      const subscribe = { framework_info: { user: "", name: "streamed" } };
      const call = `--json '${JSON.stringify({ type: "SUBSCRIBE", subscribe })}'`;
      const stream = curl("/api/v1/scheduler", `-N ${asAdmin()} ${call}`);
      await says(stream, /SUBSCRIBED/);
      await kill(proxy);
      await server.startProxy();
      const frameworks = async () => JSON.parse(await output(curl("/frameworks", asAdmin())));
      await expect
        .poll(async () => (await frameworks()).frameworks, { timeout: 45_000 })
        .toContainEqual(expect.objectContaining({ name: "streamed", connected: false }));
    },
  );

  if (runsAllCases)
    test("an export on a new server brings back secrets, services and the agent", async () => {
      const server = await newServer("nginx");
      const { cli, local, runUnit } = server;
      const first = await server.start();
      const proxy = await server.startProxy();
      await server.join();
      await cli("cluster create blue");
      await cli(`secret set db <${server.write("secret", "hunter2")}`);
      const service = server.write(
        "web.json",
        '{"id":"/web","cmd":"sleep 600","cpus":0.1,"mem":32}',
      );
      await cli(`apply ${service}`);
      const tasks = () => cli("task list -o '{{.id}} {{.state}}'");
      await expect.poll(tasks, { timeout: 45_000 }).toMatch(/running/i);
      const running = await tasks();

      const folder = local("/var/backups/rimrock/default");
      const old = Array.from({ length: 28 }, (_, at) => `200001${at + 10}T000000Z.backup`);
      for (const name of old) server.write(`var/backups/rimrock/default/${name}`, "");
      server.write(`var/backups/rimrock/default/${old[0]}.blobs/layer`, "");
      server.write("model.bin", randomBytes(1_500_000).toString("base64"));
      const job = { name: "score", command: "wc -c model.bin", cpus: 0.1, files: ["model.bin"] };
      await cli(`job create ${server.write("job.json", JSON.stringify(job))}`);
      await succeed(runUnit("rimrock-export.service"));
      const kept = readdirSync(folder).sort();
      expect(kept).toEqual([
        ...old.slice(1),
        expect.stringMatching(/^2\d+T\d+Z\.backup$/),
        `${kept.at(-2)}.blobs`,
      ]);
      expect(readdirSync(local("/var/backups/rimrock/blue"))).toHaveLength(1);
      const failing = server.run(`rimrock-export ${join(folder, "..")} /missing 1`, {
        RIMROCK_MASTER: `http://127.0.0.1:${server.port}`,
        RIMROCK_TOKEN_FILE: local("/var/lib/rimrock-server/admin-token"),
      });
      expect([await failing.ended, readdirSync(folder).sort()]).toEqual([1, kept]);
      expect(await server.run(`rimrock-export ${folder} /missing 0`).ended).toBe(2);

      await kill(proxy);
      first.child.kill("SIGTERM");
      await succeed(first);
      await succeed(server.run(local("rm -r /var/lib/rimrock-server")));
      await server.start();
      const guide = readFileSync(join(ROOT, "docs/guides/self-hosting.md"), "utf8");
      const restore = local(/^ +export RIMROCK_MASTER.*\n.*/m.exec(guide)?.[0] ?? "false")
        .replace("PASSPHRASE_FILE", local("/etc/rimrock-server/passphrase"))
        .replace("EXPORT_FILE", `${folder}/${kept.at(-2)}`);
      await succeed(server.run(`sh -e ${server.write("restore", restore)}`));
      await server.startProxy();
      expect(await cli("run --secret DB=db -- printenv DB")).toContain("hunter2");
      await cli("job run score --wait");
      expect(await tasks()).toContain(running);
      expect(await cli("service list -o name")).toBe("/web");
    });

  test("systemd accepts the units, and logrotate rotates the logs", async () => {
    const { read, write, run } = await newServer("nginx");
    const names = readdirSync(FILES).filter((name) => /\.(?:service|timer)$/.test(name));
    const units = names.map((name) => write(`units/${name}`, read(name)));
    expect(units).toHaveLength(3);
    expect(await output(run(`systemd-analyze verify ${units.join(" ")}`))).not.toContain("rimrock");
    const log = write("var/lib/rimrock-server/logs/control-plane.log", "a line\n");
    const { uid, gid } = userInfo();
    const settings = read("logrotate.conf").replace("su rimrock rimrock", `su ${uid} ${gid}`);
    await succeed(run(`logrotate -f -s /dev/null ${write("logrotate.conf", settings)}`));
    expect([readFileSync(log, "utf8"), existsSync(`${log}.1.gz`)]).toEqual(["", true]);
  });
});
