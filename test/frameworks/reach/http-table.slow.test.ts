import { writeFileSync } from "node:fs";
import { get } from "node:http";
import { connect, createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterEach, describe, expect, onTestFinished, test } from "vitest";
import { proxyConfiguration } from "../../../agent/cli/commands/service/proxy/routes.ts";
import { Servers } from "../../../agent/gateway/servers.ts";
import { SYSTEM_PATH } from "../../../agent/system/programs.ts";
import { checkOf } from "../../../agent/task-checks/definition.ts";
import { checkHttp } from "../../../agent/task-checks/network.ts";
import type { ServiceEndpoints } from "../../../worker/protocol/services/endpoints.ts";
import { listen } from "../../agent/router/scene.ts";
import { endEverything, newFolder, startProcess, textOf, until } from "../../e2e/harness.ts";
import { requirement } from "../../support/require.ts";
import { unusedPort } from "../../support/unused-port.ts";
import { ask } from "./clients.ts";
import { FORWARDED, HOST, type ProxyName, REQUESTS, RESPONSES } from "./http-table.ts";
import { contained, programs } from "./proxy-programs.ts";
import { sample } from "./sample.ts";

afterEach(endEverything);

const ip = "127.0.0.1";
const BALANCER = "127.0.0.2";
const trust = { proxies: [BALANCER], headers: ["x-forwarded-host", "x-real-ip"] };
/** As the source of connections to loopback, it stands for another machine. */
const stranger = Object.values(networkInterfaces())
  .flat()
  .find((it) => it?.family === "IPv4" && !it.internal)?.address;

/** The path `/N` gets row N of the responses. */
function instance(onHead: (head: string) => void = () => {}): Promise<number> {
  const usual = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
  return listen(
    createServer((socket) =>
      socket.once("data", (head) => {
        onHead(String(head));
        socket.end(RESPONSES[Number(/^GET \/(\d+)/.exec(String(head))?.[1])]?.[1] ?? usual);
      }),
    ),
  );
}

async function startProxy(name: ProxyName, services: readonly ServiceEndpoints[]): Promise<number> {
  const port = await unusedPort();
  const other = programs.find((it) => it.name === name);
  if (other === undefined) {
    const servers = new Servers();
    onTestFinished(() => servers.close());
    const change = { changed: services.map((service) => ({ ...service, service })), removed: [] };
    await servers.serve({
      type: "UPDATE",
      settings: { trust },
      services: { change, isWhole: true },
    });
    await servers.serve({ type: "LISTEN", role: "router", address: { ip, port } });
    return port;
  }
  const cwd = newFolder();
  const options = { bind: ip, httpPort: port, ports: { from: 1, to: 1 }, isFragment: false, trust };
  writeFileSync(
    join(cwd, "config"),
    contained(proxyConfiguration(other.program, services, options).text),
  );
  const env = { PATH: SYSTEM_PATH, XDG_DATA_HOME: cwd };
  const proxy = startProcess("sh", ["-c", other.run], { cwd, env });
  await until(async () => (await ask(port)).startsWith("503"), { what: () => textOf(proxy) });
  expect(textOf(proxy)).not.toMatch(/\[warn(ing)?\]/i);
  return port;
}

function receive(port: number, path: string): Promise<string> {
  return new Promise<string>((resolve, reject) => {
    const statuses: unknown[] = [];
    const headers = { host: HOST };
    get({ host: ip, port, path, headers, agent: false }, (response) =>
      text(response).then(
        (body) => resolve([...statuses, response.statusCode, body].join(" ")),
        reject,
      ),
    )
      .on("information", ({ statusCode }) => statuses.push(statusCode))
      .on("error", reject);
  }).catch(String);
}

async function followsTable(proxy: ProxyName): Promise<void> {
  let seen = "";
  const paths = {
    site: "/",
    api: "/api",
    docs: "/docs/",
    label: "/label",
    bare: "/two",
    slash: "/two/",
  };
  const services = Object.entries(paths).map(async ([name, path]) => {
    const port = await instance((head) => {
      seen = `${name} ${head}`;
    });
    const isTextPrefix = name === "label" || undefined;
    return sample(`/${name}`, [{ ip, port }], {
      routes: [{ host: HOST, path, port: 0, isTextPrefix }],
    });
  });
  const port = await startProxy(proxy, await Promise.all(services));
  const send = async (bytes: string, localAddress = ip): Promise<string> => {
    seen = "";
    const socket = connect({ host: ip, port, localAddress });
    socket.write(bytes);
    return `${(await text(socket)).slice(9, 12)} ${seen}`;
  };
  for (const [name, bytes, gets, except] of REQUESTS)
    expect.soft(await send(bytes), `a request with ${name}`).toMatch(except?.[proxy] ?? gets);
  for (const [from, clients, host, proto, ...more] of [
    [ip, `192.0.2.7, ${ip}`, HOST, "https"],
    [BALANCER, `192.0.2.7, ${BALANCER}`, "10.0.0.1", "https", "x-real-ip: 10.0.0.1"],
    ...(stranger ? [[stranger, stranger, HOST, "http"]] : []),
  ]) {
    const lines = (await send(FORWARDED, from))
      .toLowerCase()
      .match(/^.*(forwarded|10\.0\.0\.1).*/gm);
    expect
      .soft(lines?.sort(), `from ${from}`)
      .toEqual([
        `x-forwarded-for: ${clients}`,
        `x-forwarded-host: ${host}`,
        `x-forwarded-proto: ${proto}`,
        ...more,
      ]);
  }
  // Together, because Caddy repeats a request for 5 s if the response is invalid.
  await Promise.all(
    RESPONSES.map(async ([name, , gets, except], row) =>
      expect
        .soft(await receive(port, `/${row}`), `a response with ${name}`)
        .toMatch(except?.[proxy] ?? gets),
    ),
  );
}

test("the router follows the table", () => followsTable("router"));

const needed = requirement("proxies");
describe.skipIf(needed.missing)(needed.title("the generated file"), () => {
  test.each(["HAProxy", "nginx", "Caddy"] as const)("makes %s follow the table", followsTable);
});

test("every kind of check reads the final status of each response", async () => {
  const port = await instance();
  for (const [row, [name, , gets]] of RESPONSES.entries()) {
    const check = { type: "HTTP", http: { port, path: `/${row}` } } as const;
    const readiness_checks = [{ ...check, name, preserve_last_response: true }];
    const task = {
      name,
      task_id: { value: "t" },
      agent_id: { value: "a" },
      check,
      health_check: check,
    };
    const service = { ...task, rimrock: { readiness_checks } };
    const [, code = 200, body] = /([23]\d\d) (\w*)/.exec(gets.source) ?? [];
    for (const each of [
      checkOf(task, "CHECK"),
      checkOf(task, "HEALTH"),
      checkOf(service, "HEALTH"),
      checkOf(service, "READINESS-0"),
    ]) {
      if (each?.definition.type !== "HTTP") throw new Error("not an HTTP check");
      const content = each.definition.keepsContent && body !== undefined && { content: { body } };
      const result = await checkHttp(each.definition, new AbortController().signal);
      expect.soft(result, name).toMatchObject({ code: Number(code), ...content });
    }
  }
});
