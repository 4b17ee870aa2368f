/** Keeps announcements until the master names them as stored. */

import { cutText } from "../../std/cut-text.ts";
import type { Announcement, ColdTable } from "../core/contract.ts";
import type { Store } from "./store.ts";
import { lastKey, nextKey } from "./texts.ts";

const SPACE = "announcements";
const PER_EXCHANGE = 200;
const MESSAGE_LENGTH = 2_000;

export class Announcements {
  readonly #store: Store;
  readonly #table: ColdTable<Announcement>;
  isEmpty: boolean;

  constructor(store: Store) {
    this.#store = store;
    this.#table = store.space(SPACE);
    this.isEmpty = lastKey(store.texts, SPACE) === undefined;
  }

  /** The numbers in keys start over in an empty queue, so `uuid` keeps keys apart. */
  add(announcement: Announcement, uuid: string): void {
    const message = cutText(announcement.message, MESSAGE_LENGTH);
    this.#table.put(nextKey(this.#store.texts, SPACE, uuid), { ...announcement, message });
    this.isEmpty = false;
  }

  /** Deletes those up to the key `announced`, and returns the next ones. */
  after(announced = ""): readonly (readonly [string, Announcement])[] {
    if (this.isEmpty) return [];
    const keys = this.#table.keys({ limit: PER_EXCHANGE });
    for (const key of keys.slice(0, keys.indexOf(announced) + 1)) this.#table.delete(key);
    const next = this.#table.entries({ limit: PER_EXCHANGE });
    this.isEmpty = next.length === 0;
    return next;
  }
}
