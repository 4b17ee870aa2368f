/** The rules of HTTP that the router, the checks and the generated proxy files share. */

/** Our pseudonym in `Via` (RFC 9110, section 7.6.3). */
export const VIA_NAME = "rimrock";
/** A service may pass a request on to another through the same proxy, so one return is no loop. */
export const LOOP_HOPS = 16;

export const HEALTH_PATH = "/healthz";
/** Not hostnames: a monitor of a deleted service must not get the proxy's 200. */
export const HEALTH_HOST = /^([0-9.]*|\[.*\]|localhost)(:[0-9]*)?$/;

/** In every spelling that some server resolves, so that `/public/../admin` stays private. */
export const DOT_SEGMENT = /^[^?]*(\/|\\|%2f|%5c)([.]|%2e)([.]|%2e)([/;?#]|\\|%2f|%5c|%3b|$)/i;

/** Narrower than a token, so that it is safe in every proxy's configuration. */
export const HEADER_NAME = /^[a-z][\w-]{0,63}$/i;
/** A name or an address, and perhaps a port. */
export const HOST_HEADER = /^(?:[\w.~-]+|\[[\da-f:.]+\])(?::\d{0,5})?$/i;

/** Why a check cannot send this header. It does not quote the value, which may be a credential. */
export function checkHeaderMistake(name: string, value: string): string | undefined {
  if (!HEADER_NAME.test(name))
    return "a header's name must be a letter, followed by at most 63 letters, digits, - and _";
  if (/^(?:connection|content-length|transfer-encoding)$/i.test(name))
    return `a check cannot set ${name}; remove it`;
  if (!/^[ -~]{0,4096}$/.test(value))
    return `${name} must have at most 4096 printable ASCII characters`;
  if (/^host$/i.test(name) && !HOST_HEADER.test(value))
    return `${name} must be a hostname such as shop.example.com`;
  return undefined;
}
