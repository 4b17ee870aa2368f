/**
 * The agents' WebSockets: turns their lines into the requests that also arrive by HTTP.
 *
 * 1. A socket speaks only for the key that the edge verified at the upgrade.
 * 2. It ends with that token, after an hour, or with the deployment, which may change the secrets.
 * 3. Answers that are ready together share a frame.
 * 4. It ends when too much of what it was sent may be unread.
 * 5. Its attachment is up to date whenever the relay may sleep. Nothing else reads it.
 */
import type { Answer } from "../api/answer.ts";
import { linkErrors } from "../api/edge-errors.ts";
import {
  linkError,
  type RelayAnswer,
  type RelayRequest,
  readLine,
  relayAnswer,
} from "../ports/link-api.ts";
import type { LinkRefusal, SocketGrant } from "../ports/ports.ts";
import type { Messages } from "../protocol/descriptors.ts";
import {
  FRAME_BYTES,
  type Line,
  linesOf,
  PUSH,
  RECEIPT,
  RELEASE,
  TERMS_ID,
} from "../protocol/link/frames.ts";
import type * as link from "../protocol/link/messages.ts";
import { encodeJson } from "../protocol/wire/json.ts";
import { utf8Length } from "../protocol/wire/utf8.ts";
import {
  AgentSocket,
  closeSocket,
  type PlatformSocket,
  type StandingPoll,
} from "./agent-socket.ts";
import type { PollInput, RelayInput } from "./input.ts";
import { REST_AFTER_MS } from "./rest.ts";
import { type RelaySettings, sessionOf } from "./state.ts";
import { countLine, isTooMuch, nothingUnread } from "./unread.ts";

const LIFETIME_MS = 3_600_000;
/** A machine has two while it replaces one, and more if connections were lost unnoticed. */
const SOCKETS_PER_KEY = 4;
/** The timer prevents sleep, but for no longer than the relay takes to come to rest anyway. */
const SAVE_AFTER_MS = REST_AFTER_MS;
/** After a save of so many sockets the relay is hardly about to sleep: the next one can wait. */
const BUSY_SOCKETS = 10;
const BUSY_SAVE_AFTER_MS = 5_000;

export interface SocketPorts {
  /** Changes with the code, the variables and the secrets. */
  readonly version: string;
  accept(): { readonly socket: PlatformSocket; readonly response: Response };
  all(): readonly PlatformSocket[];
  /** When the platform last answered a ping. */
  pingedMs(socket: PlatformSocket): number | undefined;
}

/** What the sockets need of the relay's host. */
interface Relay {
  readonly settings: RelaySettings;
  /** Rises with each start of the relay, but not when it wakes. */
  life(): number;
  nowMs(): number;
  uuid(): string;
  after(delayMs: number, run: () => void): void;
  step(input: RelayInput): void;
  /** Returns the id of a new request. */
  hold(onAnswer: (answer: RelayAnswer) => void): number;
  /** Counts a request towards the key's limits. */
  spend(keyId: string | undefined, bytes: number): LinkRefusal | undefined;
  refusal(poll: link.PollRequest): LinkRefusal | undefined;
  report(report: link.ReportRequest, bytes: number): Promise<RelayAnswer>;
  callReply(reply: link.CallReply): Promise<RelayAnswer>;
  callInput(request: link.CallInputRequest): Promise<RelayAnswer>;
}

export class Sockets {
  readonly #ports: SocketPorts;
  readonly #relay: Relay;
  readonly #open = new Map<PlatformSocket, AgentSocket>();
  readonly #byPoll = new Map<number, AgentSocket>();
  readonly #changed = new Set<AgentSocket>();
  readonly #unsaved = new Set<AgentSocket>();
  #saveAfterMs = SAVE_AFTER_MS;

  constructor(ports: SocketPorts, relay: Relay) {
    this.#ports = ports;
    this.#relay = relay;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Takes over the sockets that stayed open during sleep, and returns their polls. */
  restore(): PollInput[] {
    return this.#ports.all().flatMap((platform) => {
      const kept = platform.deserializeAttachment();
      if (kept?.version !== this.#ports.version) {
        if (kept !== null) closeSocket(platform, "the control plane was redeployed");
        return [];
      }
      const socket = new AgentSocket(platform, kept);
      this.#open.set(platform, socket);
      return kept.polls.map((poll) => this.#stand(socket, poll));
    });
  }

