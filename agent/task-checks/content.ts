/** Extracts the type and the beginning of the body from a raw HTTP response. */
import type { HttpContent } from "../core/check-plan.ts";

/** The body travels in status updates, which the master keeps in memory. */
const BODY_BYTES = 1_024;
const TYPE_BYTES = 128;

/** `text`: the bytes so far, as Latin-1. `isComplete`: more of them would change nothing. */
export function readContent(text: string): { content: HttpContent; isComplete: boolean } {
  const final = text.trimStart().replace(/^(?:HTTP\S* 1\d\d[\s\S]*?\n\r?\n)+/i, "");
  const gap = /\n\r?\n/.exec(final);
  const head = final.slice(0, gap?.index).replace(/\r?\n[ \t]+/g, " ");
  const rest = gap === null ? "" : final.slice(gap.index + gap[0].length);
  const header = (name: string) => new RegExp(`^${name}[ \t]*:(.*)`, "im").exec(head)?.[1]?.trim();
  const isEmpty = /^\S+\s+[23]04/.test(head);
  const length = isEmpty
    ? 0
    : Number(header("content-length")?.split(",")[0] ?? Number.POSITIVE_INFINITY);
  const { body, hasEnded } =
    !isEmpty && /chunked/i.test(header("transfer-encoding") ?? "")
      ? joinChunks(rest)
      : { body: rest.slice(0, length), hasEnded: rest.length >= length };
  const bytes = Buffer.from(body.slice(0, BODY_BYTES), "latin1");
  return {
    content: {
      content_type: header("content-type")?.slice(0, TYPE_BYTES) ?? "",
      // Streaming drops a character that the limit has cut.
      body: new TextDecoder().decode(bytes, { stream: true }),
    },
    isComplete: gap !== null && (hasEnded || body.length >= BODY_BYTES),
  };
}

function joinChunks(text: string): { body: string; hasEnded: boolean } {
  const sizeLine = /(?:\r?\n)?([\da-f]{1,8})[^\n]*\n/iy;
  let body = "";
  for (let line = sizeLine.exec(text); line !== null; line = sizeLine.exec(text)) {
    const size = Number.parseInt(line[1] ?? "", 16);
    if (size === 0) return { body, hasEnded: true };
    body += text.slice(sizeLine.lastIndex, sizeLine.lastIndex + size);
    sizeLine.lastIndex += size;
  }
  return { body, hasEnded: false };
}
