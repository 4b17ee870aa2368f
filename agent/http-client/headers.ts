/**
 * Extra headers for an access policy in front of the control plane. Their values are secret, so
 * they come from a file or a variable, and no error quotes them.
 */
import { USER_AGENT } from "../../worker/protocol/user-agent.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { Secret } from "../../worker/std/secret.ts";

export const HEADERS_VARIABLE = "RIMROCK_HEADERS";

/** By lowercase name. */
export type ExtraHeaders = ReadonlyMap<string, Secret>;

export interface HeaderSources {
  /** The values of `--header`, each `@FILE`. */
  readonly options: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly readFile: (path: string) => Result<string, string>;
}

const OWN_HEADERS = /^(?:accept|authorization|connection|content-.*|host|transfer-encoding)$/;
/** Node's servers accept 16 KiB for the whole head of a request. */
const TEXT_LENGTH_MAX = 12_000;

/** A header in a file overrides the same one in the variable. The error names its source. */
export function readHeaders(sources: HeaderSources): Result<ExtraHeaders, string> {
  const inherited = parseHeaders(sources.env[HEADERS_VARIABLE] ?? "");
  if (!inherited.ok) return err(`${HEADERS_VARIABLE}: ${inherited.error}`);
  const headers = [...inherited.value];
  for (const option of sources.options) {
    if (!option.startsWith("@")) {
      return err(
        "--header takes @FILE, because other users can read a command line; " +
          `put lines like 'Name: value' in a file or in ${HEADERS_VARIABLE}`,
      );
    }
    const text = sources.readFile(option.slice(1));
    const parsed = text.ok ? parseHeaders(text.value) : text;
    if (!parsed.ok) return err(`--header ${option}: ${parsed.error}`);
    if (parsed.value.size === 0) return err(`--header ${option}: the file contains no headers`);
    headers.push(...parsed.value);
  }
  return ok(new Map(headers));
}

/** Parses lines of `Name: value`, and skips blank lines and comments. The error is a clause. */
export function parseHeaders(text: string): Result<ExtraHeaders, string> {
  if (text.length > TEXT_LENGTH_MAX)
    return err(`the headers are longer than ${TEXT_LENGTH_MAX} characters`);
  const headers = new Map<string, Secret>();
  for (const [at, written] of text.split(/\r\n?|\n/).entries()) {
    const line = written.trim();
    if (line === "" || line.startsWith("#")) continue;
    const wrong = (problem: string) => err(`line ${at + 1} ${problem}`);
    const [, name, value] = /^([\w!#$%&'*+.^`|~-]+):\s*(.+)$/s.exec(line) ?? [];
    if (name === undefined || value === undefined) return wrong("is not in the form 'Name: value'");
    if (/[^\t -~]/.test(value)) return wrong("has a character that is not printable ASCII");
    if (OWN_HEADERS.test(name.toLowerCase())) return wrong(`sets ${name}, which Rimrock reserves`);
    headers.set(name.toLowerCase(), new Secret(value));
  }
  return ok(headers);
}

/** For a request to the control plane, and to no other host. */
export function revealHeaders(headers: ExtraHeaders): Record<string, string> {
  return Object.fromEntries([...headers].map(([name, value]) => [name, value.reveal()]));
}

/** The headers of each of an agent's requests to the control plane. */
export function agentHeaders(extra: ExtraHeaders): Record<string, string> {
  return { "user-agent": USER_AGENT, ...revealHeaders(extra) };
}

/** A clause about an unexpected redirect. It omits the path and the query, which may be secret. */
export function describeRedirect(location: string, from: URL): string {
  const target = URL.canParse(location, from.href) ? new URL(location, from) : from;
  if (target.hostname === from.hostname && target.protocol !== from.protocol) {
    return `the server redirects to ${target.origin}; use that address`;
  }
  return (
    `the server redirects to ${target.origin}, probably a login page; if an access proxy is in ` +
    `front of the control plane, pass a service token's headers with --header @FILE or ${HEADERS_VARIABLE}`
  );
}
