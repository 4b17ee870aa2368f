/** Reads a list that the API serves in pages. */

import type { Page, PageRequest } from "../protocol/services/answers.ts";

export async function allPages<Name extends string, Item>(
  name: Name,
  read: (page: PageRequest) => Promise<Page<Name, Item>>,
): Promise<readonly Item[]> {
  const items: Item[] = [];
  for (let cursor: string | undefined; ; ) {
    const page = await read({ limit: 1_000, cursor });
    items.push(...page[name]);
    cursor = page.next;
    if (cursor === undefined) return items;
  }
}
