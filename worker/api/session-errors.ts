/** Why a browser cannot sign in. */
import { withStatus } from "./answer.ts";

export const sessionErrors = {
  ...withStatus(400, {
    NO_SESSIONS: () =>
      "Authentication is disabled on this deployment, so you do not need to sign in.",
    SESSION_TOO_LARGE: () =>
      "This token is too large for a cookie. Configure the identity provider to send fewer " +
      "claims.",
    FLOW_FAILED: (issuer: string, why: string) =>
      `Signing in with ${issuer} failed: ${why}. Go back and try again.`,
  }),
  ...withStatus(404, {
    NO_BROWSER_ISSUER: () =>
      "No identity provider with this name is configured for browser sign-in on this cluster.",
  }),
  ...withStatus(401, {
    CODE_EXPIRED: () =>
      "This sign-in link has expired (it is valid for one minute), or is for another " +
      "cluster. Run rimrock ui again.",
    FLOW_EXPIRED: () =>
      "This sign-in took too long, or was started in another browser. Sign in again.",
  }),
};
