/** The cluster, its pages in groups, and who is signed in. */
import { useState } from "hono/jsx/dom";
import { LogIn, LogOut, Menu } from "lucide";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { VERSION } from "../../protocol/user-agent.ts";
import { pageLink } from "../client/links.ts";
import { session, signOut } from "../client/session.ts";
import { Icon } from "../parts/icon.tsx";
import { notify } from "../parts/notice.tsx";
import { ClusterSwitcher } from "./cluster-switcher.tsx";
import { GROUPS, pages } from "./pages.ts";

interface SidebarProps {
  readonly page: string;
  readonly caller: rimrock.Caller | undefined;
}

/** On a narrow screen the pages fold behind a button. */
export function Sidebar({ page, caller }: SidebarProps) {
  const [isOpen, setOpen] = useState(false);
  const current = pages.find(({ path }) => path === page)?.parent ?? page;
  return (
    <aside class="sidebar">
      <div>
        <button type="button" class="skip" onClick={() => document.querySelector("main")?.focus()}>
          Skip to content
        </button>
        <div class="sidebar-head">
          <ClusterSwitcher cluster={caller?.cluster ?? "default"} page={page} />
          <button
            type="button"
            class="sidebar-item sidebar-toggle"
            aria-expanded={isOpen ? "true" : "false"}
            onClick={() => setOpen(!isOpen)}
          >
            <Icon of={Menu} />
            Pages
          </button>
        </div>
        <nav class="sidebar-pages" aria-label="Pages">
          {[undefined, ...GROUPS].map((group) => (
            <div key={group ?? "first"}>
              {group && <p>{group}</p>}
              {pages
                .filter((each) => each.group === group && !each.parent)
                .map(({ path, title, icon }) => (
                  <a
                    key={path}
                    class="sidebar-item"
                    href={pageLink(path)}
                    aria-current={path === current ? "page" : "false"}
                    onClick={() => setOpen(false)}
                  >
                    {icon && <Icon of={icon} />}
                    {title}
                  </a>
                ))}
            </div>
          ))}
        </nav>
        <p class="sidebar-version">{`Control plane ${VERSION}`}</p>
        <Account caller={caller} />
      </div>
    </aside>
  );
}

/** A page of the sidebar, and the less common pages about the same subject. */
export function RelatedPages({ path }: { readonly path: string }) {
  const first = pages.find((each) => each.path === path)?.parent ?? path;
  const related = pages.filter((each) => (each.parent ?? each.path) === first);
  return (
    <nav class="related-pages" aria-label="Related pages" hidden={related.length < 2}>
      {related.map((each) => (
        <a
          key={each.path}
          class="sidebar-item"
          href={pageLink(each.path)}
          aria-current={each.path === path ? "page" : "false"}
        >
          {each.title}
        </a>
      ))}
    </nav>
  );
}

function Account({ caller }: Pick<SidebarProps, "caller">) {
  const { principal, kind, open } = caller ?? {};
  return (
    <div class="sidebar-foot">
      {principal && (
        <button
          type="button"
          class="sidebar-item"
          title={kind}
          onClick={() => signOut().catch(({ message }: Error) => notify(message))}
        >
          <Icon of={LogOut} />
          {`Sign out ${principal}`}
        </button>
      )}
      {kind === "anonymous" && !open?.includes("access") && (
        <button type="button" class="sidebar-item" onClick={() => session.set({ state: "OUT" })}>
          <Icon of={LogIn} />
          Sign in
        </button>
      )}
    </div>
  );
}
