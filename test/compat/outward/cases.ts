/** How every client chooses its proxy, and which certificate authorities it trusts. */
import { readFileSync } from "node:fs";

interface Cases {
  readonly proxies: { url: string; env: Record<string, string>; proxy: string | null }[];
  /** A root has signed an issuing CA, which has signed the server. RIMROCK_CA contains `ca`. */
  readonly authorities: { ca: string; sendsIssuing: boolean; isTrusted: boolean }[];
}

export const CASES: Cases = JSON.parse(
  readFileSync(new URL("cases.json", import.meta.url), "utf8"),
);

export const NO_PROXIES = Object.fromEntries(
  ["http_proxy", "https_proxy", "all_proxy", "no_proxy"].flatMap((name) => [
    [name, ""],
    [name.toUpperCase(), ""],
  ]),
);
