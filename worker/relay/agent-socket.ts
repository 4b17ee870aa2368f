/** One hibernating WebSocket. Its attachment keeps the caller and the standing polls over sleep. */
import type { SocketGrant } from "../ports/ports.ts";
import { AGENTS_PER_SOCKET, framesOf, type Line } from "../protocol/link/frames.ts";
import type * as link from "../protocol/link/messages.ts";
import type { Unread } from "./unread.ts";

/** What the relay uses of the platform's WebSocket. */
export interface PlatformSocket {
  send(frame: string): void;
  close(code: number, reason: string): void;
  serializeAttachment(value: Attachment | null): void;
  /** Null once the relay has closed the socket. */
  deserializeAttachment(): Attachment | null;
}

export interface Attachment {
  /** The deployment that accepted the socket. Others read no further field. */
  readonly version: string;
  readonly grant: SocketGrant & { readonly expiresMs: number };
  readonly heardMs: number;
  readonly unread: Unread;
  readonly polls: readonly StandingPoll[];
}

export interface StandingPoll {
  readonly lineId: number;
  readonly request: link.PollRequest;
}

/** An attachment holds 16,384 bytes. A character takes up to two, the rest of a poll about 150. */
const IDS_LENGTH_MAX = 5_000;
const CLOSE_CODE = 4_000;

export class AgentSocket {
  readonly platform: PlatformSocket;
  readonly grant: Attachment["grant"];
  /** By the relay's request id. */
  readonly polls = new Map<number, StandingPoll>();
  /** The last sign of life, apart from the pings since the standing polls began. */
  heardMs: number;
  unread: Unread;
  readonly #version: string;
  readonly #unsent: Line[] = [];

  constructor(
    platform: PlatformSocket,
    { version, grant, heardMs, unread }: Omit<Attachment, "polls">,
  ) {
    this.platform = platform;
    this.grant = grant;
    this.heardMs = heardMs;
    this.unread = unread;
    this.#version = version;
  }

  /** Whether the attachment could not hold the polls. */
  get isOverfull(): boolean {
    let length = 0;
    for (const { request } of this.polls.values()) {
      const { agent_id, session_id, endpoints_version = "" } = request;
      length += agent_id.value.length + session_id.length + endpoints_version.length;
    }
    return length > IDS_LENGTH_MAX || this.polls.size > AGENTS_PER_SOCKET;
  }

  queue(line: Line): void {
    this.#unsent.push(line);
  }

  /** Sends the queued lines. False: the connection has ended. */
  flush(): boolean {
    return succeeds(() => {
      for (const frame of framesOf(this.#unsent.splice(0))) this.platform.send(frame);
    });
  }

  /** Writes the attachment. False: the connection has ended. */
  save(): boolean {
    const { platform, grant, heardMs, unread } = this;
    const polls = [...this.polls.values()];
    return succeeds(() =>
      platform.serializeAttachment({ version: this.#version, grant, heardMs, unread, polls }),
    );
  }
}

/** The platform lists a socket until its peer has closed too, so this also marks it. */
export function closeSocket(platform: PlatformSocket, reason: string): void {
  succeeds(() => {
    platform.serializeAttachment(null);
    platform.close(CLOSE_CODE, reason);
  });
}

/** The platform's methods throw once the socket is closed. */
function succeeds(use: () => void): boolean {
  try {
    use();
    return true;
  } catch {
    return false;
  }
}
