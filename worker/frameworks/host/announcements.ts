/** Keeps announcements and audit entries until the master names them as stored. */

import type { Delivered, News } from "../../ports/built-in.ts";
import { cutText } from "../../std/cut-text.ts";
import type { ColdTable } from "../core/contract.ts";
import type { Store } from "./store.ts";
import { lastKey, nextKey } from "./texts.ts";

const SPACE = "announcements";
const PER_EXCHANGE = 200;
const MESSAGE_LENGTH = 2_000;

export class Announcements {
  readonly #store: Store;
  readonly #table: ColdTable<News>;
  isEmpty: boolean;

  constructor(store: Store) {
    this.#store = store;
    this.#table = store.space(SPACE);
    this.isEmpty = lastKey(store.texts, SPACE) === undefined;
  }

  /** The numbers in keys start over in an empty queue, so `uuid` keeps keys apart. */
  add(news: News, uuid: string): void {
    const kept =
      "audit" in news ? news : { ...news, message: cutText(news.message, MESSAGE_LENGTH) };
    this.#table.put(nextKey(this.#store.texts, SPACE, uuid), kept);
    this.isEmpty = false;
  }

  /** Deletes those up to the key `announced`, and returns the next ones. */
  after({ announced = "", takesAudit }: Delivered): readonly (readonly [string, News])[] {
    if (this.isEmpty) return [];
    const keys = this.#table.keys({ limit: PER_EXCHANGE });
    for (const key of keys.slice(0, keys.indexOf(announced) + 1)) this.#table.delete(key);
    const next = this.#table.entries({ limit: PER_EXCHANGE });
    this.isEmpty = next.length === 0;
    if (takesAudit) return next;
    for (const [key, news] of next) if ("audit" in news) this.#table.delete(key);
    return next.filter(([, news]) => !("audit" in news));
  }
}
