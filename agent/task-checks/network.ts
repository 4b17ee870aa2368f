/**
 * HTTP and TCP checks run in the task's network namespace. Node cannot enter one, so if the task
 * has its own, nsenter(1) starts this program there with the check on stdin.
 */

import { constants } from "node:crypto";
import { readlinkSync } from "node:fs";
import { connect, isIP, type Socket } from "node:net";
import { addAbortSignal } from "node:stream";
import { text as readText } from "node:stream/consumers";
import { connect as connectSecurely } from "node:tls";
import type { CheckResult, HttpContent } from "../core/check-plan.ts";
import { captureProgram } from "../system/programs.ts";
import { readContent } from "./content.ts";
import type { HttpCheck, TcpCheck } from "./definition.ts";

export type NetworkCheck = HttpCheck | TcpCheck;

/** Makes the program run `makeOneCheck`. */
export const CHECK_ARGUMENT = "--make-one-check";

export const REFUSED = "connection refused";

export interface Place {
  /** Any process of the task; undefined if it uses the host's network. */
  readonly pid: number | undefined;
  /** The argv that starts this program. */
  readonly program: readonly string[];
}

export async function checkNetwork(
  check: NetworkCheck,
  { pid, program }: Place,
  signal: AbortSignal,
): Promise<CheckResult> {
  if (pid === undefined || !hasOtherNetwork(pid)) return await checkHere(check, signal);
  const argv = [`--target=${pid}`, "--net", "--", ...program, CHECK_ARGUMENT];
  const input = JSON.stringify(check);
  const { code, error, stdout } = await captureProgram("nsenter", argv, { input, signal });
  // Written by `makeOneCheck`.
  if (code === 0) return JSON.parse(stdout);
  const why = `cannot enter the task's network: ${error?.message ?? `nsenter exited with code ${code}`}`;
  return { kind: "NONE", why: signal.aborted ? "timed out waiting for a response" : why };
}

/** The child's entry point: reads a check from stdin and prints its result. */
export async function makeOneCheck(): Promise<void> {
  // Written by `checkNetwork`.
  const check: NetworkCheck = JSON.parse(await readText(process.stdin));
  const result = await checkHere(check, new AbortController().signal);
  process.stdout.write(JSON.stringify(result));
}

/** A connection within the machine is accepted or refused at once. */
const PROBE_MS = 1_000;

async function checkHere(check: NetworkCheck, signal: AbortSignal): Promise<CheckResult> {
  const { target, port, host: loopback } = check;
  if (target === undefined) return await checkHost(check, signal);
  const { address, allowsLoopback, isProbed } = target;
  const accepts = async (host: string): Promise<boolean> => {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(PROBE_MS)]);
    return whyUnanswered(await checkTcp({ type: "TCP", host, port }, limited)) === undefined;
  };
  if (allowsLoopback) {
    const local = await checkHost(check, signal);
    if (whyUnanswered(local) === undefined)
      return isProbed && !(await accepts(address)) ? { ...local, isOnlyOnLoopback: true } : local;
    if (signal.aborted) return local;
  }
  const result = await checkHost({ ...check, host: address }, signal);
  const why = whyUnanswered(result);
  if (allowsLoopback || !why?.startsWith(REFUSED) || !(await accepts(loopback))) return result;
  return { kind: "NONE", why: `${why}; the task listens only on ${loopback}` };
}

export function whyUnanswered(result: CheckResult): string | undefined {
  return "why" in result ? result.why : undefined;
}

async function checkHost(check: NetworkCheck, signal: AbortSignal): Promise<CheckResult> {
  return await (check.type === "HTTP" ? checkHttp(check, signal) : checkTcp(check, signal));
}

/** False if the process is gone; the check then finds nothing listening. */
export function hasOtherNetwork(pid: number): boolean {
  try {
    return readlinkSync(`/proc/${pid}/ns/net`) !== readlinkSync("/proc/self/ns/net");
  } catch {
    return false;
  }
}

