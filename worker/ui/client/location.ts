/** Moves between pages without loading the document again. */
import { HOME, movedLink } from "./links.ts";
import { Store, useStore } from "./store.ts";

const moved = movedLink(new URL(location.href));
if (moved) history.replaceState(null, "", moved + location.hash);

export const currentUrl = new Store(new URL(location.href));

export function navigate(href: string, { replace = false } = {}): void {
  const { pathname } = location;
  history.replaceState({ scrollY }, "");
  history[replace ? "replaceState" : "pushState"](null, "", href);
  currentUrl.set(new URL(location.href));
  if (location.pathname !== pathname) scrollTo(0, 0);
}

export function useParameters(): URLSearchParams {
  return useStore(currentUrl).searchParams;
}

type Changes = Readonly<Record<string, string | readonly string[] | undefined>>;

/** This page with other parameters. An empty value removes its parameter. */
export function linkWith(changes: Changes): string {
  const url = new URL(location.href);
  for (const [name, value] of Object.entries(changes)) {
    url.searchParams.delete(name);
    for (const item of [value || []].flat()) url.searchParams.append(name, item);
  }
  return url.pathname + url.search;
}

/** Adds no entry to the history, so it suits a field that is being typed in. */
export function setParameters(changes: Changes): void {
  navigate(linkWith(changes), { replace: true });
}

/** Lets pages use plain anchors. */
export function followLinks(): void {
  addEventListener("popstate", ({ state }) => {
    currentUrl.set(new URL(location.href));
    if (state?.scrollY) scrollOnceLoaded(state.scrollY);
  });
  addEventListener("click", (event) => {
    const link = event.target instanceof Element ? event.target.closest("a") : null;
    if (!(link instanceof HTMLAnchorElement) || !link.href.startsWith(location.origin + HOME))
      return;
    if (
      event.defaultPrevented ||
      event.ctrlKey ||
      event.metaKey ||
      event.shiftKey ||
      link.target ||
      link.hash
    )
      return;
    event.preventDefault();
    navigate(link.href);
  });
}

const LOADING_MS = 2_000;

/** The browser restores the position at once, when a list has no height yet. */
function scrollOnceLoaded(y: number): void {
  const sizes = new ResizeObserver(() => {
    scrollTo(0, y);
    if (scrollY >= y) sizes.disconnect();
  });
  sizes.observe(document.body);
  setTimeout(() => sizes.disconnect(), LOADING_MS);
}
