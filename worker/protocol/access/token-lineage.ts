/** Which credentials a credential has created, directly or through others. */

import type * as rimrock from "../rimrock/operator.ts";

type Made = Pick<
  rimrock.Token,
  "id" | "principal" | "created" | "created_by" | "created_with" | "joined_with"
>;

/**
 * Parents come before their children. A credential that names only the principal that created it
 * counts for each earlier credential of that principal.
 */
export function descendantsOf<T extends Made>(root: Made, all: readonly T[]): readonly T[] {
  const children = new Map<string, T[]>();
  const file = (key: string, child: T): void => {
    if (!children.has(key)) children.set(key, []);
    children.get(key)?.push(child);
  };
  for (const each of all) {
    const { created_with, joined_with, created_by } = each;
    if (joined_with !== undefined) file(`id ${joined_with}`, each);
    if (created_with !== undefined) file(`id ${created_with}`, each);
    else if (created_by !== undefined) file(`principal ${created_by}`, each);
  }
  const found = new Set<T>();
  const visit = ({ id, principal, created }: Made): void => {
    const likely = children.get(`principal ${principal}`)?.filter((it) => it.created >= created);
    for (const child of [...(children.get(`id ${id}`) ?? []), ...(likely ?? [])])
      if (child.id !== root.id) found.add(child);
  };
  visit(root);
  // A machine's key creates nothing. The loop also reaches what `visit` adds.
  for (const each of found) if (each.joined_with === undefined) visit(each);
  return [...found];
}
