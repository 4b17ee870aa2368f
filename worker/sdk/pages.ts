/** Reads lists that take several requests. */

import type { Page, PageRequest } from "../protocol/services/answers.ts";

export async function allPages<Name extends string, Item>(
  name: Name,
  read: (page: PageRequest) => Promise<Page<Name, Item>>,
): Promise<readonly Item[]> {
  const items: Item[] = [];
  for (let cursor: string | undefined; ;) {
    const page = await read({ limit: 1_000, cursor });
    items.push(...page[name]);
    cursor = page.next;
    if (cursor === undefined) return items;
  }
}

const READS_AT_ONCE = 8;

/** Reads one thing for each item, a few at a time, so that a long list hits no rate limit. */
export async function readEach<Item, Result>(
  items: readonly Item[],
  read: (item: Item) => Promise<Result>,
): Promise<readonly Result[]> {
  const results: Result[] = [];
  for (let at = 0; at < items.length; at += READS_AT_ONCE)
    results.push(...(await Promise.all(items.slice(at, at + READS_AT_ONCE).map(read))));
  return results;
}
