/**
 * The link's WebSocket transport. A poll opens a socket to the agent's relay, and the relay's other
 * requests use it while it is open. Everything else, and any very long request, goes by HTTP.
 *
 * It falls back to long polls only if upgrades fail while plain requests pass, so an outage of the
 * control plane does not turn a cluster to polling.
 */
import { FRAME_LENGTH } from "../../../worker/protocol/link/frames.ts";
import { encodeJson } from "../../../worker/protocol/wire/json.ts";
import { err, type Result } from "../../../worker/std/result.ts";
import {
  exchanges,
  type LinkAnswer,
  type LinkRequest,
  type Transport,
  type Verb,
} from "../ports.ts";
import { answerIn, linkError, pathOf } from "./poll.ts";
import { type PostError, type Posted, refusalOf } from "./poster.ts";
import { failed } from "./session.ts";
import { LinkSocket, noAnswer, type SocketRuntime, type Wire } from "./socket.ts";

export const linkModes = ["auto", "socket", "poll"] as const;
export type LinkMode = (typeof linkModes)[number];

/** The pause before the next upgrade doubles up to the last value. */
const RETRY_FIRST_MS = 20_000;
const RETRY_LAST_MS = 1_800_000;

/** Neither method throws. */
export interface Dialer {
  dial(path: string): Promise<Result<Wire, PostError>>;
  /** The same request without the upgrade. */
  probe(path: string): Promise<Posted>;
}

interface Options {
  readonly mode: LinkMode;
  readonly http: Transport;
  readonly dialer: Dialer;
  readonly runtime: SocketRuntime;
}

type Opened = Result<LinkSocket, PostError>;