  accept(asked: SocketGrant): Response {
    const refusal = this.#relay.spend(asked.keyId, 0);
    if (refusal !== undefined) {
      const { body, ...head } = relayAnswer(refusal, asked);
      return new Response(body, head);
    }
    if (asked.keyId !== undefined) this.#makeRoomFor(asked.keyId);
    const heardMs = this.#relay.nowMs();
    const expiresMs = Math.min(asked.expiresMs ?? Number.POSITIVE_INFINITY, heardMs + LIFETIME_MS);
    const { socket: platform, response } = this.#ports.accept();
    const { version } = this.#ports;
    const grant = { ...asked, expiresMs };
    const socket = new AgentSocket(platform, { version, grant, heardMs, unread: nothingUnread() });
    this.#open.set(platform, socket);
    const body = encodeJson("rimrock.link.SocketTerms", {
      ping_seconds: this.#relay.settings.pollHoldMs / 1_000,
      lifetime_seconds: (expiresMs - heardMs) / 1_000,
      relay_life: this.#relay.life(),
    });
    this.#send(socket, TERMS_ID, { status: 200, headers: {}, body });
    return response;
  }

  receive(platform: PlatformSocket, frame: string | ArrayBuffer): void {
    const socket = this.#open.get(platform);
    if (socket === undefined || !this.#isUsable(socket)) return;
    socket.heardMs = this.#relay.nowMs();
    if (frame === RELEASE) {
      this.#release(socket);
      this.#charge(socket, 0);
      return;
    }
    const fits = typeof frame === "string" && utf8Length(frame) <= FRAME_BYTES;
    const lines = fits ? linesOf(frame) : undefined;
    if (lines === undefined) this.close(platform, "a frame is malformed or too long");
    for (const line of lines ?? [])
      if (this.#open.has(platform) && !isTooMuch(socket.unread)) this.#serve(socket, line);
  }

  close(platform: PlatformSocket, reason: string): void {
    const socket = this.#open.get(platform);
    this.#open.delete(platform);
    if (socket !== undefined) this.#release(socket);
    closeSocket(platform, reason);
  }

  push(requestId: number, commands: readonly link.Command[]): void {
    const socket = this.#byPoll.get(requestId);
    const poll = socket?.polls.get(requestId);
    if (socket === undefined || poll === undefined) return;
    const body = encodeJson("rimrock.link.PollResponse", { commands });
    this.#sendLine(socket, { id: poll.lineId, head: PUSH, body });
  }

  /** The last sign of life on the socket of a standing poll. */
  heardMs(requestId: number): number {
    const socket = this.#byPoll.get(requestId);
    return socket === undefined ? 0 : this.#heardMs(socket);
  }

  /** Closes the silent and the expired. Returns when the next one can have been silent too long. */
  sweep(): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const socket of this.#open.values()) {
      const dueMs = this.#heardMs(socket) + this.#relay.settings.silenceMs;
      if (dueMs <= this.#relay.nowMs())
        this.close(socket.platform, "the agent stopped sending messages");
      else if (this.#isUsable(socket)) nextMs = Math.min(nextMs, dueMs);
    }
    return nextMs;
  }

  /** Pings count only while a poll stands: an agent that takes no commands is not alive. */
  #heardMs({ platform, polls, heardMs }: AgentSocket): number {
    return polls.size === 0 ? heardMs : Math.max(heardMs, this.#ports.pingedMs(platform) ?? 0);
  }

  #serve(socket: AgentSocket, { id, head, body }: Line): void {
    const relay = this.#relay;
    const bytes = utf8Length(body);
    const refuse = (answer: Answer): void => {
      this.#send(socket, id, answer);
      this.#charge(socket, bytes);
    };
    const serve = <N extends RelayRequest>(name: N, use: (message: Messages[N]) => void): void => {
      const read = readLine(name, { body, bytes }, socket.grant.keyId);
      if (read.ok) use(read.value);
      else refuse(read.error);
    };
    const answer = (given: RelayAnswer): void => this.#answer(socket, id, given);
    if (head === "poll")
      serve("rimrock.link.PollRequest", (request) => this.#poll(socket, { lineId: id, request }));
    else if (head === "report")
      serve(
        "rimrock.link.ReportRequest",
        (report) => void relay.report(report, bytes).then(answer),
      );
    else if (head === "call-reply")
      serve("rimrock.link.CallReply", (reply) => void relay.callReply(reply).then(answer));
    else if (head === "call-input")
      serve("rimrock.link.CallInputRequest", (asked) => void relay.callInput(asked).then(answer));
    else if (head === RECEIPT) this.#takeReceipt(socket, body);
    else refuse(linkError(linkErrors.NOT_FOUND(head)));
  }

  #takeReceipt(socket: AgentSocket, text: string): void {
    if (text === socket.unread.awaited) socket.unread = nothingUnread();
    else this.#charge(socket, utf8Length(text));
    this.#flushSoon(socket);
  }

  #poll(socket: AgentSocket, poll: StandingPoll): void {
    const refusal = this.#relay.refusal(poll.request);
    if (refusal === undefined) this.#relay.step(this.#stand(socket, poll));
    else this.#answer(socket, poll.lineId, refusal);
    if (socket.isOverfull) this.close(socket.platform, "too many agents share this socket");
    this.#flushSoon(socket);
  }

