/** The sign-in page, or the page that the URL names. */
import "./shell.css";
import { type Child, ErrorBoundary, useLayoutEffect, useState } from "hono/jsx/dom";
import { HOME, pageLink } from "../client/links.ts";
import { currentUrl } from "../client/location.ts";
import { session } from "../client/session.ts";
import { useStore } from "../client/store.ts";
import { Problem } from "../parts/loaded.tsx";
import { Notice } from "../parts/notice.tsx";
import { Empty, Page } from "../parts/page.tsx";
import { Header } from "./header.tsx";
import { pages } from "./pages.ts";
import { SignIn } from "./sign-in.tsx";

export function App() {
  const now = useStore(session);
  const path = useStore(currentUrl).pathname.slice(HOME.length).replace(/\/$/, "");
  return (
    <div>
      {now.state === "OUT" && <SignIn key={`why ${now.why}`} why={now.why} />}
      {now.state === "IN" && (
        <div key={`of ${now.caller?.principal}`}>
          <Header page={path.replace(/\/.*/, "")} caller={now.caller} />
          <main tabIndex={-1}>
            <Routed key={`/${path}`} path={path} />
          </main>
        </div>
      )}
      <Notice />
    </div>
  );
}

function Routed({ path }: { readonly path: string }) {
  const [{ view }, setView] = useState<{ view?: () => Child }>({});
  useLayoutEffect(() => {
    document.querySelector("main")?.focus({ preventScroll: true });
    viewAt(path).then(
      (view) => setView({ view }),
      (error: Error) => setView({ view: () => broken(error) }),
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

function Unknown() {
  return (
    <Page title="There is no such page" command={["help"]}>
      <Empty>
        <a href={pageLink("")}>To the overview</a>
      </Empty>
    </Page>
  );
}

/** A deployment removes the files of the release before it. */
function broken(error: Error) {
  return (
    <Problem error={error} lead="This page failed, perhaps because Rimrock was updated.">
      <button type="button" onClick={() => location.reload()}>
        Reload
      </button>
    </Problem>
  );
}
