/** The name of this cluster, and a menu of the deployment's other clusters. */
import { useState } from "hono/jsx/dom";
import { Check, ChevronsUpDown } from "lucide";
import { SchedulerError } from "../../sdk/error.ts";
import { get } from "../client/api.ts";
import { useRead } from "../client/read.ts";
import { Icon } from "../parts/icon.tsx";
import { Loaded } from "../parts/loaded.tsx";
import { Logo } from "./logo.tsx";

interface SwitcherProps {
  readonly cluster: string;
  /** Stays open in the other cluster. */
  readonly page: string;
}

export function ClusterSwitcher(props: SwitcherProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <div class="cluster-switcher">
      <button
        type="button"
        class="sidebar-item cluster-button"
        title="Switch cluster"
        popovertarget="clusters"
      >
        <Logo />
        <span>
          <strong>Rimrock</strong>
          <small>{props.cluster}</small>
        </span>
        <Icon of={ChevronsUpDown} />
      </button>
      <nav
        id="clusters"
        class="cluster-menu panel"
        aria-label="Clusters"
        popover="auto"
        onToggle={(event: ToggleEvent) => setOpen(event.newState === "open")}
      >
        {isOpen && <Clusters {...props} />}
      </nav>
    </div>
  );
}

function Clusters({ cluster, page }: SwitcherProps) {
  const read = useRead(() => get("GET /clusters", {}), {});
  if (
    SchedulerError.is(read.error, "FORBIDDEN") ||
    SchedulerError.is(read.error, "UNAUTHENTICATED")
  )
    return (
      <p class="muted">
        Only the deployment's administrator can list clusters. Another cluster's console is at{" "}
        <code>/c/NAME/ui/</code>.
      </p>
    );
  return (
    <Loaded
      read={read}
      what="the clusters"
      show={({ clusters = [] }) => (
        <div>
          {[...new Set([cluster, ...clusters.map(({ name }) => name)])].sort().map((name) => (
            <a key={name} class="sidebar-item" href={`/c/${name}/ui/${page}`}>
              <span>{name}</span>
              {name === cluster && <Icon of={Check} />}
            </a>
          ))}
        </div>
      )}
    />
  );
}
