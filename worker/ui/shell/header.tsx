/** The bar above a page: where you are, whether what is shown is current, and the search. */

import { ChevronRight, Clock, Keyboard, Search } from "lucide";
import { useActions } from "../client/actions.ts";
import { pageLink } from "../client/links.ts";
import { link } from "../client/live.ts";
import { useStore } from "../client/store.ts";
import { openDialog } from "../parts/dialog.tsx";
import { Icon } from "../parts/icon.tsx";
import { pageTitle } from "../parts/page.tsx";
import { exactTime, useNowMs, zone } from "../parts/time.tsx";
import { pages } from "./pages.ts";
import { KeyHelp, Palette } from "./palette.tsx";

const openPalette = (): void => openDialog("Search and commands", <Palette />);
const openHelp = (): void => openDialog("Keyboard shortcuts", <KeyHelp />);
const switchZone = (): void => zone.set(zone.get() === "UTC" ? "local" : "UTC");

export function Header({ path }: { readonly path: string }) {
  useActions([
    {
      title: "Open the command palette",
      keys: [":", "Ctrl-k"],
      isMovement: true,
      run: openPalette,
    },
    { title: "Show keyboard shortcuts", keys: ["?"], run: openHelp },
    { title: "Switch between local time and UTC", run: switchZone },
  ]);
  return (
    <header class="top">
      <Breadcrumbs path={path} />
      <Liveness />
      <button
        type="button"
        class="top-search"
        title="Search and commands (Ctrl-K)"
        onClick={openPalette}
      >
        <Icon of={Search} />
        <span>Find</span>
        <kbd>Ctrl K</kbd>
      </button>
      <button type="button" title="Switch between local time and UTC" onClick={switchZone}>
        <Icon of={Clock} />
        {useStore(zone) === "UTC" ? "UTC" : "Local"}
      </button>
      <button type="button" class="top-keys" title="Keyboard shortcuts (?)" onClick={openHelp}>
        <Icon of={Keyboard} />
      </button>
    </header>
  );
}

function Breadcrumbs({ path }: { readonly path: string }) {
  const [name, id] = path.split("/");
  const page = pages.find((each) => each.path === name);
  const parent = pages.find((each) => each.path === page?.parent);
  const { group } = parent ?? page ?? {};
  const title = useStore(pageTitle);
  const crumbs = [
    group && <span class="crumb-group">{group}</span>,
    parent && <a href={pageLink(parent.path)}>{parent.title}</a>,
    page && id && <a href={pageLink(page.path)}>{page.title}</a>,
    <span aria-current="page">{page && !id ? page.title : title}</span>,
  ].filter(Boolean);
  return (
    <nav class="crumbs" aria-label="Breadcrumbs" key={`/${path}`}>
      {crumbs.map((crumb, at) => (
        <span key={`${at}`}>
          {crumb}
          {at < crumbs.length - 1 && <Icon of={ChevronRight} />}
        </span>
      ))}
    </nav>
  );
}

/** After this long without a connection the page turns grey. */
const STALE_MS = 15_000;

function Liveness() {
  const now = useStore(link);
  const nowMs = useNowMs();
  const text =
    now.state === "LOST"
      ? `as of ${exactTime(now.sinceMs).slice(11)}, reconnecting`
      : now.state.toLowerCase();
  const mark =
    now.state === "LOST"
      ? `away${nowMs - now.sinceMs > STALE_MS ? " stale" : ""}`
      : now.state === "LIVE"
        ? "running"
        : "waiting";
  return <output class={`mark ${mark}`}>{text}</output>;
}
