/** A router and servers on loopback, with a real copy of the endpoints that the test fills. */
import { once } from "node:events";
import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type RequestOptions,
  request,
} from "node:http";
import type { AddressInfo, Server, Socket } from "node:net";
import { text } from "node:stream/consumers";
import { onTestFinished } from "vitest";
import { EndpointCopy } from "../../../agent/endpoints/copy.ts";
import { Counts } from "../../../agent/router/counts.ts";
import { LIMITS, type Limits } from "../../../agent/router/limits.ts";
import { RouterServer } from "../../../agent/router/server.ts";
import { changeBetween, RouteTable, type Services } from "../../../agent/router/table.ts";
import type { EntryChange } from "../../../worker/protocol/link/endpoint-log.ts";
import { RawConnection } from "../../e2e/raw-connection.ts";

export const HOST = "shop.example.com";

export interface TestService {
  readonly id?: string;
  readonly role?: string;
  /** Like `shop.example.com/api`. */
  readonly hosts?: readonly string[];
  readonly ports: readonly number[];
}

export async function startRouter(limits: Partial<Limits> = {}, { hasLocalNames = false } = {}) {
  const copy = new EndpointCopy(() => {});
  const table = new RouteTable({ hasLocalNames });
  let services: Services;
  copy.onChange(() => {
    const before = services;
    services = new Map(copy.list()?.map((service) => [service.id, service]));
    table.apply(changeBetween(before, services));
  });
  const counts = new Counts();
  const server = new RouterServer(table, { ...LIMITS, ...limits }, counts);
  const listening = await server.listen({ ip: "127.0.0.1", port: 0 });
  if (!listening.ok) throw new Error(listening.error);
  const port = listening.value;
  onTestFinished(() => server.close());
  let version = 0;
  const open = (options: RequestOptions = {}) => {
    const headers = { host: HOST, ...options.headers };
    return request({ host: "127.0.0.1", port, agent: false, ...options, headers });
  };
  const send = async (options: RequestOptions = {}, body?: string | Buffer) => {
    const [response] = await once(open(options).end(body), "response");
    return response as IncomingMessage;
  };
  return {
    port,
    server,
    table,
    open,
    send,
    /** Like "200 hello". */
    ask: async (options?: RequestOptions, body?: string | Buffer): Promise<string> => {
      const response = await send(options, body);
      return `${response.statusCode} ${await text(response)}`;
    },
    connect: async (): Promise<RawConnection> => {
      const connection = await RawConnection.open(port);
      onTestFinished(() => connection.close());
      return connection;
    },
    metric: (name: string) => counts.metrics()[`rimrock/router/${name}`],
    /** Replaces all services. */
    publish: (...services: TestService[]): void => {
      const changes = [JSON.stringify(services.flatMap(entriesOf))];
      copy.take({ base: "", version: `v${++version}`, changes });
    },
  };
}

/** A router with one service at HOST, which has an instance for each listener. */
export async function routeTo(listeners: RequestListener[], limits: Partial<Limits> = {}) {
  const router = await startRouter(limits);
  const ports = await Promise.all(listeners.map((each) => listen(createServer(each))));
  router.publish({ ports });
  return router;
}

export async function listen(server: Server, port = 0): Promise<number> {
  const sockets: Socket[] = [];
  server.on("connection", (socket) => sockets.push(socket.on("error", () => {})));
  await once(server.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return (server.address() as AddressInfo).port;
}

export function says(body: string): RequestListener {
  return (_, response) => response.end(body);
}

export const echoes: RequestListener = (request, response) => request.pipe(response);

function entriesOf({ id = "/web", role, hosts = [HOST], ports }: TestService, number: number) {
  const routes = hosts.map((entry) => {
    const [host = "", ...path] = entry.split("/");
    return { host, path: `/${path.join("/")}`, port: 0 };
  });
  const ip = "127.0.0.1";
  const changes: EntryChange[] = [
    [id, "", { number, role, routes, ports: [{ protocols: ["tcp"], isHttp: true }] }],
  ];
  for (const port of ports)
    changes.push([id, `i${port}`, { hostname: "a", agentIp: ip, ip, addresses: [{ ip, port }] }]);
  return changes;
}
