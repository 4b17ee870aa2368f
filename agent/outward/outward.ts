/**
 * How connections leave this machine: through the proxy that the environment names, trusting whom
 * the machine and the operator trust. `node:http` ignores all of that by itself.
 *
 * 1. HTTPS goes through a proxy by CONNECT, so that it never sees more than the host's name; plain
 * HTTP is handed to it whole. 2. What goes wrong with a proxy is the error of the request that was
 * to go through it.
 */

import { readFileSync } from "node:fs";
import { Agent as HttpAgent, request as httpRequest, type RequestOptions } from "node:http";
import { type AgentOptions, Agent as HttpsAgent, request as httpsRequest } from "node:https";
import { isIPv6 } from "node:net";
import type { Duplex } from "node:stream";
import { createSecureContext, rootCertificates, type SecureContext } from "node:tls";
import { HttpProxyAgent } from "http-proxy-agent";
import { proxyFor, proxyShown } from "./proxy.ts";

export interface OutwardOptions {
  /** PEM; trusted besides the public ones and the machine's. */
  readonly certificates?: string | undefined;
  /** Connections are kept for the next request. */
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

  /** For `request` of node:http or node:https, as the URL's protocol is. */
  agentFor(url: URL): HttpAgent {
    const proxy = proxyFor(url);
    const key = `${url.protocol} ${proxy ?? ""}`;
    const known = this.#agents.get(key);
    if (known !== undefined) return known;
    const agent = this.#create(url.protocol === "https:", proxy);
    this.#agents.set(key, agent);
    return agent;
  }

  /** Ends the connections that are kept. */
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
      const why = `the proxy '${proxyShown(proxy)}' is not one like http://HOST:PORT`;
      return noWay(secure ? new HttpsAgent() : new HttpAgent(), why);
    }
    // The proxy itself is to prove who it is as well, should it be reached by https.
    return secure ? new TunnelAgent(url, options) : new HttpProxyAgent(url.href, options);
  }
}

/** Undefined: it is no URL, or of a kind that is not spoken here. */
function proxyUrl(text: string): URL | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol)) return undefined;
  url.username = decodable(url.username);
  url.password = decodable(url.password);
  return url;
}

/** People write passwords as they are, with a bare '%' in them. */
function decodable(text: string): string {
  try {
    decodeURIComponent(text);
    return text;
  } catch {
    return text.replaceAll("%", "%25");
  }
}

/** Every request by this agent fails, and says why. */
function noWay<T extends HttpAgent>(agent: T, why: string): T {
  agent.createConnection = (_options, callback) => {
    // The types want a stream beside an error; Node does not look at it.
    const fail = callback as ((cause: Error) => void) | undefined;
    fail?.(new Error(why));
    return undefined;
  };
  return agent;
}

/** Where distributions have them: Debian, Fedora, openSUSE, the BSDs' way. */
const MACHINE_FILES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

/**
 * Whom connections of this machine trust: the public authorities, those that its administrator has
 * added for all programs, and the operator's own. Node by itself knows the first ones only.
 *
 * To be kept: making one takes some 30 ms. `own`: PEM.
 */
function trustedAuthorities(own: string | undefined): SecureContext {
  // Given ones replace what Node trusts by itself, so all of that has to be named again.
  const known = [...rootCertificates, ...texts([process.env.NODE_EXTRA_CA_CERTS])];
  const ca = own === undefined ? known : [...known, own];
  // As to curl, the variable stands for the machine's file.
  const [machine = ""] = texts(
    process.env.SSL_CERT_FILE ? [process.env.SSL_CERT_FILE] : MACHINE_FILES,
  );
  try {
    return createSecureContext({ ca: [...ca, machine] });
  } catch {
    // A machine's file that is damaged vouches for nobody; the others are not to suffer for it.
    return createSecureContext({ ca });
  }
}

/** Of the files that can be read. */
function texts(paths: readonly (string | undefined)[]): readonly string[] {
  return paths.flatMap((path) => {
    try {
      return path ? [readFileSync(path, "utf8")] : [];
    } catch {
      return [];
    }
  });
}

// Node's agent for https whose connections begin with a CONNECT to a proxy. Whatever goes wrong
// there, before its handshake or after, is the error of the request that wanted the connection.

/** For the proxy to answer; how long the far side then takes is the request's affair. */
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
    // The types want a stream beside an error; Node does not look at it.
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
        if (secured) callback(null, secured);
        return;
      }
      socket.destroy();
      fail(new Error(`the proxy answers ${answer.statusCode} ${answer.statusMessage}`.trimEnd()));
    });
    asked.once("timeout", () => asked.destroy(new Error("the proxy does not answer")));
    asked.on("error", fail);
    asked.end();
    return undefined;
  }
}

function authorization({ username, password }: URL): Readonly<Record<string, string>> {
  if (username === "" && password === "") return {};
  const pair = `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;
  return { "proxy-authorization": `Basic ${Buffer.from(pair).toString("base64")}` };
}
