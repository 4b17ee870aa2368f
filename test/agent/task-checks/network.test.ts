import { spawn } from "node:child_process";
import { createServer, type RequestListener, type Server } from "node:http";
import { createServer as createTlsServer, type Server as TlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { createServer as createTcpServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, afterEach, describe, expect, test } from "vitest";
import type { HttpCheck } from "../../../agent/task-checks/definition.ts";
import { checkNetwork } from "../../../agent/task-checks/network.ts";
import { makeAuthority } from "../../support/authority.ts";
import { requirement } from "../../support/require.ts";
import { agentBundle, cleanUp, temporaryDirectory } from "../host/agent-process.ts";

const openssl = requirement("openssl");

const servers: { close(): unknown }[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});
afterAll(() => cleanUp());

/** New for each check, as in the agent: Node leaves listeners of closed sockets on a signal. */
const never = (): AbortSignal => new AbortController().signal;
const here = { pid: undefined, program: [] };

async function serve(listener: RequestListener): Promise<number> {
  return await listening(createServer(listener));
}

/** The port of a server that ends with its test. */
async function listening(server: Server | TlsServer, host = "127.0.0.1"): Promise<number> {
  servers.push({
    close: () => {
      server.closeAllConnections();
      server.close();
    },
  });
  await new Promise<void>((resolve) => server.listen(0, host, resolve));
  // A server that listens on TCP has an address with a port.
  return (server.address() as AddressInfo).port;
}

test.for([
  ["127.0.0.2", false, { code: 200 }],
  ["0.0.0.0", false, { code: 200 }],
  [
    "127.0.0.1",
    false,
    {
      why: expect.stringMatching(
        /refused at http:..127.0.0.2:\d+; the task listens only on 127.0.0.1$/,
      ),
    },
  ],
  ["127.0.0.2", true, { code: 200 }],
  ["0.0.0.0", true, { code: 200 }],
  ["127.0.0.1", true, { code: 200, isOnlyOnLoopback: true }],
] as const)(
  "a check at the task's address, with a server on %s and loopback allowed: %s",
  async ([bound, allowsLoopback, expected]) => {
    const port = await listening(
      createServer((_, response) => response.end()),
      bound,
    );
    const common = {
      host: "127.0.0.1",
      port,
      target: { address: "127.0.0.2", allowsLoopback, isProbed: true },
    };
    const { kind: _, ...http } = await checkNetwork(
      { ...common, type: "HTTP", scheme: "http", path: "/" },
      here,
      never(),
    );
    expect(http).toEqual(expected);
    const tcp = await checkNetwork({ ...common, type: "TCP" }, here, never());
    expect(tcp).toMatchObject("code" in expected ? { succeeded: true } : { kind: "NONE" });
  },
);

