/** Parses a response's head, and repairs an old or careless one as RFC 9112 tells a proxy to. */

const STATUS_LINE = /^HTTP(?:\/([\d.]+))?[ \t]+([1-9]\d\d)(?:[ \t]([\t -~\x80-\xff]*))?\r\n/i;
const FIELD = /([\w!#$%&'*+.^`|~-]+):[ \t]*(?![ \t])([\t -~\x80-\xff]*)\r\n/y;
/** RFC 9110, section 5.5. */
const CONTROLS = /[^\t -~\x80-\xff]/g;

export interface Head {
  readonly statusCode: number;
  readonly statusMessage: string;
  readonly rawHeaders: readonly string[];
  /** The entries of `Connection`. */
  readonly options: readonly string[];
  readonly upgrade: string | undefined;
  /** As announced. A 304, or a response to HEAD, has no body all the same. */
  readonly length: number | "CHUNKED" | "UNTIL_CLOSE";
  /** False also if the instance may disagree with us about where its next response starts. */
  readonly isReusable: boolean;
}

/** `text` is Latin-1, and ends with its first empty line. Undefined: it is invalid. */
export function parseHead(text: string): Head | undefined {
  const head = parseFields(text);
  if (head !== undefined) return head;
  // Sections 2.2 (bare line feeds), 5.2 (folded lines) and 5.1 (space before the colon).
  const [first, ...lines] = text
    .trimStart()
    .replace(/\r?\n[ \t]+/g, " ")
    .split(/\r?\n/);
  const fields = lines.map((it) => it.replace(CONTROLS, " ").replace(/^([^\s:]+)[ \t]+:/, "$1:"));
  const repaired = parseFields([first, ...fields].join("\r\n"));
  return repaired && { ...repaired, isReusable: false };
}

/** The entries of a header that is a list, in lowercase. */
export function entriesOf(value: string | undefined): string[] {
  if (value === undefined) return [];
  return (value.includes(",") ? value.split(",") : [value]).map((it) => it.trim().toLowerCase());
}

function parseFields(text: string): Head | undefined {
  const start = STATUS_LINE.exec(text);
  if (start === null) return undefined;
  const rawHeaders: string[] = [];
  const lengths: string[] = [];
  const codings: string[] = [];
  const options: string[] = [];
  let upgrade: string | undefined;
  for (FIELD.lastIndex = start[0].length; !text.startsWith("\r\n", FIELD.lastIndex);) {
    const field = FIELD.exec(text);
    if (field === null) return undefined;
    const { 1: name = "", 2: value = "" } = field;
    rawHeaders.push(name, value);
    const lower = name.toLowerCase();
    if (lower === "content-length") lengths.push(...entriesOf(value));
    else if (lower === "transfer-encoding") codings.push(...entriesOf(value));
    else if (lower === "connection") options.push(...entriesOf(value));
    else if (lower === "upgrade") upgrade = value;
  }
  const { 1: version, 2: status, 3: statusMessage = "" } = start;
  const statusCode = Number(status);
  const isEmpty = statusCode < 200 || statusCode === 204;
  const length = isEmpty ? 0 : lengthOf({ lengths, codings });
  if (length === undefined) return undefined;
  // HTTP/1.0 has no chunks (section 6.1). A length of 0 with 204 is common, and leaves no doubt.
  const isClear =
    length === "CHUNKED"
      ? version === "1.1" && lengths.length + codings.length === 1
      : codings.length === 0 && lengths.length <= 1 && !(isEmpty && (lengths[0] ?? "0") !== "0");
  const staysOpen = version === "1.1" || (version === "1.0" && options.includes("keep-alive"));
  const isReusable = isClear && staysOpen && !options.includes("close");
  return { statusCode, statusMessage, rawHeaders, options, upgrade, length, isReusable };
}

/** Section 6.3. Undefined if the lengths differ, or the router cannot decode the body. */
function lengthOf(given: { lengths: string[]; codings: string[] }): Head["length"] | undefined {
  const { lengths, codings } = given;
  if (codings.some((coding) => coding !== "chunked" && coding !== "identity")) return undefined;
  if (codings.includes("chunked")) return "CHUNKED";
  const first = lengths[0];
  if (first === undefined) return "UNTIL_CLOSE";
  const isValid = /^\d+$/.test(first) && Number.isSafeInteger(Number(first));
  return isValid && lengths.every((length) => length === first) ? Number(first) : undefined;
}
