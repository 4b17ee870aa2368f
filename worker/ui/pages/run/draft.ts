/** The text of the run that is being written. It lasts as long as the tab. */
import { PREFIX } from "../../client/links.ts";
import { Store } from "../../client/store.ts";

const STORAGE_KEY = `run${PREFIX}`;

export const draftText = new Store(
  attempt(() => sessionStorage.getItem(STORAGE_KEY)) ?? '{\n  "command": ""\n}',
);
draftText.subscribe(() => attempt(() => sessionStorage.setItem(STORAGE_KEY, draftText.get())));

export function setDraft(draft: object): void {
  draftText.set(JSON.stringify(draft, null, 2));
}

/** The browser may forbid storage; the draft then lasts as long as the page. */
function attempt<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch {
    return undefined;
  }
}
