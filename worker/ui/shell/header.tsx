/** The pages, whether what is shown is current, and who is looking. */

import { useState } from "hono/jsx/dom";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { useActions } from "../client/actions.ts";
import { pageLink } from "../client/links.ts";
import { link } from "../client/live.ts";
import { session, signOut } from "../client/session.ts";
import { useStore } from "../client/store.ts";
import { openDialog } from "../parts/dialog.tsx";
import { notify } from "../parts/notice.tsx";
import { exactTime, useNowMs, zone } from "../parts/time.tsx";
import { pages } from "./pages.ts";
import { KeyHelp, Palette } from "./palette.tsx";

const openPalette = (): void => openDialog("Search and commands", <Palette />);
const openHelp = (): void => openDialog("Keyboard shortcuts", <KeyHelp />);
const switchZone = (): void => zone.set(zone.get() === "UTC" ? "local" : "UTC");

export function Header({
  page,
  caller,
}: {
  readonly page: string;
  readonly caller: rimrock.Caller | undefined;
}) {
  const { cluster = "default", principal, kind, open } = caller ?? {};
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
      <button type="button" class="skip" onClick={() => document.querySelector("main")?.focus()}>
        Skip to content
      </button>
      <strong>{cluster === "default" ? "Rimrock" : `Rimrock / ${cluster}`}</strong>
      <Menu page={page} />
      <div class="top-tools">
        <Liveness />
        <button type="button" title="Search and commands (Ctrl-K)" onClick={openPalette}>
          Find
        </button>
        <button type="button" title="Keyboard shortcuts (?)" onClick={openHelp}>
          Keys
        </button>
        <button type="button" title="Switch between local time and UTC" onClick={switchZone}>
          {useStore(zone) === "UTC" ? "UTC" : "Local"}
        </button>
        {principal && (
          <button
            type="button"
            title={kind}
            onClick={() => signOut().catch(({ message }: Error) => notify(message))}
          >{`Sign out ${principal}`}</button>
        )}
        {kind === "anonymous" && !open?.includes("access") && (
          <button type="button" onClick={() => session.set({ state: "OUT" })}>
            Sign in
          </button>
        )}
      </div>
    </header>
  );
}

/** On a phone the links fold behind a button. */
function Menu({ page }: { readonly page: string }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <div class="top-menu">
      <button
        type="button"
        aria-expanded={isOpen ? "true" : "false"}
        onClick={() => setOpen(!isOpen)}
      >
        Pages
      </button>
      <nav class="tabs" aria-label="Pages">
        {pages.map(({ path, title }) => (
          <a
            key={path}
            href={pageLink(path)}
            aria-current={path === page ? "page" : "false"}
            onClick={() => setOpen(false)}
          >
            {title}
          </a>
        ))}
      </nav>
    </div>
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
