/** Adds and retires root secrets. Only the newest two are valid, so a third is never added. */

import { Keys, newRootSecret } from "../../worker/auth/keys.ts";
import { peekClaims, signAdminToken } from "../../worker/auth/tokens.ts";
import { generationOf, rootSecretNames } from "../../worker/protocol/deployment.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import type { Operator } from "../../worker/sdk/operator.ts";
import { Secret } from "../../worker/std/secret.ts";
import { fail } from "../cli/toolkit/command.ts";
import { clusterUrl } from "../cli/toolkit/connection/cluster-url.ts";
import { connect, readToken, type Target } from "../cli/toolkit/connection/target.ts";
import { counted, printable } from "../cli/toolkit/terminal/print.ts";
import { urlsOf } from "./addresses.ts";
import { administratorTarget } from "./administrator.ts";
import { messageOf } from "./platform.ts";
import type { Bindings, Ports } from "./ports.ts";
import type { Step } from "./step.ts";
import { deployCommand, type Survey } from "./survey.ts";

/** The newest root secret's name and the time of its making. The Worker ignores this variable. */
const RECORD = "RIMROCK_ROTATED";
/** A new version takes some seconds to reach every edge. */
const RESEAL_ATTEMPTS = 30;
const RESEAL_PAUSE_MS = 2_000;

export interface NewRoot extends Bindings {
  readonly name: string;
  readonly adminToken: Secret;
}

/** Undefined if the deployment keeps its root secrets. */
export async function newRoot(survey: Survey): Promise<NewRoot | undefined> {
  const { options, configuration, deployed } = survey;
  const [configured] = rootSecretNames(Object.keys(configuration.variables));
  if (configured)
    fail(
      `Remove ${configured} from wrangler.toml: a root secret must not be stored as a plain variable.`,
    );
  if (survey.build) return undefined;
  const [newest, older] = deployed?.rootSecrets ?? [];
  if (!options["rotate-secret"] && newest) return undefined;
  if (options["rotate-secret"] && !newest)
    fail(`'${survey.name}' has no root secret to rotate. Check --name, or deploy first.`);
  if (older) {
    fail(
      `Only two root secrets can exist, and tokens or stored secrets may still depend on the previous one (${older}).\n` +
        `Remove it before you rotate again: ${deployCommand(survey, "--retire-secret")}`,
    );
  }
  const name = newest ? `RIMROCK_SECRET_${generationOf(newest) + 1}` : "RIMROCK_SECRET";
  const variables = newest ? { [RECORD]: `${name} ${new Date().toISOString()}` } : undefined;
  const secret = newRootSecret();
  return {
    name,
    variables,
    secrets: { [name]: secret },
    adminToken: await signAdminToken(new Keys([secret])),
  };
}

/** An edge that accepts the new token also has the new secret. */
export async function resealAfterRotation(
  survey: Survey,
  ports: Ports,
  token: Secret,
): Promise<void> {
  const { url, headers, ca } = administratorTarget(ports, urlsOf(survey));
  for (let attempt = 1; ; attempt++) {
    try {
      await reseal(ports, await clustersAt({ url, headers, ca, token: token.reveal() }, ports));
      return;
    } catch (error) {
      const mayPass =
        SchedulerError.is(error) && (error.retryable || error.code === "UNAUTHENTICATED");
      if (!mayPass || attempt === RESEAL_ATTEMPTS) {
        fail(
          `Re-encrypting the stored secrets failed: ${messageOf(error)}\n` +
            "Both root secrets are valid, so nothing is lost. --retire-secret re-encrypts the remaining secrets.",
        );
      }
      await ports.sleep(RESEAL_PAUSE_MS);
    }
  }
}

