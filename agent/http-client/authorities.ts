/** The certificate authorities that the CLI and the agent trust. */
import { readFileSync } from "node:fs";
import { createSecureContext, rootCertificates, type SecureContext } from "node:tls";

/** The CA bundles of Debian, Fedora, openSUSE and the BSDs. */
const MACHINE_FILES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

/** Trusts Node's public authorities, the host's, and `own` (PEM). Takes up to 80 ms: cache it. */
export function trustedAuthorities(own: string | undefined): SecureContext {
  // `ca` replaces Node's defaults, so list them again.
  const known = [...rootCertificates, ...texts([process.env.NODE_EXTRA_CA_CERTS])];
  const ca = own === undefined ? known : [...known, own];
  // As in curl, the variable overrides the host's bundle.
  const [machine = ""] = texts(
    process.env.SSL_CERT_FILE ? [process.env.SSL_CERT_FILE] : MACHINE_FILES,
  );
  // As in curl, an issuing CA is trusted without its root.
  const allowPartialTrustChain = true;
  try {
    return createSecureContext({ ca: [...ca, machine], allowPartialTrustChain });
  } catch {
    // A corrupt host bundle must not disable the other authorities.
    return createSecureContext({ ca, allowPartialTrustChain });
  }
}

/**
 * The part of `trustedAuthorities` that most servers need, in a third of the time: `own`, or else
 * Node's default store. Undefined if that store may trust more than we do.
 */
export function likelyAuthorities(own: string | undefined): SecureContext | undefined {
  if (own !== undefined) return createSecureContext({ ca: [own], allowPartialTrustChain: true });
  // Options such as --use-openssl-ca add the host's directories, and so do distributions' builds.
  const { NODE_OPTIONS, NODE_USE_SYSTEM_CA } = process.env;
  if (process.execArgv.length > 0 || NODE_OPTIONS || NODE_USE_SYSTEM_CA) return undefined;
  if (/NODE_OPENSSL_CERT_STORE|openssl_system_ca_path/.test(JSON.stringify(process.config)))
    return undefined;
  // Allowing partial chains would make Node 20 copy the store.
  return createSecureContext();
}

/** The contents of the readable files. */
function texts(paths: readonly (string | undefined)[]): readonly string[] {
  return paths.flatMap((path) => {
    try {
      return path ? [readFileSync(path, "utf8")] : [];
    } catch {
      return [];
    }
  });
}
