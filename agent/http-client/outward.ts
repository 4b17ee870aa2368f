/**
 * HTTP agents that use the environment's proxy and trust the host's and the operator's
 * certificates, all of which `node:http` ignores.
 *
 * 1. HTTPS is tunnelled with CONNECT, so the proxy sees only the host name. HTTP is forwarded.
 * 2. A proxy failure becomes the error of the request.
 */

import { Agent as HttpAgent, request as httpRequest, type RequestOptions } from "node:http";
import { type AgentOptions, Agent as HttpsAgent, request as httpsRequest } from "node:https";
import { isIPv6, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { SecureContext } from "node:tls";
import { HttpProxyAgent } from "http-proxy-agent";
import { trustedAuthorities } from "./authorities.ts";
import { allowHandshakeBytes } from "./new-connection.ts";
import { proxyFor, proxyShown } from "./proxy.ts";

export interface OutwardOptions {
  /** PEM. Trusted in addition to the public authorities and the host's. */
  readonly certificates?: string;
  readonly keepAlive: boolean;
}

export class Outward {
  readonly #options: AgentOptions;
  readonly #certificates: string | undefined;
  #trust: SecureContext | undefined;
  /** By protocol and proxy. */
  readonly #agents = new Map<string, HttpAgent>();

  constructor({ certificates, keepAlive }: OutwardOptions) {
    this.#options = { keepAlive };
    this.#certificates = certificates;
  }

  /** An agent for node:http or node:https, matching the URL's protocol. */
  agentFor(url: URL): HttpAgent {
    const proxy = proxyFor(url);
    const key = `${url.protocol} ${proxy ?? ""}`;
    const known = this.#agents.get(key);
    if (known !== undefined) return known;
    const agent = this.#create(url.protocol === "https:", proxy);
    this.#agents.set(key, agent);
    return agent;
  }

  /** Closes the pooled connections. */
  close(): void {
    for (const agent of this.#agents.values()) agent.destroy();
    this.#agents.clear();
  }

  #create(secure: boolean, proxy: string | undefined): HttpAgent {
    const url = proxy === undefined ? undefined : proxyUrl(proxy);
    if (secure || url?.protocol === "https:") {
      this.#trust ??= trustedAuthorities(this.#certificates);
    }
    const options = { ...this.#options, ...(this.#trust && { secureContext: this.#trust }) };
    if (proxy === undefined) return secure ? new HttpsAgent(options) : new HttpAgent(this.#options);
    if (url === undefined) {
      const why = `the proxy '${proxyShown(proxy)}' is not a URL like http://HOST:PORT`;
      return failingAgent(secure ? new HttpsAgent() : new HttpAgent(), why);
    }
    // An HTTPS proxy's own certificate is verified too.
    return secure ? new TunnelAgent(url, options) : new ForwardAgent(url.href, options);
  }
}

/** Undefined unless the text is an HTTP or HTTPS URL. */
function proxyUrl(text: string): URL | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol)) return undefined;
  url.username = decodable(url.username);
  url.password = decodable(url.password);
  return url;
}

/** People often leave a '%' in a password unescaped. */
function decodable(text: string): string {
  try {
    decodeURIComponent(text);
    return text;
  } catch {
    return text.replaceAll("%", "%25");
  }
}

/** Makes every request through the agent fail with `why`. */
function failingAgent<T extends HttpAgent>(agent: T, why: string): T {
  agent.createConnection = (_options, callback) => {
    // The types require a stream along with the error, but Node ignores it.
    const fail = callback as ((cause: Error) => void) | undefined;
    fail?.(new Error(why));
    return undefined;
  };
  return agent;
}

// `TunnelAgent` opens HTTPS connections through a proxy's CONNECT. Any failure, before or after the
// handshake, becomes the request's error.

/** Timeout for the proxy's answer. The request has its own for the target. */
const ANSWER_MS = 30_000;

export class TunnelAgent extends HttpsAgent {
  readonly #proxy: URL;

  constructor(proxy: URL, options: AgentOptions) {
    super(options);
    this.#proxy = proxy;
  }

  override createConnection(
    options: RequestOptions,
    callback: (cause: Error | null, stream: Duplex) => void,
  ): undefined {
    // The types require a stream along with the error, but Node ignores it.
    const fail = callback as (cause: Error) => void;
    const { protocol, hostname, port } = this.#proxy;
    const host = options.host ?? "";
    const target = `${isIPv6(host) ? `[${host}]` : host}:${options.port}`;
    const { secureContext } = this.options;
    const isSecure = protocol === "https:";
    const asked = (isSecure ? httpsRequest : httpRequest)({
      method: "CONNECT",
      path: target,
      agent: false,
      timeout: ANSWER_MS,
      host: hostname.replace(/^\[(.*)\]$/, "$1"),
      port: port || (isSecure ? 443 : 80),
      ...(secureContext !== undefined && { secureContext }),
      headers: { host: target, ...authorization(this.#proxy) },
    });
    asked.once("connect", (answer, socket) => {
      if (answer.statusCode === 200) {
        const through: RequestOptions = Object.assign({}, options, { socket });
        const secured = super.createConnection(through);
        if (secured) callback(null, allowHandshakeBytes(secured));
        return;
      }
      socket.destroy();
      fail(
        new Error(
          `the proxy responded with ${answer.statusCode} ${answer.statusMessage}`.trimEnd(),
        ),
      );
    });
    asked.once("timeout", () => asked.destroy(new Error("the proxy is not responding")));
    asked.on("error", fail);
    asked.end();
    return undefined;
  }
}

/** For plain HTTP. The connection to the proxy itself may use TLS. */
class ForwardAgent extends HttpProxyAgent<string> {
  override async connect(...given: Parameters<HttpProxyAgent<string>["connect"]>): Promise<Socket> {
    return allowHandshakeBytes(await super.connect(...given));
  }
}

function authorization({ username, password }: URL): Readonly<Record<string, string>> {
  if (username === "" && password === "") return {};
  const pair = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
  return { "proxy-authorization": `Basic ${Buffer.from(pair).toString("base64")}` };
}