export function retirementSteps(survey: Survey, ports: Ports): readonly Step[] {
  const { name, options, deployed } = survey;
  const [, ...older] = deployed?.rootSecrets ?? [];
  if (older.length === 0)
    fail(
      `'${name}' has no older root secret to retire. To replace its only root secret, run --rotate-secret first.`,
    );
  const check = async (): Promise<void> => {
    const needs = await remainingNeeds(survey, ports).catch((error) => [
      `Unknown: any token or stored secret may be affected, because the check failed (log in with the admin token first): ${messageOf(error)}`,
    ]);
    if (needs.length === 0) return;
    ports.warn(
      [
        `These will stop working if the old root secret ${older.join(", ")} is removed:`,
        ...needs.map(printable),
      ].join("\n  "),
    );
    if (!options.force)
      fail(
        "Nothing was removed. Fix the items above (replace and revoke old tokens), or add --force.",
      );
  };
  // Oldest first: removing the second of three would make the third valid again.
  const removals = older.reverse().map(
    (secret): Step => ({
      what: `remove ${secret}`,
      run: (account) => account.call("DELETE", `/scripts/${name}/secrets/${secret}`),
    }),
  );
  return [
    {
      what: "re-encrypt the stored secrets, and look for tokens issued before the rotation",
      run: check,
    },
    ...removals,
  ];
}

/** Reseals, then lists what still depends on an older root secret. */
async function remainingNeeds(survey: Survey, ports: Ports): Promise<readonly string[]> {
  const { rootSecrets = [], bindings } = survey.deployed ?? {};
  const [recorded, time = ""] = bindings?.get(RECORD)?.text?.split(" ") ?? [];
  // After a rotation by hand, any token may be older.
  const rotatedSeconds =
    (recorded === rootSecrets[0] && Date.parse(time) / 1_000) || Number.POSITIVE_INFINITY;
  const target = administratorTarget(ports, urlsOf(survey));
  const clusters = await clustersAt(target, ports);
  const unopened = await reseal(ports, clusters);
  // A third secret is not valid, but may be the only way back to these.
  const needs = rootSecrets.length > 2 ? unopened : [];
  const token = target.tokenFile === undefined ? target.token : readToken(target.tokenFile);
  const issuedSeconds = peekClaims(new Secret(token ?? ""))?.iat;
  if (issuedSeconds !== undefined && issuedSeconds < Math.floor(rotatedSeconds)) {
    needs.push(
      "The admin token that you are using. Log in with the token that the rotation printed.",
    );
  }
  for (const [cluster, operator] of clusters) {
    const { tokens = [] } = await operator.tokens.list();
    for (const { id, kind, principal, form, created, expires, uses_left } of tokens) {
      const isSpent = uses_left === 0 || (expires !== undefined && expires * 1_000 <= Date.now());
      if (form !== "token" || isSpent || created >= rotatedSeconds) continue;
      needs.push(`The ${kind} token ${id} of '${principal}' in the cluster '${cluster}'.`);
    }
  }
  return needs;
}

type Clusters = ReadonlyMap<string, Operator>;

async function clustersAt(target: Target, { openTransport }: Ports): Promise<Clusters> {
  const at = (name?: string) =>
    connect({ ...target, url: clusterUrl(target.url, name) }, openTransport).operator;
  const { clusters = [] } = await at().clusters.list();
  return new Map(clusters.map(({ name }) => [name, at(name)]));
}

/** Returns a sentence for each secret that no valid root secret opens. */
async function reseal({ say, warn }: Ports, clusters: Clusters): Promise<string[]> {
  const lost: string[] = [];
  for (const [cluster, operator] of clusters) {
    const { resealed, unopened = [], unopened_issuers = [] } = await operator.secrets.reseal();
    say(`Cluster '${cluster}': ${counted(resealed, "secret")} re-encrypted`);
    lost.push(
      ...unopened.map(
        (name) =>
          `The secret '${name}' in the cluster '${cluster}' cannot be decrypted with any valid root secret. ` +
          `Store it again with: npx rimrock secret set ${name} --cluster ${cluster}`,
      ),
      ...unopened_issuers.map(
        (name) =>
          `The client secret of the issuer '${name}' cannot be decrypted with any valid root secret. ` +
          `Store it again with: npx rimrock issuer set ${name} --client-secret-file FILE`,
      ),
    );
  }
  for (const sentence of lost) warn(sentence);
  return lost;
}
