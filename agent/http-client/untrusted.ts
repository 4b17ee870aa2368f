/** Recognizes Node's errors about a certificate that no trusted authority has signed. */

/** `text`: an error's code, or a message that contains it. */
export function isUntrusted(text: string): boolean {
  return /SELF_SIGNED_CERT|UNABLE_TO_VERIFY_LEAF|UNABLE_TO_GET_ISSUER|CERT_UNTRUSTED/.test(text);
}

export const TRUST_ADVICE =
  "if it uses a private CA, pass the CA certificate with --ca FILE or RIMROCK_CA";
