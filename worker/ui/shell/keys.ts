/** Runs the present actions by key, and has those that every page shares. */
import { type Action, presentActions } from "../client/actions.ts";
import { HOME, pageLink } from "../client/links.ts";
import { navigate, setParameters } from "../client/location.ts";
import { remembered } from "../client/preferences.ts";
import { pages } from "./pages.ts";

/** Single keys can get in the way of speech input. */
export const singleKeys = remembered("keys", ["on", "off"]);

const SEQUENCE_MS = 2_000;

function moveRow(by: number): void {
  const links = [...document.querySelectorAll("[data-row]")].flatMap(
    (row) => row.querySelector<HTMLElement>("a, button") ?? [],
  );
  const at = links.findIndex((link) => link.closest("[data-row]")?.matches(":focus-within"));
  links[Math.max(0, Math.min(at + by, links.length - 1))]?.focus();
}

function goUp(): void {
  const [page = "", id] = location.pathname.slice(HOME.length).split("/");
  navigate(pageLink(id ? page : ""));
}

const find = (selector: string) => document.querySelector<HTMLElement>(selector);
const movement = (title: string, keys: string[], run: () => void): Action => ({
  title,
  keys,
  isMovement: true,
  run,
});

const shared: readonly Action[] = [
  ...pages.map(({ title, key, path }) => ({
    title: `Go to ${title}`,
    keys: [`g ${key}`],
    run: () => navigate(pageLink(path)),
  })),
  movement("Search", ["/"], () => find("input[type=search]")?.focus()),
  movement("Clear the search", ["Escape"], () => setParameters({ text: "" })),
  movement("Next row", ["j"], () => moveRow(1)),
  movement("Previous row", ["k"], () => moveRow(-1)),
  movement("Open the selected row", ["o", "d"], () => find("[data-row]:focus-within a")?.click()),
  movement("Go to the parent page", ["u"], goUp),
];

/** A page's own come first, and hide shared ones of the same title. */
export function allActions(): readonly Action[] {
  const own = presentActions();
  return [...own, ...shared.filter(({ title }) => !own.some((action) => action.title === title))];
}

export function followKeys(): void {
  let sequenceMs = Number.NEGATIVE_INFINITY;
  addEventListener("keydown", (event) => {
    const { key, target, ctrlKey, metaKey, altKey, timeStamp } = event;
    if (
      !(target instanceof HTMLElement) ||
      event.defaultPrevented ||
      altKey ||
      find("dialog[open]")
    )
      return;
    if (target.matches("input[type=search]") && (key === "Enter" || key === "Escape"))
      target.blur();
    const isChord = ctrlKey || metaKey;
    if (!isChord && (singleKeys.get() === "off" || belongsTo(target, key))) return;
    const pressed = isChord
      ? `Ctrl-${key}`
      : timeStamp - sequenceMs < SEQUENCE_MS
        ? `g ${key}`
        : key;
    sequenceMs = pressed === "g" ? timeStamp : Number.NEGATIVE_INFINITY;
    const action = allActions().find(({ keys }) => keys?.includes(pressed));
    if (action) event.preventDefault();
    action?.run();
  });
}

function belongsTo(element: HTMLElement, key: string): boolean {
  return (
    element.isContentEditable ||
    element.matches("input, textarea, select") ||
    (key === " " && !element.closest("[data-row]"))
  );
}
