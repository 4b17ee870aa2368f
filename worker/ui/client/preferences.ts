/** Choices that this browser remembers. */
import { Store } from "./store.ts";

export function remembered<T extends string>(
  name: string,
  choices: readonly [T, ...T[]],
): Store<T> {
  const store = new Store<T>(choices[0]);
  try {
    store.set(choices.find((choice) => choice === localStorage.getItem(name)) ?? choices[0]);
    store.subscribe(() => localStorage.setItem(name, store.get()));
  } catch {
    // The browser forbids storage, so the choice lasts as long as the page.
  }
  return store;
}
