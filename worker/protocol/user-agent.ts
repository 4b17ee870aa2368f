/**
 * The `User-Agent` of Rimrock's clients. Cloudflare's Browser Integrity Check rejects the defaults
 * of some HTTP libraries, and a zone's rules can match this one. A test compares the version with
 * that of package.json, which the SDK's type declarations cannot import.
 */
export const USER_AGENT = "rimrock/0.1.0";