export class SocketTransport implements Transport {
  readonly address: string;
  readonly backoffCapMs: number;
  readonly #options: Options;
  #socket: LinkSocket | undefined;
  /** The relay of the socket, or of the attempt to open it. */
  #relayId: string | undefined;
  #opening: Promise<Opened> | undefined;
  /** Rises when a socket that is still opening is no longer wanted. */
  #epoch = 0;
  #hasPollFailed = false;
  /** Set while it polls by HTTP. Without `cancelPause`, the next poll tries an upgrade too. */
  #fallback: { readonly pauseMs: number; cancelPause?: (() => void) | undefined } | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.address = options.http.address;
    this.backoffCapMs = options.http.backoffCapMs;
  }

  send<V extends Verb>(request: LinkRequest<V>, onAnswer: (answer: LinkAnswer<V>) => void): void {
    const { mode, http } = this.#options;
    const { verb, relayId } = request;
    const done: typeof onAnswer = (answer) => {
      if (verb === "poll") this.#hasPollFailed = !answer.ok;
      onAnswer(answer);
    };
    if (this.#sendOverSocket(request, done)) return;
    if (verb !== "poll" || mode === "poll") http.send(request, done);
    else if (this.#fallback !== undefined) {
      if (this.#fallback.cancelPause === undefined) void this.#open(relayId);
      http.send(request, done);
    } else {
      const opening = this.#open(relayId);
      const epoch = this.#epoch;
      void opening.then((opened) => {
        if (epoch !== this.#epoch) done(failed("the request was aborted"));
        else if (this.#fallback !== undefined) http.send(request, done);
        else if (!opened.ok) done(err(linkError(opened.error)));
        else if (!this.#sendOverSocket(request, done)) done(failed("it closes the WebSocket"));
      });
    }
  }

  /** The next registration may be under another key, so it gets a new socket. */
  abort(): void {
    this.#dropSocket();
    this.#options.http.abort();
  }

  close(): void {
    this.#dropSocket();
    this.#fallback?.cancelPause?.();
    this.#options.http.close();
  }

  #dropSocket(): void {
    this.#epoch++;
    this.#opening = undefined;
    this.#socket?.close("the request was aborted");
  }

  /** False: there is no open socket that can carry the request. */
  #sendOverSocket<V extends Verb>(
    request: LinkRequest<V>,
    done: (answer: LinkAnswer<V>) => void,
  ): boolean {
    const { verb, relayId, message } = request;
    if (this.#socket?.state !== "OPEN" || relayId !== this.#relayId) return false;
    const body = encodeJson(exchanges[verb][0], message);
    if (body.length > FRAME_LENGTH) return false;
    this.#socket.request(request, body, (posted) => done(answerIn(verb, posted)));
    return true;
  }

  /** Concurrent polls share one attempt. */
  #open(relayId: string | undefined): Promise<Opened> {
    if (relayId !== this.#relayId) this.#dropSocket();
    this.#relayId = relayId;
    this.#opening ??= this.#attempt(pathOf("socket", relayId), this.#epoch);
    return this.#opening;
  }

  async #attempt(path: string, epoch: number): Promise<Opened> {
    const first = await this.#dial(path);
    const isSuspect =
      epoch === this.#epoch && isUnexplained(first) && (await this.#passesPlainly(path));
    // The control plane may have returned just before the plain request.
    const opened = isSuspect ? await this.#dial(path) : first;
    if (epoch !== this.#epoch) {
      if (opened.ok) opened.value.close("it is no longer needed");
      return opened;
    }
    this.#opening = undefined;
    if (opened.ok) this.#adopt(opened.value);
    else if (obstacleIn(opened) || (isSuspect && isUnexplained(opened)))
      return this.#blocked(opened.error);
    return opened;
  }

  async #dial(path: string): Promise<Opened> {
    const { dialer, runtime } = this.#options;
    const wire = await dialer.dial(path);
    return wire.ok ? new Promise((opened) => new LinkSocket(wire.value, runtime, opened)) : wire;
  }

  async #passesPlainly(path: string): Promise<boolean> {
    const posted = await this.#options.dialer.probe(path);
    return posted.ok || (posted.error.code === "STATUS" && posted.error.status < 500);
  }

  #adopt(socket: LinkSocket): void {
    if (this.#fallback) this.#options.runtime.log(`the WebSocket to ${this.address} works now`);
    this.#fallback = undefined;
    this.#socket = socket;
    // Only an answer shows the session that the master is back, and with which settings.
    socket.releasesAtNextPing = this.#hasPollFailed;
  }

  #blocked(error: PostError): Opened {
    const { mode, runtime } = this.#options;
    const why = describe(error);
    if (mode === "socket") return noAnswer(`no WebSocket opens (${why}); --link auto would poll`);
    const lastMs = this.#fallback?.pauseMs;
    if (lastMs === undefined)
      runtime.log(
        `no WebSocket to ${this.address} (${why}); using long polls, and trying again later`,
      );
    const pauseMs = lastMs === undefined ? RETRY_FIRST_MS : Math.min(2 * lastMs, RETRY_LAST_MS);
    const cancelPause = runtime.after(pauseMs, () => {
      this.#fallback = { pauseMs };
    });
    this.#fallback = { pauseMs, cancelPause };
    return err(error);
  }
}

/** The edge's refusals of the upgrade itself. A poll would get its other refusals too. */
const OBSTACLES = new Map([
  ["NOT_FOUND", "the control plane is of an older release"],
  ["UPGRADE_REQUIRED", "a proxy drops the Upgrade header"],
  ["CROSS_SITE", "a proxy adds an Origin header"],
]);

function obstacleIn(opened: Opened): string | undefined {
  return OBSTACLES.get(refusalOf(opened)?.code ?? "");
}

/** An outage looks the same as a proxy's refusal, or as a relay of an older release. */
function isUnexplained(opened: Opened): boolean {
  return !opened.ok && [undefined, "TRY_AGAIN"].includes(refusalOf(opened)?.code);
}

function describe(error: PostError): string {
  if (error.code !== "STATUS") return error.code === "REFUSED" ? error.why : error.errno;
  return obstacleIn(err(error)) ?? `the upgrade is answered with ${error.status}`;
}
