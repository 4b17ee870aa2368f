/** Deploys a Cloudflare Tunnel with its token, and removes either kind of ingress. */

import { INGRESS_SERVICE, SHARING } from "../../protocol/agents/router.ts";
import type { Changed, ChangeParameters, Plan } from "../../protocol/services/answers.ts";
import type { Operator } from "../operator.ts";
import { readIngress, tokenUpdated } from "./state.ts";
import {
  definitionOf,
  hashOf,
  type Placed,
  settingsOf,
  TOKEN_SECRET,
  tunnelIdOf,
} from "./tunnel.ts";

export interface TunnelRequest {
  /** The stored settings with their changes. */
  readonly placed: Placed;
  readonly instances: number;
  /** Undefined keeps the stored token. */
  readonly token: string | undefined;
  /** When the stored token was set. */
  readonly updated: string | undefined;
}

export interface TunnelPlan {
  readonly settings: Placed;
  /** `checkPlan` is called before a new token is stored, and throws to prevent that. */
  deploy(how: ChangeParameters, checkPlan: (plan: Plan) => void): Promise<Changed>;
}

/** Changes nothing. */
export function planTunnel(operator: Operator, request: TunnelRequest): TunnelPlan {
  const { placed, instances, token, updated } = request;
  // "rimrock secret set" may have replaced the token that the labels describe.
  const known: Partial<Placed> = placed.tokenUpdated === updated ? placed : {};
  const tokenHash = token ? hashOf(token) : known.tokenHash;
  const settings = { ...placed, tokenHash, tunnel: token ? tunnelIdOf(token) : known.tunnel };
  const isNew = token !== undefined && tokenHash !== known.tokenHash;
  const definitionAt = (time: string | undefined) =>
    definitionOf({ ...settings, tokenUpdated: time }, instances);
  const planned = definitionAt(isNew && updated ? "now" : updated);
  const { services, secrets } = operator;
  return {
    settings,
    async deploy(how, checkPlan) {
      if (!isNew || how.plan) return await services.deploy(planned, how);
      checkPlan((await services.deploy(planned, { plan: true })).plan);
      await secrets.set(TOKEN_SECRET, { value: new TextEncoder().encode(token) });
      return await services.deploy(definitionAt(await tokenUpdated(operator)), how);
    },
  };
}

export interface IngressRemoval {
  /** Like `secret NAME`. Empty if there is no ingress. */
  readonly removed: readonly string[];
  readonly isCaddy: boolean;
  run(): Promise<void>;
}

/** Changes nothing until `run`. */
export async function planIngressRemoval(operator: Operator): Promise<IngressRemoval> {
  const { services, secrets } = operator;
  const [service, { secrets: stored = [] }] = await Promise.all([
    readIngress(operator),
    secrets.list(),
  ]);
  const own = [TOKEN_SECRET, SHARING.secret].filter((name) =>
    stored.some((it) => it.name === name),
  );
  return {
    removed: [
      ...(service ? [`service ${INGRESS_SERVICE}`] : []),
      ...own.map((name) => `secret ${name}`),
    ],
    isCaddy: Boolean(settingsOf(service?.labels).agent),
    async run() {
      if (service) await services.delete(INGRESS_SERVICE, { force: true });
      for (const name of own) await secrets.remove(name);
    },
  };
}
