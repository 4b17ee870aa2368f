/** Why a browser cannot sign in. */
import { withStatus } from "./answer.ts";

export const sessionErrors = {
  ...withStatus(400, {
    NO_SESSIONS: () => "This deployment is open and has no secret, so nobody needs to sign in.",
    SESSION_TOO_LARGE: () =>
      "This token is too large for a cookie. Have its issuer send fewer claims.",
    FLOW_FAILED: (issuer: string, why: string) =>
      `Signing in with ${issuer} failed: ${why}. Go back and try again.`,
  }),
  ...withStatus(404, {
    NO_BROWSER_ISSUER: () => "No issuer of this name signs browsers in to this cluster.",
  }),
  ...withStatus(401, {
    CODE_EXPIRED: () =>
      "This link is older than a minute, or for another cluster. Run rimrock ui again.",
    FLOW_EXPIRED: () => "This sign-in took too long, or began in another browser. Begin it again.",
  }),
};
