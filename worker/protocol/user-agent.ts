/**
 * Rimrock's own version, which is unrelated to that of the Mesos API. A test compares it with that
 * of package.json, which the SDK's type declarations cannot import.
 */
export const VERSION = "0.4.0";

/**
 * The `User-Agent` of Rimrock's clients. Cloudflare's Browser Integrity Check rejects the defaults
 * of some HTTP libraries, and a zone's rules can match this one.
 */
export const USER_AGENT: string = `rimrock/${VERSION}`;
