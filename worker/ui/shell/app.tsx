/** The header, and the page that the URL names. */
import "./shell.css";
import { useLayoutEffect, useState } from "hono/jsx/dom";
import { HOME, pageLink } from "../client/links.ts";
import { link } from "../client/live.ts";
import { currentUrl } from "../client/location.ts";
import { useStore } from "../client/store.ts";
import { Notice } from "../parts/notice.tsx";
import { pages, type View } from "./pages.ts";

export function App() {
  const { pathname } = useStore(currentUrl);
  const [name = "", ...ids] = pathname.slice(HOME.length).split("/").map(decodeURIComponent);
  const { state } = useStore(link);
  return (
    <div>
      <header class="top">
        <strong>Rimrock</strong>
        <nav class="tabs" aria-label="Pages">
          {pages.map(({ path, title }) => (
            <a key={path} href={pageLink(path)} aria-current={path === name ? "page" : "false"}>
              {title}
            </a>
          ))}
        </nav>
        <span class={state === "LIVE" ? "mark running" : "mark away"}>{state.toLowerCase()}</span>
      </header>
      <main>
        <Routed key={pathname} name={name} ids={ids} />
      </main>
      <Notice />
    </div>
  );
}

function Routed({ name, ids }: { readonly name: string; readonly ids: readonly string[] }) {
  const [{ Shown }, setShown] = useState<{ Shown?: View }>({});
  useLayoutEffect(() => {
    const page = pages.find(({ path }) => path === name);
    void (ids.length > 0 ? page?.one?.() : page?.list())?.then((Shown) => setShown({ Shown }));
  }, []);
  return <div>{Shown && <Shown ids={ids} />}</div>;
}