/** The limit of curl, which Mesos uses. */
const REDIRECTS_MAX = 50;

/** Sends a GET. Certificates are not verified. */
export async function checkHttp(check: HttpCheck, signal: AbortSignal): Promise<CheckResult> {
  const { scheme, host, port, path } = check;
  const name = host.includes(":") ? `[${host}]` : host;
  let url = new URL(`${scheme}://${name}:${port}${path}`);
  const own = url;
  for (let redirects = 0; redirects <= REDIRECTS_MAX; redirects++) {
    // The headers may hold a credential, which is only for the task.
    const headers = url.host === own.host ? check.headers : undefined;
    const answer = await askStatus(url, { ...check, headers }, signal);
    if ("cause" in answer) {
      return { kind: "NONE", why: `${describeFailure(answer.cause, signal)} at ${url.origin}` };
    }
    const { status, location, content } = answer;
    if (check.takesFirstAnswer) return { kind: "STATUS_CODE", code: status, content };
    if (location === undefined || !URL.canParse(location, url.href))
      return { kind: "STATUS_CODE", code: status };
    url = new URL(location, url);
    if (!/^https?:$/.test(url.protocol)) return { kind: "STATUS_CODE", code: status };
    // The public name would lead to any instance.
    if (url.hostname === hostnameOf(check)) url.host = `${name}:${port}`;
  }
  return { kind: "NONE", why: `more than ${REDIRECTS_MAX} redirects, the last one to ${url.href}` };
}

/** Describes a failed or aborted connection. */
function describeFailure(cause: NodeJS.ErrnoException, signal: AbortSignal): string {
  if (signal.aborted) return "timed out waiting for a response";
  return cause.code === "ECONNREFUSED" ? REFUSED : (cause.code ?? cause.message);
}

/** Connects and closes at once. */
export function checkTcp({ host, port }: TcpCheck, signal: AbortSignal): Promise<CheckResult> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, signal });
    socket.once("connect", () => {
      socket.destroy();
      resolve({ kind: "CONNECTION", succeeded: true });
    });
    socket.once("error", (cause: NodeJS.ErrnoException) => {
      const why = `${describeFailure(cause, signal)} at ${host}:${port}`;
      // A refused connection is a result; a timeout is not.
      if (signal.aborted) resolve({ kind: "NONE", why });
      else resolve({ kind: "CONNECTION", succeeded: false, why });
    });
  });
}

/**
 * We parse only the status line and a redirect's location. `node:http` rejects responses that
 * browsers and curl accept: huge or folded headers, two lengths, bare line feeds.
 */
type Answer =
  /** `location`: a redirect's target, verbatim. */
  | {
      readonly status: number;
      readonly location: string | undefined;
      readonly content?: HttpContent;
    }
  | { readonly cause: NodeJS.ErrnoException };

/** Stop looking for the status, or the end of a redirect's headers, after this much. */
const HEAD_BYTES_MAX = 1024 * 1024;

/** The content has to begin within this much of the response. */
const KEPT_BYTES_MAX = 32 * 1024;

function askStatus(url: URL, check: HttpCheck, signal: AbortSignal): Promise<Answer> {
  return new Promise((resolve) => {
    const socket = connectTo(url, check);
    const head = new Head();
    let bytes = 0;
    let kept = "";
    let found: Answer | undefined;
    const finish = (answer: Answer): void => {
      socket.destroy();
      const status = check.takesFirstAnswer ? head.interimStatus : undefined;
      if ("cause" in answer) resolve(status ? { status, location: undefined } : answer);
      else resolve(check.keepsContent ? { ...answer, content: readContent(kept).content } : answer);
    };
    const wantsMore = () =>
      check.keepsContent && bytes < KEPT_BYTES_MAX && !readContent(kept).isComplete;
    socket.on("data", (piece: Buffer) => {
      const text = piece.toString("latin1");
      if (check.keepsContent && bytes < KEPT_BYTES_MAX) kept += text;
      bytes += piece.length;
      found ??= head.read(text);
      if (found !== undefined && ("cause" in found || !wantsMore())) finish(found);
      else if (bytes > HEAD_BYTES_MAX) finish(head.end());
    });
    socket.once("end", () => finish(found ?? head.end()));
    socket.on("error", (cause) => finish(found ?? { cause }));
    addAbortSignal(signal, socket);
    socket.write(requestFor(url, check));
  });
}