/** A port with no listener. */
async function closedPort(): Promise<number> {
  const server = createTcpServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  // A server that listens on TCP has an address with a port.
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

const http = (port: number, path = "/"): HttpCheck => ({
  ...{ type: "HTTP", scheme: "http", host: "127.0.0.1" },
  ...{ port, path },
});

describe("an HTTP check", () => {
  test("asks for its path and gives the status, without waiting for the whole answer", async () => {
    const asked: string[] = [];
    const port = await serve((request, response) => {
      asked.push(`${request.method} ${request.url}`);
      response.writeHead(503).write("never ends");
    });
    const result = await checkNetwork(http(port, "/healthz?a=b"), here, never());
    expect(result).toEqual({ kind: "STATUS_CODE", code: 503 });
    expect(asked).toEqual(["GET /healthz?a=b"]);
  });

  test.skipIf(openssl.missing)(
    openssl.title("over HTTPS does not verify the server's identity"),
    async () => {
      const folder = temporaryDirectory();
      const { key, cert } = makeAuthority(folder, "somewhere.else");
      const server = createTlsServer({ key, cert }, (_request, response) => {
        response.writeHead(204).end();
      });
      const check = { ...http(await listening(server)), scheme: "https" } as const;
      expect(await checkNetwork(check, here, never())).toEqual({ kind: "STATUS_CODE", code: 204 });
      const plain = { ...check, scheme: "http" } as const;
      expect(await checkNetwork(plain, here, never())).toMatchObject({ kind: "NONE" });
    },
  );

  test("over IPv6 reaches an IPv6-only listener", async () => {
    const server = createServer((_request, response) => void response.writeHead(200).end());
    const port = await listening(server, "::1");
    const check = { ...http(port), host: "::1" };
    expect(await checkNetwork(check, here, never())).toEqual({ kind: "STATUS_CODE", code: 200 });
    const tcp = { type: "TCP", host: "::1", port } as const;
    expect(await checkNetwork(tcp, here, never())).toEqual({ kind: "CONNECTION", succeeded: true });
    expect(await checkNetwork(http(port), here, never())).toMatchObject({ kind: "NONE" });
  });

  test("follows a limited number of redirects, and only to HTTP URLs", async () => {
    const port = await serve(({ url }, response) => {
      const targets: Readonly<Record<string, string>> = {
        "/a": "/b",
        "/loop": "/loop",
        "/file": "file:///etc/passwd",
      };
      const location = targets[url ?? ""];
      if (location === undefined) response.writeHead(204).end();
      else response.writeHead(302, { location }).end();
    });
    const statusAt = (path: string) => checkNetwork(http(port, path), here, never());
    expect(await statusAt("/a")).toEqual({ kind: "STATUS_CODE", code: 204 });
    expect(await statusAt("/file")).toEqual({ kind: "STATUS_CODE", code: 302 });
    expect(await statusAt("/loop")).toMatchObject({
      kind: "NONE",
      why: expect.stringMatching(/redirects/),
    });
  });

  test("that gets no answer reports why", async () => {
    const port = await closedPort();
    const result = await checkNetwork(http(port), here, never());
    expect(result).toEqual({
      kind: "NONE",
      why: `connection refused at http://127.0.0.1:${port}`,
    });
  });

  test("that is not answered in time ends at its timeout", async () => {
    const port = await serve(() => {});
    const result = await checkNetwork(http(port), here, AbortSignal.timeout(50));
    expect(result).toMatchObject({ kind: "NONE", why: expect.stringMatching(/timed out/) });
  });
});

describe("a TCP check", () => {
  test("reports whether the port has a listener", async () => {
    const port = await serve(() => {});
    const tcp = (at: number) => ({ type: "TCP", host: "127.0.0.1", port: at }) as const;
    expect(await checkNetwork(tcp(port), here, never())).toEqual({
      kind: "CONNECTION",
      succeeded: true,
    });
    const closed = await closedPort();
    expect(await checkNetwork(tcp(closed), here, never())).toMatchObject({
      kind: "CONNECTION",
      succeeded: false,
      why: `connection refused at 127.0.0.1:${closed}`,
    });
  });
});

const namespaces = requirement("network-namespaces");
describe.skipIf(namespaces.missing)(namespaces.title("a task with a network of its own"), () => {
  test("is checked in that network, which lacks the host's ports", async () => {
    const machinePort = await serve((_, response) => response.end());
    const port = 8_080;
    const program = `require("http").createServer((_, r) => { r.statusCode = 418; r.end() }).listen(${port}, "127.0.0.1")`;
    const shell = `ip link set lo up && exec "$0" -e '${program}'`;
    const task = spawn("unshare", ["--net", "sh", "-c", shell, process.execPath]);
    servers.push({ close: () => task.kill("SIGKILL") });
    const there = { pid: task.pid, program: [process.execPath, await agentBundle()] };
    const statusOf = () => checkNetwork(http(port), there, never());
    let result = await statusOf();
    for (let tries = 0; result.kind !== "STATUS_CODE" && tries < 50; tries++) {
      await sleep(100);
      result = await statusOf();
    }
    expect(result).toEqual({ kind: "STATUS_CODE", code: 418 });
    const machines = await checkNetwork(
      { type: "TCP", host: "127.0.0.1", port: machinePort },
      there,
      never(),
    );
    expect(machines).toMatchObject({ kind: "CONNECTION", succeeded: false });
  });
});

describe("a check that takes the first answer", () => {
  const ask = async (listener: RequestListener) => {
    const place = {
      scheme: "http",
      host: "127.0.0.1",
      port: await serve(listener),
      path: "/",
    } as const;
    return await checkNetwork(
      { type: "HTTP", ...place, takesFirstAnswer: true, keepsContent: true },
      here,
      never(),
    );
  };

  test("follows no redirect", async () => {
    const headers = { location: "/", "content-type": "text/plain", "content-length": 5 };
    expect(await ask((_, response) => response.writeHead(302, headers).write("moved"))).toEqual({
      kind: "STATUS_CODE",
      code: 302,
      content: { content_type: "text/plain", body: "moved" },
    });
  });

  test("keeps 1 KiB of an endless chunked body, in whole characters", async () => {
    const result = await ask((_, response) => {
      response.writeProcessing();
      response.write("a");
      response.write("é".repeat(600));
    });
    expect(result).toMatchObject({ code: 200, content: { body: `a${"é".repeat(511)}` } });
  });

  test("reports an interim status that nothing follows", async () => {
    const result = await ask(({ socket }) => socket.end("HTTP/1.1 102 Processing\r\n\r\n"));
    expect(result).toMatchObject({ code: 102 });
  });
});
