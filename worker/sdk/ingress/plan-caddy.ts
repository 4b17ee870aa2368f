/** Works out where Caddy runs and with which definition, and deploys it. */

import { SHARING } from "../../protocol/agents/router.ts";
import type { Changed, ChangeParameters, Plan, Service } from "../../protocol/services/answers.ts";
import { type Context, fail } from "../operation.ts";
import { caddyDefinition, certificatesOf, isShared, machinesOf } from "./caddy.ts";
import { keepCertificates, place } from "./machines.ts";
import { routerAgents, timeOf } from "./state.ts";
import { type Agent, hashOf, type Settings, settingsOf, TOKEN_SECRET } from "./tunnel.ts";

export interface CaddyRequest {
  readonly settings: Settings;
  /** The connected agents that may run Caddy. */
  readonly agents: readonly Agent[];
  /** The ingress as it is deployed now. */
  readonly service: Service | undefined;
  /** Accepts that certificates which only a leaving machine has must be ordered again. */
  readonly mayLoseCertificates: boolean;
}

export interface CaddyPlan {
  readonly settings: Settings;
  /** The machines on which Caddy can start now. */
  readonly active: readonly string[];
  /** `checkPlan` is called before missing secrets are created, and throws to prevent that. */
  deploy(how: ChangeParameters, checkPlan?: (plan: Plan) => void): Promise<Changed>;
}

/** Changes nothing. */
export async function planCaddy(context: Context, request: CaddyRequest): Promise<CaddyPlan> {
  const { operator } = context;
  const { services, secrets } = operator;
  const { agents, service } = request;
  const current = machinesOf(settingsOf(service?.labels));
  // A machine that is down for a while keeps its Caddy.
  const away = (await routerAgents(operator, "away")).filter((it) => current.includes(it.hostname));
  const settings = place(context, request.settings, [...agents, ...away]);
  if (service && !request.mayLoseCertificates) await keepCertificates(operator, service, settings);
  const { secrets: stored = [] } = await secrets.list();
  const versions = certificatesOf(settings).map((name) => {
    const { version, updated } =
      stored.find((secret) => secret.name === name) ??
      fail(`there is no secret ${name}; run: cat CHAIN.pem KEY.pem | rimrock secret set ${name}`);
    return hashOf(`${name} ${version} ${timeOf(updated)}`);
  });
  const definition = (hasKey: boolean) =>
    JSON.stringify(caddyDefinition(settings, { versions, hasKey }));
  // Only an operator can store the first, so a later command knows that it can trust the labels.
  const missing = [TOKEN_SECRET, ...(isShared(settings) ? [SHARING.secret] : [])].filter(
    (name) => !stored.some((secret) => secret.name === name),
  );
  const planned = definition(!missing.includes(SHARING.secret));
  return {
    settings,
    active: machinesOf(settings).filter((name) =>
      agents.some((it) => it.hostname === name && it.service === "ACTIVE"),
    ),
    async deploy(how, checkPlan) {
      if (how.plan) return await services.deploy(planned, how);
      if (missing.length > 0) checkPlan?.((await services.deploy(planned, { plan: true })).plan);
      // A key must not come from the operator's `random`, which may be predictable.
      for (const name of missing)
        await secrets.set(name, { value: crypto.getRandomValues(new Uint8Array(32)) });
      return await services.deploy(definition(true), how);
    },
  };
}
