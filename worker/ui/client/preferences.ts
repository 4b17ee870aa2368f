/** Choices that this browser remembers. */
import { PREFIX } from "./links.ts";
import { Store } from "./store.ts";

export function remembered<T extends string>(
  name: string,
  choices: readonly [T, ...T[]],
): Store<T> {
  const stored = attempt(() => localStorage.getItem(name));
  const store = new Store(choices.find((choice) => choice === stored) ?? choices[0]);
  store.subscribe(() => attempt(() => localStorage.setItem(name, store.get())));
  return store;
}

/** A text that this tab keeps through a reload, for as long as it differs from `original`. */
export function draftOf(name: string, original: string): Store<string> {
  const key = `draft ${PREFIX} ${name}`;
  const store = new Store(attempt(() => sessionStorage.getItem(key)) ?? original);
  const save = (text: string): void =>
    text === original ? sessionStorage.removeItem(key) : sessionStorage.setItem(key, text);
  store.subscribe(() => attempt(() => save(store.get())));
  return store;
}

/** Storage may be forbidden or full. What it would keep then lasts as long as the page. */
function attempt<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch {
    return undefined;
  }
}
