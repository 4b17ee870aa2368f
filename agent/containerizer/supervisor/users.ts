/**
 * Accounts of this machine: those of /etc/passwd at once, those of a directory service once they
 * were asked for (`findUser`).
 */
import { execFile } from "node:child_process";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Account, ContainerSpec, LaunchError, UserRange } from "../containerizer.ts";
import { errnoOf, readIfExists, tryFile } from "../host/files.ts";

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

/** Users of a directory service, by the names that were asked for. */
const found = new Map<string, { readonly account: Account; readonly foundMs: number }>();
const asked = new Map<string, Promise<void>>();
/** For so long a directory is not asked again about whom it knew. */
const FOUND_MS = 60_000;

/**
 * To be awaited before a launch as this user. Undefined: there is nothing to wait for, as for all
 * users of /etc/passwd.
 */
export function findUser(user: string | undefined): Promise<void> | undefined {
  // To getent a number is an id; to the system, where a name is meant, it is a name.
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
  // While the directory is away, whom it knew is known.
  if (!lines.ok) return;
  // The name that it has may be written another way, as in "Jane" and "jane@corp.example".
  const [line = ""] = lines.value;
  const account = parsePasswd(line, line.slice(0, line.indexOf(":")));
  if (account === undefined) found.delete(user);
  else found.set(user, { account, foundMs: performance.now() });
}

function inPasswd(user: string): Result<Account | undefined, LaunchError> {
  return tryFile("read", PASSWD, () => parsePasswd(readIfExists(PASSWD) ?? "", user));
}

/** The account to change to; undefined: the agent runs as that user already. */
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

/** Who owns on this machine what is an account's of a container with users of its own. */
export function ownerIn(
  users: UserRange | undefined,
  account: Account | undefined,
): Account | undefined {
  if (users === undefined) return account;
  const { userId, groupId } = account ?? { userId: 0, groupId: 0 };
  return { userId: users.from + userId, groupId: users.from + groupId };
}

/** The owner of what is to be a user's; undefined: the agent. */
export function ownerOf(
  user: string | undefined,
  users: UserRange | undefined,
): Result<Account | undefined, LaunchError> {
  const account = accountToBecome(user);
  return account.ok ? ok(ownerIn(users, account.value)) : account;
}

/** The account that a container's command is to run as; undefined: the agent's own. */
export function accountOf({ user, root }: ContainerSpec): Result<Account | undefined, LaunchError> {
  return root === undefined ? accountToBecome(user) : ok(root.account);
}

/** A directory that does not answer is as good as none. */
const ANSWER_MS = 10_000;
/** What getent(1) says where it does not know all of them. */
const SOME_UNKNOWN = 2;

/** Lines as in /etc/passwd and /etc/group, of the keys that are known. The error is a clause. */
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
