/** One service. */
import type { Service } from "../../../protocol/services/answers.ts";
import { serviceVerdict } from "../../../sdk/attention/services.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { formatAmounts } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { pageLink, roleLink, serviceLink } from "../../client/links.ts";
import { navigate, useParameters } from "../../client/location.ts";
import { useServices } from "../../client/services.ts";
import { copy } from "../../parts/copy.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { Time } from "../../parts/time.tsx";
import { serviceMarks } from "../../text/services.ts";
import { serviceActions } from "./actions.tsx";
import { Endpoints } from "./endpoints.tsx";
import { History } from "./history.tsx";
import { Logs } from "./logs.tsx";
import { Summary } from "./summary.tsx";

const views = [
  { tab: "", title: "Summary", key: "i", View: Summary, words: ["show"] },
  { tab: "logs", title: "Logs", key: "l", View: Logs, words: ["logs", "-f"] },
  { tab: "history", title: "History", key: "h", View: History, words: ["show"] },
  { tab: "endpoints", title: "Endpoints", key: "p", View: Endpoints, words: ["endpoints"] },
  {
    tab: "definition",
    title: "Definition",
    key: "y",
    View: Definition,
    words: ["show", "--definition"],
  },
] as const;

export function ServicePage({ ids }: { readonly ids: readonly string[] }) {
  const id = `/${ids.join("/")}`;
  const chosen = useParameters().get("tab");
  const { tab, View, words } = views.find((view) => view.tab === chosen) ?? views[0];
  const read = useServices<Service>("/service", { id }, 10_000);
  const isUnknown = SchedulerError.is(read.error, "NOT_FOUND");
  const service = isUnknown ? undefined : read.data;
  useActions(
    views.map(({ tab, title, key }) => ({
      title: `Show the service's ${title.toLowerCase()}`,
      keys: [key],
      run: () => navigate(serviceLink(id, { tab: tab || undefined })),
    })),
  );
  const show = (shown: Service) => (
    <div>
      <Tabs
        label="Views of the service"
        parameter="tab"
        tabs={Object.fromEntries(views.map((view) => [view.tab, view.title]))}
      />
      <View key={`view ${tab}`} service={shown} />
    </div>
  );
  return (
    <Page
      title={id}
      heading={service && serviceVerdict(service)}
      command={["service", ...words, id]}
      actions={service ? serviceActions(service) : []}
    >
      <div class="service-page">
        <p class="summary">{service && <Outline {...service} />}</p>
        {isUnknown ? (
          <Empty>
            The cluster has no such service, or you may not see it.{" "}
            <a href={pageLink("services")}>All services</a>
          </Empty>
        ) : (
          <Loaded read={read} what="the service" show={show} />
        )}
      </div>
    </Page>
  );
}

function Outline({ state, kind, role, resources: { cpus, mem }, version, author }: Service) {
  return (
    <span>
      <span class={`mark ${serviceMarks[state]}`}>{state}</span> {kind} in the role{" "}
      <a href={roleLink(role)}>{role}</a>
      {`, ${formatAmounts({ cpus, mem })} each, changed `}
      <Time at={version} />
      {author && ` by ${author}`}
    </span>
  );
}

function Definition({ service }: { readonly service: Service }) {
  const text = JSON.stringify(service.definition, null, 2);
  return (
    <div>
      <button type="button" onClick={() => copy(text)}>
        Copy the definition
      </button>
      <pre class="definition">{text}</pre>
    </div>
  );
}