function hostnameOf({ headers }: HttpCheck): string | undefined {
  const host = headers?.findLast(({ name }) => /^host$/i.test(name))?.value;
  return host?.replace(/:\d*$/, "").toLowerCase();
}

function connectTo(url: URL, check: HttpCheck): Socket {
  const host = url.hostname.replace(/^\[(.*)\]$/, "$1");
  if (url.protocol === "http:") return connect({ host, port: Number(url.port || 80) });
  const servername = hostnameOf(check) ?? host;
  return connectSecurely({
    host,
    port: Number(url.port || 443),
    ...(isIP(servername) === 0 && { servername }),
    // Headers go only to the task and the response is not trusted, so accept legacy TLS.
    rejectUnauthorized: false,
    minVersion: "TLSv1",
    ciphers: "DEFAULT:@SECLEVEL=0",
    secureOptions: constants.SSL_OP_LEGACY_SERVER_CONNECT,
  });
}

function requestFor({ pathname, search, host }: URL, { headers = [] }: HttpCheck): string {
  const usual = { Host: host, "User-Agent": "rimrock-agent", Accept: "*/*", Connection: "close" };
  const all = [...Object.entries(usual).map(([name, value]) => ({ name, value })), ...headers];
  const lines = new Map(all.map(({ name, value }) => [name.toLowerCase(), `${name}: ${value}`]));
  return [`GET ${pathname}${search} HTTP/1.1`, ...lines.values(), "", ""].join("\r\n");
}

/** An incremental parser for a response's head. */
class Head {
  /** Since the last line feed. */
  #line = "";
  /** Undefined until the status line arrives. */
  #status: number | undefined;
  #location: string | undefined;
  interimStatus: number | undefined;

  /** Undefined if more input is needed. */
  read(text: string): Answer | undefined {
    const [rest = "", ...begun] = text.split("\n");
    this.#line += rest;
    for (const next of begun) {
      const answer = this.#take(this.#line.replace(/\r$/, ""));
      if (answer !== undefined) return answer;
      this.#line = next;
    }
    return undefined;
  }

  /** Call this at EOF. */
  end(): Answer {
    const last = this.#take(this.#line.replace(/\r$/, ""));
    if (last !== undefined) return last;
    if (this.#status !== undefined) return { status: this.#status, location: this.#location };
    return { cause: new Error("connection closed without a response") };
  }

  #take(line: string): Answer | undefined {
    if (this.#status === undefined) {
      // Some servers send an empty line first.
      if (line === "") return undefined;
      const status = /^HTTP(?:\/[\d.]+)?[ \t]+(\d{3})(?!\d)/i.exec(line)?.[1];
      if (status === undefined) return { cause: new Error("the response is not HTTP") };
      this.#status = Number(status);
      // Read all headers of interim responses (100, 103) and redirects.
      const isBefore = this.#status < 200 && this.#status !== 101;
      const isRedirect = this.#status >= 300 && this.#status < 400;
      return isBefore || isRedirect ? undefined : { status: this.#status, location: undefined };
    }
    if (line !== "") {
      const location = /^location[ \t]*:[ \t]*(.*?)[ \t]*$/i.exec(line)?.[1];
      if (location) this.#location ??= Buffer.from(location, "latin1").toString("utf8");
      return undefined;
    }
    const status = this.#status;
    if (status >= 300) return { status, location: this.#location };
    this.interimStatus = status;
    this.#status = undefined;
    this.#location = undefined;
    return undefined;
  }
}
