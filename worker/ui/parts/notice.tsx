/** A short confirmation at the edge of the window, which screen readers announce. */
import { Store, useStore } from "../client/store.ts";

const SHOWN_MS = 4_000;
const notice = new Store("");
let timer: number | undefined;

export function notify(sentence: string): void {
  notice.set(sentence);
  clearTimeout(timer);
  timer = setTimeout(() => notice.set(""), SHOWN_MS);
}

export function Notice() {
  const sentence = useStore(notice);
  return <output class={sentence ? "notice" : "unseen"}>{sentence}</output>;
}
