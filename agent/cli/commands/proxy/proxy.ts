/** `rimrock proxy`: serves a cluster to clients that cannot sign in. */
import { once } from "node:events";
import { type AddressInfo, isIPv4 } from "node:net";
import { defineCommand, fail, failUsage } from "../../toolkit/command.ts";
import { isLoopbackHost } from "../../toolkit/connection/cluster-url.ts";
import { printJson, warn } from "../../toolkit/terminal/print.ts";
import { createProxy } from "./server.ts";

export const proxy = defineCommand({
  name: "proxy",
  summary: "Serve the cluster as plain HTTP, for clients that cannot sign in",
  description: `Runs until you press Ctrl-C. Adds your login, TLS and the cluster's path to each request, and
replaces the addresses of the master and of offered agents in responses with its own.

Every program that can connect to it gets your rights, so sign in with a framework's token
instead of your own. Requests from other sites' web pages are rejected.`,
  flags: {
    port: {
      kind: "integer",
      placeholder: "PORT",
      minimum: 0,
      maximum: 65_535,
      fallback: 5050,
      help: "the port to listen on; 0 for any free one",
    },
    ip: {
      kind: "text",
      placeholder: "ADDRESS",
      fallback: "127.0.0.1",
      help: "the IPv4 address to listen on",
    },
    "allow-remote": { kind: "switch", help: "allow an --ip that other machines can reach" },
  },
  examples: ["rimrock proxy", "rimrock proxy --port 15050 --token-file dpark.token"],
  run: async ({ port, ip, "allow-remote": allowsRemote }, context) => {
    const { operator, transport, master, terminal, json, onInterrupt } = context;
    // Mesos' messages have room only for IPv4.
    if (!isIPv4(ip)) failUsage(`--ip must be an IPv4 address, such as 127.0.0.1, but is "${ip}"`);
    if (!isLoopbackHost(ip) && !allowsRemote)
      failUsage(`everyone who can reach ${ip} would get your rights; add --allow-remote if so`);
    const { principal = "anonymous" } = await operator.whoami();
    const server = createProxy({
      cluster: master.url.replace(/\/+$/, ""),
      transport,
      onFailure: (text) => warn(context, text),
    });
    await once(server.listen(port, ip), "listening").catch(({ code, message }) =>
      fail(code === "EADDRINUSE" ? `port ${port} is in use; choose another with --port` : message),
    );
    const url = `http://${ip}:${(server.address() as AddressInfo).port}`;
    if (json) printJson(context, { url, principal });
    else terminal.out(`Serving ${master.url} at ${url}, with the rights of ${principal}\n`);
    await new Promise<void>((resolve) => onInterrupt(resolve));
    server.close().closeAllConnections();
    // Ctrl-C is the normal way to end it.
    return 0;
  },
});
