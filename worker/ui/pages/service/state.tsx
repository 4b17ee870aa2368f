/** The state of a service, and how many of its instances are ready. */

import type { ListedService } from "../../../protocol/services/answers.ts";
import { serviceStateViews } from "../../../sdk/views/service.ts";
import { stateMark } from "../../../sdk/views/states.ts";
import { formatNumber } from "../../../std/readable.ts";
import { Progress } from "../../parts/progress.tsx";
import { State } from "../../parts/state.tsx";
import "./service.css";

export function ServiceState({ service: { state } }: { readonly service: ListedService }) {
  return <State state={state} mark={stateMark(state, serviceStateViews)} />;
}

export function ReadyCount({ service }: { readonly service: ListedService }) {
  const { ready, wanted } = service.counts;
  return (
    <span class="ready-count">
      <Progress
        label="Instances"
        parts={[
          { mark: "running", count: ready, label: "ready" },
          { mark: "idle", count: wanted - ready, label: "not ready" },
        ]}
      />
      {`${formatNumber(Math.min(ready, wanted))} of ${formatNumber(wanted)}`}
      {ready > wanted && `, ${formatNumber(ready - wanted)} extra`}
    </span>
  );
}

/** A wildcard is not an address to open. */
export function Url({ url }: { readonly url: string }) {
  const text = url.replace(/^https?:\/\//, "").replace(/\/$/, "");
  if (url.includes("*")) return <span>{text}</span>;
  return (
    <a href={url} target="_blank" rel="noreferrer">
      {text}
    </a>
  );
}
