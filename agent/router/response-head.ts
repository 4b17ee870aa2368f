/**
 * Rewrites an old or careless response's head as RFC 9112 tells a proxy to. Node's strict parser
 * then reads the result, and rejects what is still wrong. Its lenient mode is no alternative: that
 * also guesses at the framing of bodies, and differs between releases.
 */

const FIELDS = String.raw`(?:(?!content-length:|transfer-encoding:)[\w-]+:[\t -~]*\r\n)*`;
const FRAMING = String.raw`(?:content-length: \d+|transfer-encoding: chunked)\r\n`;
const USUAL = new RegExp(
  String.raw`^.{9}(?!204)[2-5]\d\d .*\r\n${FIELDS}(?:${FRAMING}${FIELDS})?\r\n$`,
  "i",
);
/** RFC 9110, section 5.5. */
const CONTROLS = /[^\t -~\x80-\xff]/g;
const STATUS_LINE = /^HTTP(?:\/([\d.]+))?[ \t]+(\d{3})(?:[ \t](.*))?$/i;

export interface RepairedHead {
  readonly text: string;
  /** Another head follows. */
  readonly isInterim: boolean;
}

/** The fast path: whether `bytes` start with a whole, final head that needs no repair. */
export function hasUsualHead(bytes: Buffer): boolean {
  const head = bytes.toString("latin1", 0, bytes.indexOf("\r\n\r\n") + 4);
  return head.startsWith("HTTP/1.1 ") && USUAL.test(head);
}

/** `head` ends with its empty line. A correct one stays as it is. Undefined: it is invalid. */
export function repairHead(head: string): RepairedHead | undefined {
  // Sections 2.2 (bare line feeds), 5.2 (folded lines) and 5.1 (space before the colon).
  const unfolded = head.trimStart().replace(/\r?\n[ \t]+/g, " ");
  const [first = "", ...lines] = unfolded.split(/\r?\n/).slice(0, -2);
  const [, version, status, reason = ""] = STATUS_LINE.exec(first) ?? [];
  if (status === undefined) return undefined;
  let fields = lines.map((line) => line.replace(CONTROLS, " ").replace(/^([^\s:]+)[ \t]+:/, "$1:"));
  const lengths = valuesOf(fields, /^content-length:/i);
  const codings = valuesOf(fields, /^transfer-encoding:/i);
  const framing = status === "204" || status < "200" ? [] : framingOf({ lengths, codings });
  if (framing === undefined) return undefined;
  const isClear = codings.length === 0 && lengths.length === framing.length;
  // Many servers send a length of 0 with 204, which leaves no doubt.
  if (!isClear && [...lengths, ...codings].join() !== "0") {
    const others = fields.filter((it) => !/^(?:content-length|transfer-encoding):/i.test(it));
    fields = [...others, ...framing];
  }
  const isInterim = status.startsWith("1") && status !== "101";
  // Node's parser would take the connection as finished before the final response.
  if (isInterim) fields = fields.filter((it) => !/^connection:/i.test(it));
  // HTTP/1.0 has no chunks (section 6.1), so that counts as a repair too.
  const minor = version === "1.1" || isInterim || codings.length > 0 ? 1 : 0;
  return {
    text: [`HTTP/1.${minor} ${status} ${reason}`, ...fields, "", ""].join("\r\n"),
    isInterim,
  };
}

function valuesOf(fields: readonly string[], name: RegExp): string[] {
  return fields
    .flatMap((line) => (name.test(line) ? line.replace(name, "").split(",") : []))
    .map((value) => value.trim().toLowerCase());
}

/** Section 6.3. Undefined if the lengths differ, or the router cannot decode the body. */
function framingOf(given: { lengths: string[]; codings: string[] }): string[] | undefined {
  const { lengths, codings } = given;
  if (codings.some((coding) => coding !== "chunked" && coding !== "identity")) return undefined;
  if (codings.includes("chunked")) return ["Transfer-Encoding: chunked"];
  const distinct = [...new Set(lengths)];
  return distinct.length > 1 ? undefined : distinct.map((length) => `Content-Length: ${length}`);
}