  #stand(socket: AgentSocket, poll: StandingPoll): PollInput {
    const requestId = this.#relay.hold((answer) => {
      socket.heardMs = this.#heardMs(socket);
      socket.polls.delete(requestId);
      this.#byPoll.delete(requestId);
      this.#answer(socket, poll.lineId, answer);
    });
    socket.polls.set(requestId, poll);
    this.#byPoll.set(requestId, socket);
    return { type: "POLL", requestId, request: poll.request, isStanding: true };
  }

  #release({ polls, platform }: AgentSocket): void {
    const isClosed = !this.#open.has(platform);
    for (const [requestId, { request }] of polls)
      this.#relay.step({ type: "POLL_RELEASED", requestId, session: sessionOf(request), isClosed });
  }

  /** For what the relay's gate does not see. */
  #charge({ platform, grant }: AgentSocket, bytes: number): void {
    if (this.#relay.spend(grant.keyId, bytes))
      this.close(platform, "the agent exceeded its rate limit");
  }

  #makeRoomFor(keyId: string): void {
    const own = [...this.#open.values()].filter(({ grant }) => grant.keyId === keyId);
    own.sort((a, b) => b.heardMs - a.heardMs);
    for (const { platform } of own.slice(SOCKETS_PER_KEY - 1))
      this.close(platform, "the machine has opened too many sockets");
  }

  /** Closes the socket if it has expired. */
  #isUsable({ platform, grant }: AgentSocket): boolean {
    if (grant.expiresMs <= this.#relay.nowMs()) this.close(platform, "the socket has expired");
    return this.#open.has(platform);
  }

  #answer(socket: AgentSocket, id: number, answer: RelayAnswer): void {
    this.#send(socket, id, relayAnswer(answer, socket.grant));
  }

  #send(socket: AgentSocket, id: number, { status, headers, body }: Answer): void {
    const wait = headers["Retry-After"];
    const text = typeof body === "string" ? body : new TextDecoder().decode(body);
    const head = wait === undefined ? `${status}` : `${status}/${wait}`;
    this.#sendLine(socket, { id, head, body: text });
  }

  #sendLine(socket: AgentSocket, line: Line): void {
    if (isTooMuch(socket.unread)) return;
    const receiptRequest = countLine(socket.unread, line, this.#relay.uuid);
    if (receiptRequest !== undefined) socket.queue(receiptRequest);
    socket.queue(line);
    this.#flushSoon(socket);
  }

  #flushSoon(socket: AgentSocket): void {
    // In workerd, `queueMicrotask` costs thirty times as much.
    if (this.#changed.size === 0) void Promise.resolve().then(() => this.#flush());
    this.#changed.add(socket);
  }

  #flush(): void {
    for (const socket of this.#changed) {
      if (this.#isUsable(socket) && !socket.flush()) this.close(socket.platform, "sending failed");
      if (isTooMuch(socket.unread))
        this.close(socket.platform, "the agent is not acknowledging messages");
      this.#changed.delete(socket);
      if (this.#unsaved.size === 0) this.#relay.after(this.#saveAfterMs, () => this.#save());
      this.#unsaved.add(socket);
    }
  }

  #save(): void {
    const sockets = [...this.#unsaved];
    this.#unsaved.clear();
    this.#saveAfterMs = sockets.length < BUSY_SOCKETS ? SAVE_AFTER_MS : BUSY_SAVE_AFTER_MS;
    for (const socket of sockets) {
      if (this.#open.has(socket.platform) && !socket.save())
        this.close(socket.platform, "sending failed");
    }
  }
}
