/**
 * The network of a local master's webhooks. Unlike a deployed Worker, workerd can reach this
 * machine and its LAN. A network binding filters each address that a name resolves to when it
 * connects, so a name cannot pass a check and then change its address.
 */
import { readFileSync } from "node:fs";
import { parseHookReach } from "../../worker/api/hook-reach.ts";

/** `allowed` is RIMROCK_HOOK_ALLOW. The master reports a mistake in it. */
export function hookNetworkBinding(allowed: string) {
  const reach = parseHookReach(allowed);
  const tlsOptions = { trustBrowserCas: true, trustedCertificates: extraCertificates() };
  return { network: { allow: ["public", ...(reach.ok ? reach.value.ranges : [])], tlsOptions } };
}

/** workerd takes one certificate per entry. */
function extraCertificates(): string[] {
  const file = process.env.NODE_EXTRA_CA_CERTS;
  try {
    const text = file ? readFileSync(file, "utf8") : "";
    return text.match(/-{5}BEGIN CERTIFICATE-{5}[^-]+-{5}END CERTIFICATE-{5}/g) ?? [];
  } catch {
    // Node warns about the file, and runs without it too.
    return [];
  }
}
