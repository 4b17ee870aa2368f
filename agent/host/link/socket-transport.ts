/**
 * The link's WebSocket transport. A poll opens a socket to the agent's relay, and the relay's other
 * requests use it while it is open. Everything else, and any very long request, goes by HTTP.
 *
 * It falls back to long polls only if sockets fail while plain requests pass, so an outage of the
 * control plane does not turn a cluster to polling.
 */
import { limitBehind } from "../../../worker/protocol/cloudflare/cloudflare-blocks.ts";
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
import { Fallback } from "./fallback.ts";
import { LongPolls } from "./long-polls.ts";
import { answerIn, linkError, pathOf } from "./poll.ts";
import { type PostError, type Posted, refusalOf } from "./poster.ts";
import { failed } from "./session.ts";
import { LinkSocket, noAnswer, type SocketRuntime, type Wire } from "./socket.ts";

export const linkModes = ["auto", "socket", "poll"] as const;
export type LinkMode = (typeof linkModes)[number];

/** How long a poll waits for the first socket before it goes by HTTP. */
const WAIT_MS = 1_000;
/** Such a poll is short, because only the next one can use the socket. */
const INTERIM_HOLD_MS = 2_000;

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

interface Opening {
  readonly opened: Promise<Opened>;
  /** Polls no longer wait for it. */
  isLate: boolean;
}

export class SocketTransport implements Transport {
  readonly address: string;
  readonly backoffCapMs: number;
  readonly #options: Options;
  readonly #fallback: Fallback;
  readonly #longPolls: LongPolls;
  #socket: LinkSocket | undefined;
  /** The relay of the socket, or of the attempt to open it. */
  #relayId: string | undefined;
  #opening: Opening | undefined;
  /** Rises when a socket that is still opening is no longer wanted. */
  #epoch = 0;
  #hasPollFailed = false;

  constructor(options: Options) {
    this.#options = options;
    this.#fallback = new Fallback(options.http.address, options.runtime);
    this.#longPolls = new LongPolls(options.http, options.runtime);
    this.address = options.http.address;
    this.backoffCapMs = options.http.backoffCapMs;
  }

  send<V extends Verb>(request: LinkRequest<V>, onAnswer: (answer: LinkAnswer<V>) => void): void {
    const { mode, http } = this.#options;
    const { verb } = request;
    const done: typeof onAnswer = (answer) => {
      if (verb === "poll") this.#hasPollFailed = !answer.ok;
      onAnswer(answer);
    };
    if (this.#sendOverSocket(request, done)) return;
    if (verb !== "poll") http.send(request, done);
    else if (mode === "poll" || this.#fallback.state === "ON") this.#longPolls.send(request, done);
    else this.#pollWhenOpen(request, done);
  }

  /** The next registration may be under another key, so it gets a new socket. */
  abort(): void {
    this.#dropSocket();
    this.#options.http.abort();
  }

  close(): void {
    this.#dropSocket();
    this.#fallback.close();
    this.#options.http.close();
  }

  #dropSocket(): void {
    this.#epoch++;
    this.#opening = undefined;
    this.#socket?.close("the request was aborted");
  }

  #pollWhenOpen<V extends Verb>(poll: LinkRequest<V>, done: (answer: LinkAnswer<V>) => void): void {
    const { mode, runtime } = this.#options;
    const opening = this.#open(poll.relayId);
    if (this.#fallback.state !== "OFF") {
      this.#longPolls.send(poll, done);
      return;
    }
    const epoch = this.#epoch;
    // Once a socket has worked, a slow upgrade suggests load, which polls would add to.
    const isPatient = mode === "socket" || this.#socket !== undefined;
    const waited = new Promise<Opened | undefined>((resolve) => {
      if (opening.isLate) return resolve(undefined);
      const cancel = isPatient ? undefined : runtime.after(WAIT_MS, () => resolve(undefined));
      void opening.opened.then(resolve).then(cancel);
    });
    void waited.then((opened) => {
      opening.isLate = opened === undefined;
      if (epoch !== this.#epoch) done(failed("the request was aborted"));
      else if (opened === undefined) this.#longPolls.send(poll, done, INTERIM_HOLD_MS);
      else if (this.#fallback.state !== "OFF") this.#longPolls.send(poll, done);
      else if (!opened.ok) done(err(linkError(opened.error)));
      else if (!this.#sendOverSocket(poll, done)) done(failed("the WebSocket was closed"));
    });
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
  #open(relayId: string | undefined): Opening {
    if (relayId !== this.#relayId) this.#dropSocket();
    this.#relayId = relayId;
    this.#opening ??= {
      opened: this.#attempt(pathOf("socket", relayId), this.#epoch),
      isLate: false,
    };
    return this.#opening;
  }

  async #attempt(path: string, epoch: number): Promise<Opened> {
    const { suspectsCuts } = this.#fallback;
    const first = suspectsCuts
      ? noAnswer("WebSockets keep disconnecting or stalling")
      : await this.#dial(path);
    const isSuspect =
      epoch === this.#epoch && isUnexplained(first) && (await this.#passesPlainly(path));
    // The control plane may have returned just before the plain request.
    const opened = isSuspect && !suspectsCuts ? await this.#dial(path) : first;
    if (epoch !== this.#epoch) {
      if (opened.ok) opened.value.close("it is no longer needed");
      return opened;
    }
    this.#opening = undefined;
    if (opened.ok) this.#adopt(opened.value);
    else if (obstacleIn(opened) || (isSuspect && isUnexplained(opened)))
      return this.#blocked(opened.error);
    else this.#fallback.noteOutage();
    return opened;
  }

  async #dial(path: string): Promise<Opened> {
    const { dialer, runtime } = this.#options;
    const wire = await dialer.dial(path);
    return wire.ok ? new Promise((opened) => new LinkSocket(wire.value, runtime, opened)) : wire;
  }

  async #passesPlainly(path: string): Promise<boolean> {
    const posted = await this.#options.dialer.probe(path);
    if (posted.ok) return true;
    const { error } = posted;
    return error.code === "STATUS" && error.status < 500 && !limitBehind(error);
  }

  #adopt(socket: LinkSocket): void {
    if (this.#options.mode === "auto") this.#fallback.watch(socket);
    this.#socket = socket;
    // Only an answer shows the session that the master is back, and with which settings.
    socket.releasesAtNextPing = this.#hasPollFailed;
  }

  #blocked(error: PostError): Opened {
    const { mode } = this.#options;
    const why = describe(error);
    if (mode === "socket")
      return noAnswer(
        `cannot open a WebSocket (${why}); use --link auto to fall back to long polling`,
      );
    this.#fallback.begin(why);
    return err(error);
  }
}

/** The edge's refusals of the upgrade itself. A poll would get its other refusals too. */
const OBSTACLES = new Map([
  ["NOT_FOUND", "the control plane runs an older release"],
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
  return obstacleIn(err(error)) ?? `the WebSocket upgrade request got HTTP ${error.status}`;
}
