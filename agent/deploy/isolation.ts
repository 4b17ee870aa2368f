/** Proposes strict isolation for the cluster of a first deployment. */
import { SchedulerError } from "../../worker/sdk/error.ts";
import type { Secret } from "../../worker/std/secret.ts";
import { modeOfAnswer, STRICT_PROPOSAL } from "../cli/toolkit/access/isolation.ts";
import { connect } from "../cli/toolkit/connection/target.ts";
import { urlsOf } from "./addresses.ts";
import { administratorTarget } from "./administrator.ts";
import { messageOf } from "./platform.ts";
import type { Ports } from "./ports.ts";
import type { Step } from "./step.ts";
import type { Survey } from "./survey.ts";

/** A new address needs a while before it answers. */
const ATTEMPTS = 20;
const PAUSE_MS = 3_000;

/** None without a terminal, or for an upgrade. */
export async function isolationSteps(
  survey: Survey,
  ports: Ports,
  token: Secret | undefined,
): Promise<readonly Step[]> {
  if (survey.deployed || survey.options["dry-run"] || !ports.ask || !token) return [];
  const mode = modeOfAnswer(await ports.ask(`\n${STRICT_PROPOSAL}`));
  if (mode === undefined) return [];
  const run = async (): Promise<void> => {
    const { url, headers, ca } = administratorTarget(ports, urlsOf(survey));
    const { operator } = connect({ url, headers, ca, token: token.reveal() }, ports.openTransport);
    for (let attempt = 1; ; attempt++) {
      try {
        return await operator.isolation.set({ mode });
      } catch (error) {
        if (!SchedulerError.is(error)) throw error;
        if (attempt === ATTEMPTS) {
          const next = `npx rimrock isolation set ${mode}`;
          return ports.warn(
            `The control plane is deployed, but setting its isolation mode to ${mode} failed: ${messageOf(error)}\n` +
              `Until a mode is set, anyone with a framework token can run tasks as root. ` +
              `To set it (safe to repeat), run: ${next}`,
          );
        }
        await ports.sleep(PAUSE_MS);
      }
    }
  };
  return [{ what: `set tenant isolation to ${mode}`, run }];
}
