/**
 * The host ids that a container's user namespace maps to. `<id>.users` keeps the range for nested
 * commands, in case the agent restarts with another one.
 */
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { readIfReadable, writePrivate } from "../../system/files.ts";
import type { ContainerId, LaunchError, UserRange } from "../containerizer.ts";
import type { Preparation } from "../supervisor/isolation.ts";

/** The mount point of the user namespace, in the container's /dev. */
export const USERS_FILE = { name: ".users", path: "/dev/null" } as const;
export const USERS_PATH = `/dev/${USERS_FILE.name}`;

/** Records a new container's id range. Refuses an account that does not fit into it. */
export function assignUsers(
  runtimeDirectory: string,
  { from, count }: UserRange,
  { spec, account }: Pick<Preparation, "spec" | "account">,
): Result<void, LaunchError> {
  const id = Math.max(account?.userId ?? 0, account?.groupId ?? 0);
  const path = join(runtimeDirectory, `${spec.containerId}.users`);
  if (id < count) return writePrivate(path, `${from}:${count}`);
  const why = `ID ${id} is outside the ${count} IDs that are mapped into containers (--user-namespace-ids)`;
  return err({ code: "NOT_SUPPORTED", what: `the user '${spec.user ?? ""}'`, why });
}

/** Undefined if the container has the host's users. */
export function assignedUsers(runtimeDirectory: string, id: ContainerId): UserRange | undefined {
  const parsed = parseUserRange(readIfReadable(join(runtimeDirectory, `${id}.users`)) ?? "");
  return parsed.ok ? parsed.value : undefined;
}

/** Lower ids are the host's accounts, including `nobody` (65534). */
const FROM_MIN = 65_536;
const ID_MAX = 2 ** 32 - 2;

/** Parses FROM:COUNT. The error reads on from the option's name. */
export function parseUserRange(text: string): Result<UserRange, string> {
  const [, from, count] = /^(\d{1,10}):(\d{1,10})$/.exec(text.trim()) ?? [];
  if (from === undefined || count === undefined) {
    return err(`'${text}' is not a valid ID range; use FROM:COUNT, like 100000:65536`);
  }
  const users = { from: Number(from), count: Number(count) };
  if (users.from < FROM_MIN) {
    return err(`'${text}' overlaps the IDs of the host's accounts; start at ${FROM_MIN} or above`);
  }
  if (users.count < 1 || users.from + users.count - 1 > ID_MAX) {
    return err(`'${text}' is outside the valid ID range, 0 to ${ID_MAX}`);
  }
  return ok(users);
}
