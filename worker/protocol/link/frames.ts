/**
 * The link's exchanges as text frames of a WebSocket. See "Sockets" in README.md.
 *
 * A frame is one of the words below, or lines of `ID HEAD JSON`. The head of a request is its verb;
 * the head of an answer is its HTTP status, followed by `/SECONDS` in place of Retry-After.
 */

/** The platform answers this without waking the relay. */
export const PING = "ping";
export const PONG = "pong";
/** Asks the relay to answer the socket's polls now. */
export const RELEASE = "release";
/** The id of the relay's first line, which holds the `SocketTerms`. */
export const TERMS_ID = 0;
/** The head of a later line with that id. The agent returns it, to show that it reads. */
export const RECEIPT = "receipt";
/** The head of a line with commands for a poll that goes on standing. */
export const PUSH = "push";

/** The limits of a frame from an agent. */
export const FRAME_BYTES = 2 * 1024 * 1024;
export const FRAME_LINES = 256;
/** A text of this many characters fits a frame, whatever the characters are. */
export const FRAME_LENGTH = FRAME_BYTES / 4;
export const AGENTS_PER_SOCKET = 32;

export interface Line {
  readonly id: number;
  readonly head: string;
  /** JSON without line breaks. */
  readonly body: string;
}

/** Joins lines into as few frames as the limits allow. A longer line gets its own frame. */
export function framesOf(lines: readonly Line[]): string[] {
  const frames: string[] = [];
  let texts: string[] = [];
  let length = 0;
  for (const { id, head, body } of lines) {
    if (texts.length === FRAME_LINES || (length > 0 && length + body.length > FRAME_LENGTH)) {
      frames.push(texts.join("\n"));
      texts = [];
      length = 0;
    }
    texts.push(`${id} ${head} ${body}`);
    length += body.length;
  }
  if (texts.length > 0) frames.push(texts.join("\n"));
  return frames;
}

/** Undefined if a line is malformed, or there are too many. */
export function linesOf(frame: string): Line[] | undefined {
  const lines: Line[] = [];
  for (const text of frame.split("\n", FRAME_LINES + 1)) {
    const [start, id, head = ""] = /^(\d{1,15}) (\S{1,32}) /.exec(text) ?? [];
    if (start === undefined || lines.length === FRAME_LINES) return undefined;
    lines.push({ id: Number(id), head, body: text.slice(start.length) });
  }
  return lines;
}
