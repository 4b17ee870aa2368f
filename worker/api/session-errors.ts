/** Why a browser cannot sign in. */
import { withStatus } from "./answer.ts";

export const sessionErrors = {
  ...withStatus(400, {
    NO_SESSIONS: () =>
      "Authentication is disabled on this deployment, so you do not need to sign in.",
    SESSION_TOO_LARGE: () =>
      "This token is too large for a cookie. Configure the identity provider to send fewer " +
      "claims.",
    FLOW_FAILED: (issuer: string, why: string) => `Signing in with ${issuer} failed: ${why}.`,
    HANDOVER_INVALID: () =>
      "This sign-in link is incomplete. Run rimrock login again, and open the whole URL.",
  }),
  ...withStatus(404, {
    NO_SIGN_ON: () => "This browser has no single sign-on session to refresh. Sign in first.",
    NO_BROWSER_ISSUER: () =>
      "No identity provider with this name is configured for browser sign-in on this cluster.",
  }),
  ...withStatus(
    503,
    {
      PROVIDER_UNAVAILABLE: (issuer: string, why: string) =>
        `The identity provider ${issuer} is unavailable (${why}). Try again later. If this ` +
        "persists, the administrator must check the issuer's URL.",
    },
    { "Retry-After": "5" },
  ),
  ...withStatus(401, {
    SESSION_STALE: () =>
      "The session must be refreshed. Reload the page, or run the command again.",
    SESSION_ENDED: (why: string) => `Your session has ended: ${why}.`,
    CODE_EXPIRED: () =>
      "This sign-in link has expired (it is valid for one minute), or is for another " +
      "cluster. Run rimrock ui again.",
    FLOW_EXPIRED: () =>
      "This sign-in took too long, or was started in another browser. Sign in again.",
  }),
};
