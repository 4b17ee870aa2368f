export const TUNNEL_ID = "11111111-2222-3333-4444-555555555555";

/** Has the form of a Cloudflare Tunnel's token, and is valid nowhere. */
export function tunnelToken(secret: string): string {
  return btoa(JSON.stringify({ a: "account", t: TUNNEL_ID, s: btoa(secret) }));
}
