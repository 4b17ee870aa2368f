/** The sign-in page, or the page that the URL names. */
import "./shell.css";
import { type Child, ErrorBoundary, useLayoutEffect, useState } from "hono/jsx/dom";
import { HOME, pageLink } from "../client/links.ts";
import { link } from "../client/live.ts";
import { currentUrl } from "../client/location.ts";
import { Refresher } from "../client/refresher.ts";
import { request } from "../client/request.ts";
import { session } from "../client/session.ts";
import { useStore } from "../client/store.ts";
import { Problem } from "../parts/loaded.tsx";
import { Notice } from "../parts/notice.tsx";
import { Empty, Page } from "../parts/page.tsx";
import { Header } from "./header.tsx";
import { pages } from "./pages.ts";
import { RelatedPages, Sidebar } from "./sidebar.tsx";
import { SignIn } from "./sign-in.tsx";

export function App() {
  const now = useStore(session);
  const path = useStore(currentUrl).pathname.slice(HOME.length).replace(/\/$/, "");
  return (
    <div>
      {now.state === "OUT" && <SignIn key={`why ${now.why}`} why={now.why} />}
      {now.state === "IN" && (
        <div class="shell" key={`of ${now.caller?.principal}`}>
          <Sidebar page={path.replace(/\/.*/, "")} caller={now.caller} />
          <Header path={path} />
          <main tabIndex={-1}>
            <RelatedPages path={path} />
            <Routed key={`/${path}`} path={path} />
          </main>
        </div>
      )}
      <Notice />
    </div>
  );
}

let pagesOpened = 0;

function Routed({ path }: { readonly path: string }) {
  const [{ view }, setView] = useState<{ view?: () => Child }>({});
  useLayoutEffect(() => {
    document.querySelector("main")?.focus({ preventScroll: true });
    // If the first page does not load, a reload would fail in the same way, for ever.
    const mayReload = ++pagesOpened > 1;
    viewAt(path).then(
      (view) => setView({ view }),
      (error: Error) => setView({ view: () => (mayReload ? <Reloading /> : broken(error)) }),
    );
  }, []);
  return (
    <div>
      <ErrorBoundary fallbackRender={broken}>{view?.()}</ErrorBoundary>
    </div>
  );
}

async function viewAt(path: string): Promise<() => Child> {
  const [name, ...ids] = path.split("/").map(decodeURIComponent);
  const page = pages.find((each) => each.path === name);
  const View = (await (ids.length > 0 ? page?.one?.() : page?.list())) ?? Unknown;
  return () => <View ids={ids} />;
}

/**
 * A page's code is out of reach, or a deployment has replaced it. Browsers remember a failed
 * import, so only a new document helps.
 */
function Reloading() {
  useLayoutEffect(() => {
    let isLeft = false;
    const refresher = new Refresher({
      isSuspended: () => false,
      read: () =>
        request(HOME, {}).then(
          () => {
            if (!isLeft) location.reload();
            return "DONE";
          },
          () => "RETRY",
        ),
    });
    const stop = link.subscribe(refresher.outdate);
    refresher.resume();
    return () => {
      isLeft = true;
      refresher.stop();
      stop();
    };
  }, []);
  return (
    <p class="warning" role="status">
      Cannot reach the master. This page will load when the connection is restored.
    </p>
  );
}

function Unknown() {
  return (
    <Page title="Page not found" command={["help"]}>
      <Empty>
        <a href={pageLink("")}>Go to the overview</a>
      </Empty>
    </Page>
  );
}

/** A deployment removes the files of the release before it. */
function broken(error: Error) {
  return (
    <Problem error={error} lead="This page failed to load, possibly because Rimrock was upgraded.">
      <button type="button" onClick={() => location.reload()}>
        Reload
      </button>
    </Problem>
  );
}
