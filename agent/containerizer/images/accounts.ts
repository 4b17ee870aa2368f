/**
 * Chooses a command's account in an image, from the image's /etc/passwd and then the host's.
 *
 * 1. An image cannot override the user that the task or framework names, or map it to root.
 * 2. The image's `USER` applies only if the command would otherwise run as root.
 */
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Account } from "../../system/types.ts";
import { accountToBecome } from "../supervisor/users.ts";

/** An account with all of its groups. */
export type ImageAccount = Required<Account>;

export const FILE_BYTES_MAX = 1_048_576;
const ROOT: ImageAccount = { userId: 0, groupId: 0, supplementaryGroupIds: [] };
const ID_MAX = 2 ** 32 - 2;

/** Provides an image's /etc/passwd and /etc/group, as `LayeredTree` does. */
export interface AccountFiles {
  /** Undefined if the file is missing or too large. */
  read(path: string, bytesMax: number): string | undefined;
}

export interface AccountSource {
  /** Named by the task or its framework. Default: the agent's. */
  readonly user: string | undefined;
  /** From the image's configuration: `user[:group]`, or empty for root. */
  readonly imageUser: string;
  readonly tree: AccountFiles;
}

/** The error is a clause. */
export function accountIn({ user, imageUser, tree }: AccountSource): Result<ImageAccount, string> {
  if (user === undefined || user === "root") {
    return imageUser === "" ? ok(withGroups(tree, ROOT, "root")) : imageAccount(tree, imageUser);
  }
  const found = passwdEntry(tree, (entry) => entry.name === user);
  if (found === undefined) {
    const machine = accountToBecome(user);
    if (!machine.ok) {
      return err(`user '${user}' was not found in the image's or the host's /etc/passwd`);
    }
    const { userId, groupId } = machine.value ?? ROOT;
    return ok({ userId, groupId, supplementaryGroupIds: [] });
  }
  if (found.userId === 0)
    return err(
      `the image's /etc/passwd maps user '${user}' to root (UID 0), which is not allowed; choose another user`,
    );
  return ok(withGroups(tree, found, user));
}

/** Resolves the image's `USER`, given as names or numbers. The error is a clause. */
export function imageAccount(tree: AccountFiles, text: string): Result<ImageAccount, string> {
  const [user = "", group] = text.split(":");
  const number = idOf(user || "0");
  const entry = passwdEntry(tree, ({ name, userId }) => name === user || userId === number);
  if (entry === undefined && number === undefined) {
    return err(`the image's default user '${user}' was not found in its /etc/passwd`);
  }
  const account = entry ?? { name: "", userId: number ?? 0, groupId: 0 };
  if (!group) return ok(withGroups(tree, account, account.name));
  const named = groupIdsIn(tree, [group]);
  if (!named.ok) return named;
  return ok({ userId: account.userId, groupId: named.value[0] ?? 0, supplementaryGroupIds: [] });
}

/** Resolves names or numbers. The error is a clause. */
export function groupIdsIn(
  tree: AccountFiles,
  groups: readonly string[],
): Result<readonly number[], string> {
  const ids: number[] = [];
  for (const group of groups) {
    const id = groupEntries(tree).find(({ name }) => name === group)?.groupId ?? idOf(group);
    if (id === undefined) return err(`group '${group}' was not found in the image's /etc/group`);
    ids.push(id);
  }
  return ok(ids);
}

/** As in Docker, `/` for an account that the image does not know. */
export function homeIn(tree: AccountFiles, { userId }: Account): string {
  const entries = linesOf(tree, "/etc/passwd").map((line) => line.split(":"));
  return entries.find(([, , id = ""]) => idOf(id) === userId)?.[5] || "/";
}

function idOf(text: string): number | undefined {
  const number = /^\d{1,10}$/.test(text) ? Number(text) : undefined;
  return number !== undefined && number <= ID_MAX ? number : undefined;
}

type PasswdEntry = Account & { readonly name: string };

function passwdEntry(
  tree: AccountFiles,
  matches: (entry: PasswdEntry) => boolean,
): PasswdEntry | undefined {
  for (const line of linesOf(tree, "/etc/passwd")) {
    const [name = "", , user = "", group = ""] = line.split(":");
    const [userId, groupId] = [idOf(user), idOf(group)];
    if (name === "" || userId === undefined || groupId === undefined) continue;
    if (matches({ name, userId, groupId })) return { name, userId, groupId };
  }
  return undefined;
}

function groupEntries(
  tree: AccountFiles,
): readonly { readonly name: string; readonly groupId: number; readonly members: string[] }[] {
  return linesOf(tree, "/etc/group").flatMap((line) => {
    const [name = "", , id = "", members = ""] = line.split(":");
    const groupId = idOf(id);
    return name === "" || groupId === undefined
      ? []
      : [{ name, groupId, members: members.split(",").map((each) => each.trim()) }];
  });
}

function withGroups(tree: AccountFiles, { userId, groupId }: Account, name: string): ImageAccount {
  const groups = groupEntries(tree).filter(
    (group) => group.groupId !== groupId && name !== "" && group.members.includes(name),
  );
  const ids = [...new Set(groups.map((group) => group.groupId))];
  return { userId, groupId, supplementaryGroupIds: ids };
}

function linesOf(tree: AccountFiles, path: string): readonly string[] {
  return tree.read(path, FILE_BYTES_MAX)?.split("\n") ?? [];
}
