/** The host's accounts: from /etc/passwd, or from a directory service after `findUser`. */

import { execFile, spawnSync } from "node:child_process";
import { userInfo } from "node:os";
import { GROUP_VARIABLE } from "../../../worker/protocol/agents/slurm-job.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf, ignoreErrors, readIfExists, tryFile } from "../../system/files.ts";
import { BARE_ENVIRONMENT } from "../../system/programs.ts";
import type { Account } from "../../system/types.ts";
import type { ContainerSpec, LaunchError, UserRange } from "../containerizer.ts";

const PASSWD = "/etc/passwd";

/** `daemon:x:1:1:daemon:/usr/sbin:/usr/sbin/nologin` */
export function parsePasswd(text: string, user: string): Account | undefined {
  for (const line of text.split("\n")) {
    const [name, , userId, groupId] = line.split(":");
    if (name === user && userId && groupId) {
      return { userId: Number(userId), groupId: Number(groupId) };
    }
  }
  return undefined;
}

/** Cache of directory service users, by the name looked up. */
const found = new Map<
  string,
  { readonly account: Account; readonly line: string; readonly foundMs: number }
>();
const asked = new Map<string, Promise<void>>();
/** Lifetime of a cache entry. */
const FOUND_MS = 60_000;

/** Await this before launching as `user`. Undefined if no lookup is needed. */
export function findUser(user: string | undefined): Promise<void> | undefined {
  // getent would treat a numeric name as a user id.
  if (user === undefined || user === "" || /^\d+$|\0/.test(user)) return undefined;
  const known = found.get(user);
  if (known !== undefined && performance.now() - known.foundMs < FOUND_MS) return undefined;
  const inFile = inPasswd(user);
  if (!inFile.ok || inFile.value !== undefined) return undefined;
  const asking = asked.get(user) ?? askDirectory(user).finally(() => asked.delete(user));
  asked.set(user, asking);
  return asking;
}

async function askDirectory(user: string): Promise<void> {
  const lines = await getent("passwd", [user]);
  // Keep the cached entry while the directory is unreachable.
  if (!lines.ok) return;
  // The directory may spell the name differently: "Jane", "jane@corp.example".
  const [line = ""] = lines.value;
  const account = parsePasswd(line, line.slice(0, line.indexOf(":")));
  if (account === undefined) found.delete(user);
  else found.set(user, { account, line, foundMs: performance.now() });
}

function inPasswd(user: string): Result<Account | undefined, LaunchError> {
  return tryFile("read", PASSWD, () => parsePasswd(readIfExists(PASSWD) ?? "", user));
}

/** The account to switch to; undefined if the agent already runs as that user. */
export function accountToBecome(
  user: string | undefined,
): Result<Account | undefined, LaunchError> {
  if (user === undefined) return ok(undefined);
  const inFile = inPasswd(user);
  if (!inFile.ok) return inFile;
  const account = inFile.value ?? found.get(user)?.account;
  if (account === undefined) return err({ code: "USER_UNKNOWN", user, path: PASSWD });
  const own = process.geteuid?.();
  if (account.userId === own) return ok(undefined);
  if (own !== 0) return err({ code: "USER_SWITCH_FORBIDDEN", user });
  return ok(account);
}

/** The home directory of a host's user, by default the agent's. `/` if it has none. */
export function homeOf(user: string | undefined): string {
  if (user === undefined) {
    ownHome ??= ignoreErrors(() => userInfo().homedir) || "/";
    return ownHome;
  }
  const lines = ignoreErrors(() => readIfExists(PASSWD))?.split("\n");
  const line = lines?.find((each) => each.startsWith(`${user}:`)) ?? found.get(user)?.line;
  return line?.split(":")[5] || "/";
}

let ownHome: string | undefined;

/** Maps an account in a user namespace to its ids on the host. */
export function ownerIn(
  users: UserRange | undefined,
  account: Account | undefined,
): Account | undefined {
  if (users === undefined) return account;
  const { userId, groupId } = account ?? { userId: 0, groupId: 0 };
  return { userId: users.from + userId, groupId: users.from + groupId };
}

/** The host account that should own a user's files; undefined for the agent's. */
export function ownerOf(
  user: string | undefined,
  users: UserRange | undefined,
): Result<Account | undefined, LaunchError> {
  const account = accountToBecome(user);
  return account.ok ? ok(ownerIn(users, account.value)) : account;
}

/** The account that runs the command; undefined for the agent's. */
export function accountOf(spec: ContainerSpec): Result<Account | undefined, LaunchError> {
  if (spec.root !== undefined) return ok(spec.root.account);
  const account = accountToBecome(spec.user);
  if (!account.ok) return account;
  if (spec.confinement === undefined) return ok(withGroup(account.value, spec));
  // Groups like docker and disk amount to root.
  return ok(account.value && { ...account.value, supplementaryGroupIds: [] });
}

/** As with sg(1), the user must be a member. The task can see whether it got the group. */
function withGroup(account: Account | undefined, spec: ContainerSpec): Account | undefined {
  const text = spec.environment[GROUP_VARIABLE] ?? "";
  if (!/^\d{1,10}$/.test(text) || process.geteuid?.() !== 0) return account;
  const [userId, groupId] = [account?.userId ?? 0, Number(text)];
  return userId === 0 || hostGroupsOf(account).includes(groupId) ? { userId, groupId } : account;
}

/** What `--init-groups` would set, which setpriv(1) cannot combine with others. */
export function hostGroupsOf(account: Account | undefined): readonly number[] {
  if (account === undefined) return [];
  const options = { env: BARE_ENVIRONMENT, encoding: "utf8", timeout: 5_000 } as const;
  const listed = spawnSync("id", ["-G", String(account.userId)], options).stdout ?? "";
  return (listed.match(/\d+/g) ?? []).map(Number);
}

/** Undefined is the agent's own account. */
export function isUnprivileged(account: Account | undefined): boolean {
  return account !== undefined && account.userId !== 0 && account.groupId !== 0;
}

const ANSWER_MS = 10_000;
/** getent(1)'s exit status if some keys were not found. */
const SOME_UNKNOWN = 2;

/** The passwd or group lines of the keys that exist. The error is a clause. */
export function getent(
  database: "passwd" | "group",
  keys: readonly string[],
): Promise<Result<readonly string[], string>> {
  return new Promise((resolve) => {
    execFile("getent", [database, "--", ...keys], { timeout: ANSWER_MS }, (failed, stdout) => {
      const isAnswer = failed === null || failed.code === SOME_UNKNOWN;
      resolve(isAnswer ? ok(stdout.split("\n").filter(Boolean)) : err(errnoOf(failed)));
    });
  });
}
