/**
 * Which task may use which secret, and which agent receives it.
 *
 * 1. The authenticated caller of the launch counts, never the principal that a framework claims.
 * 2. An agent receives only what the master noted at a launch, never what the agent has reported.
 * 3. The right is checked again at each delivery, because an agent asks again after its restart.
 */

import { isAuthorized } from "../../api/authorizer.ts";
import type { Identity, SecretGrant } from "../../api/identity.ts";
import { coversRole } from "../../api/rights/acls.ts";
import { checkIdentifier } from "../../protocol/identifiers.ts";
import { sessionUnder } from "../../protocol/link/keys.ts";
import type * as link from "../../protocol/link/messages.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { OLD_VALUES_KEPT, referencesOf, splitVersion } from "../../protocol/tasks/secrets.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { matchesGlob } from "../../std/glob.ts";
import { err, ok, type Result } from "../../std/result.ts";
import type { Pool } from "../offer/offer.ts";
import { auditRefusal } from "../state/audit-log.ts";
import { isOldValue, oldValuesOf, type SecretRow, type SecretUse } from "../state/secret-rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";

/** What the task's row must note; undefined without references. The error is for the TASK_ERROR. */
export function secretUseOf(
  turn: Turn,
  { task, executor }: { readonly task: mesos.TaskInfo; readonly executor?: mesos.ExecutorInfo },
  { agent, role }: Pool,
): Result<SecretUse | undefined, string> {
  const references = executor ? [task, executor].flatMap(referencesOf) : referencesOf(task);
  if (references.length === 0) return ok(undefined);
  const { state, principal: caller } = turn;
  const { value: principal } = caller;
  const use: SecretUse = {
    names: [...new Set(references.map(({ name }) => name))],
    ...(principal !== undefined && { principal }),
    isByOperator: managesSecrets(state, caller),
  };
  const refused = use.names.find((each) => !mayUseValue(state.tables, each, { use, role }));
  if (refused !== undefined) {
    const { name } = splitVersion(refused);
    if (state.tables.secret.has(name))
      auditRefusal(turn, "LAUNCH", { code: "NOT_AUTHORIZED", action: `USE_SECRET ${name}` });
    return err(refusal(use.isByOperator ? name : refused, use, role));
  }
  const dropped = use.names.find((each) => rowOf(state.tables, each) === undefined);
  if (dropped !== undefined)
    return err(
      `Secret '${dropped}' is older than the ${OLD_VALUES_KEPT} old values that are kept; apply the project with the value that it needs`,
    );
  if (agent.resolvesSecrets) return ok(use);
  return err(
    `Agent ${agent.hostname} is too old to use stored secrets (type REFERENCE); upgrade and ` +
      "restart it",
  );
}

/** The row with the value that a task's reference stands for. */
export function rowOf({ secret }: MasterState["tables"], reference: string): SecretRow | undefined {
  const { name, version = Infinity } = splitVersion(reference);
  const current = secret.get(name);
  if (version >= (current?.firstVersion ?? 0)) return current;
  return oldValuesOf(secret.rows(), name).find(
    (it) => (it.firstVersion ?? 0) <= version && version <= it.version,
  );
}

function managesSecrets({ settings }: MasterState, caller: Identity): boolean {
  const reachesSecrets = caller.proof !== undefined || settings.openRealms.includes("access");
  return reachesSecrets && isAuthorized(caller, { type: "MANAGE_SECRETS" });
}

/** Undefined if the caller may use every secret. */
export function secretGrantsOf(
  state: MasterState,
  caller: Identity,
): readonly SecretGrant[] | undefined {
  if (managesSecrets(state, caller)) return undefined;
  return state.tables.secret
    .rows()
    .filter((it) => !isOldValue(it))
    .map((secret) => ({
      name: secret.name,
      updatedMs: secret.updatedMs,
      ...(!namesPrincipal(secret, caller.value) && { roles: secret.roles }),
    }));
}

/** Only operators learn whether a secret exists. */
function refusal(name: string, { principal, isByOperator }: SecretUse, role: string): string {
  if (isByOperator)
    return `Secret '${name}' does not exist; create it with \`rimrock secret set ${name}\``;
  const who = principal === undefined ? "an anonymous framework" : `principal '${principal}'`;
  return (
    `Secret '${name}' does not exist, or ${who} has no permission to use it in role ` +
    `'${role}'; an operator can grant access with \`rimrock secret allow\``
  );
}

/** An old value needs the grants of its time too: a later one was meant for a later value. */
function mayUseValue(
  tables: MasterState["tables"],
  reference: string,
  { use, role }: { readonly use: SecretUse; readonly role: string },
): boolean {
  const current = tables.secret.get(splitVersion(reference).name);
  return mayUse(current, use, role) && mayUse(rowOf(tables, reference) ?? current, use, role);
}

function mayUse(
  secret: SecretRow | undefined,
  { principal, isByOperator }: SecretUse,
  role: string,
): boolean {
  if (secret === undefined) return false;
  return isByOperator || coversRole(secret.roles, role) || namesPrincipal(secret, principal);
}

function namesPrincipal(secret: SecretRow, principal: string | undefined): boolean {
  return (
    principal !== undefined && secret.principals.some((pattern) => matchesGlob(pattern, principal))
  );
}

/**
 * The requested secrets that the framework's live tasks on this agent may use. Undefined if the
 * request does not come from the agent's live session.
 */
export function secretsForAgent(
  { tables, index }: MasterState,
  caller: Identity,
  { agent_id, session_id, framework_id, names }: link.SecretsRequest,
): readonly rimrock.SealedSecret[] | undefined {
  const agent = tables.agent.get(agent_id.value);
  // With a slash, a caller could pose as another key.
  if (checkIdentifier(session_id) !== undefined) return undefined;
  const sessionId = sessionUnder(caller.proof?.id, session_id);
  if (agent?.sessionId !== sessionId || agent.connection.state !== "CONNECTED") return undefined;
  const wanted = new Set(names);
  const found: rimrock.SealedSecret[] = [];
  for (const { frameworkId, state, role, secretUse: use } of index.tasksOfAgent(agent.id)) {
    if (use === undefined || frameworkId !== framework_id.value || isTerminal(state)) continue;
    for (const name of use.names) {
      if (!mayUseValue(tables, name, { use, role })) continue;
      const row = wanted.delete(name) && rowOf(tables, name);
      if (row) found.push({ name, sealed: row.sealed });
    }
  }
  return found;
}
