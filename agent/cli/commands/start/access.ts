/** Applies the access flags of `rimrock start`, and reports who may call the cluster. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { isWhollyOpen } from "../../../../worker/api/realms.ts";
import { rulingOf } from "../../../../worker/api/rights/acls.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { ok } from "../../../../worker/std/result.ts";
import { Secret } from "../../../../worker/std/secret.ts";
import type { ClusterOptions } from "../../../dev/cluster.ts";
import { adminTokenPath } from "../../../dev/root-secret.ts";
import { writeWholeFile } from "../../../system/whole-file.ts";
import { checkedAcls, putAcls, readAcls } from "../../toolkit/access/acl-file.ts";
import { importPasswords, readPasswords } from "../../toolkit/access/passwords.ts";
import type { CommandContext, Environment } from "../../toolkit/command.ts";
import { fail } from "../../toolkit/command.ts";
import { isLoopbackHost } from "../../toolkit/connection/cluster-url.ts";
import { readContexts } from "../../toolkit/connection/contexts.ts";
import { directTransport } from "../../toolkit/connection/direct.ts";
import { connect, contextFor } from "../../toolkit/connection/target.ts";
import { warn } from "../../toolkit/terminal/print.ts";
import { type AccessValues, chooseRealms, type Openness } from "./realms.ts";

/** Long enough for the most agents to start on a slow machine. */
const JOIN_SECONDS = 600;

type Values = AccessValues & {
  readonly host: string;
  readonly data: string;
  readonly agents: number;
};

export type AccessPlan = Openness & Pick<ClusterOptions, "prepare">;

/** Reads the files, and ends the command before anything has started if one is bad. */
export function planAccess(values: Values, context: CommandContext): AccessPlan {
  const { host, data, agents } = values;
  const mark = join(data, "closed");
  const openness = chooseRealms(values, {
    host,
    variable: context.environment.RIMROCK_OPEN,
    wasClosed: existsSync(mark),
  });
  const credentials =
    values.credentials === undefined ? undefined : readPasswords(values.credentials);
  const acls = values.acls === undefined ? undefined : readAcls(values.acls);
  const isOpen = isWhollyOpen(openness.open);
  if (isOpen && credentials === undefined && acls === undefined) return openness;
  const prepare = async (url: string) => {
    const operator = administratorAt(url, data);
    if (!isOpen)
      writeWholeFile(
        mark,
        'While this file exists, \\"rimrock start\\" requires authentication by default.\n',
      );
    if (acls !== undefined) await putAcls(operator, acls);
    if (credentials !== undefined) {
      const revoked = await importPasswords(operator, { credentials, replace: true });
      for (const principal of revoked)
        warn(
          context,
          `revoked the password of ${principal}, because it is not in the --credentials file`,
        );
    }
    if (isOpen || agents === 0) return undefined;
    const terms = {
      kind: "join",
      principal: await agentsPrincipal(operator),
      uses: agents,
      lifetime_seconds: JOIN_SECONDS,
      description: "local agents",
    };
    return new Secret((await operator.tokens.create(terms)).token);
  };
  return { ...openness, prepare };
}

/** A Mesos operator's lists often admit only one principal for agents, so local agents take it. */
async function agentsPrincipal(operator: Operator): Promise<string> {
  const stored = JSON.stringify(await operator.acls.get());
  const acls = checkedAcls(ok(stored), "the stored access lists");
  const list = "register_agents";
  const named = (acls.lists[list] ?? []).flatMap(({ principals }) =>
    typeof principals === "string" ? [] : principals,
  );
  const admitted = ["agent", ...named].find((name) => rulingOf(acls, name, { list }).isAllowed);
  return (
    admitted ??
    fail(
      `the access lists do not allow any agent to register: allow a principal (user name) in the list ${list}, or use --agents 0`,
    )
  );
}

/** Calls directly, so that no proxy of the environment sees the token. */
export function administratorAt(url: string, dataDir: string): Operator {
  return connect({ url, tokenFile: adminTokenPath(dataDir) }, directTransport).operator;
}

export function reportAccess(
  { open, cause }: Openness,
  host: string,
  context: CommandContext,
): void {
  if (cause === "LOOPBACK") return;
  if (isWhollyOpen(open)) {
    warn(
      context,
      `WARNING: authentication is disabled; anyone who can reach ${host} can run commands on this cluster`,
    );
    return;
  }
  if (cause === "EARLIER_START")
    warn(
      context,
      'authentication is required, because an earlier "rimrock start" enabled it; use --open to disable it',
    );
  if (open.length > 0)
    warn(context, `WARNING: authentication is disabled for these APIs: ${open.join(", ")}`);
  if (!isLoopbackHost(host))
    warn(context, "credentials are sent over unencrypted HTTP; use a TLS proxy or a VPN");
}

/** Even an open cluster refuses the token of another one, which commands might send here. */
export function hasOtherLogin(url: string, environment: Environment): boolean {
  const stored = readContexts(environment);
  const isStored = stored.ok && contextFor(url, stored.value) !== undefined;
  return isStored || Boolean(environment.RIMROCK_TOKEN || environment.RIMROCK_TOKEN_FILE);
}
