/** A project: the services of one group. A refresh takes the same few requests for any size. */

import "./project.css";
import { useLayoutEffect, useState } from "hono/jsx/dom";
import type { ListedService } from "../../../protocol/services/answers.ts";
import { SERVICES_FRAMEWORK } from "../../../protocol/services/framework.ts";
import { allPages } from "../../../sdk/pages.ts";
import { leadingService } from "../../../sdk/views/service.ts";
import { get } from "../../client/api.ts";
import { pageLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { isFromCompose } from "../../text/project.ts";
import { mainUrl } from "../../text/services.ts";
import { confirmRestart } from "../service/actions.tsx";
import { ProjectLogs } from "../service/logs.tsx";
import { ServicePage } from "../service/service.tsx";
import { ServiceState, Url } from "../service/state.tsx";
import { openBackup } from "./dialogs.tsx";
import { Summary } from "./summary.tsx";

/** Services and groups share one namespace, and an ID can change from one to the other. */
export function ServiceOrProject({ ids }: { readonly ids: readonly string[] }) {
  const id = `/${ids.join("/")}`;
  const [isService, setIsService] = useState(true);
  return (
    <div>
      <div>{isService && <ServicePage id={id} onMissing={() => setIsService(false)} />}</div>
      <div>{!isService && <ProjectPage id={id} onService={() => setIsService(true)} />}</div>
    </div>
  );
}

function ProjectPage({ id, onService }: { readonly id: string; onService(): void }) {
  const read = useRead(
    () => allPages("services", (page) => get("GET /services", { ...page, group: id })),
    {
      on: [{ types: ["service", "agent"] }, { types: ["task"], framework: SERVICES_FRAMEWORK }],
      isOfFramework: true,
      everyMs: 10_000,
    },
  );
  const services = read.data ?? [];
  const isService = services.some((it) => it.id === id);
  useLayoutEffect(() => void (isService && onService()), [isService]);
  const isLogs = useParameters().get("tab") === "logs";
  const leading = leadingService(services);
  const actions = [
    { label: "Restart all…", title: `Restart ${id}`, keys: ["r"], run: () => confirmRestart(id) },
    { label: "Back up…", title: `Back up ${id}`, keys: ["v"], run: () => openBackup(id) },
  ];
  const show = () =>
    services.length === 0 ? (
      <Empty>
        There is no such service or project, or you do not have permission to view it.{" "}
        <a href={pageLink("services")}>All services</a>
      </Empty>
    ) : (
      <div>
        <Tabs
          label="Views of this project"
          parameter="tab"
          tabs={{ "": "Summary", logs: "Logs" }}
        />
        <div key={`logs ${isLogs}`}>
          {isLogs ? <ProjectLogs group={id} /> : <Summary id={id} services={services} />}
        </div>
      </div>
    );
  return (
    <Page
      title={id}
      badge={leading && <ServiceState service={leading} />}
      properties={leading && propertiesOf(services)}
      command={isLogs ? ["logs", id, "-f"] : ["service", "list", "--project", id]}
      actions={leading ? actions : []}
    >
      <div class="tabbed-page project">
        <Loaded read={read} what="the project" show={show} />
      </div>
    </Page>
  );
}

function propertiesOf(services: readonly ListedService[]) {
  const sum = (of: (service: ListedService) => number): number =>
    services.reduce((total, it) => total + of(it), 0);
  const ready = sum(({ counts }) => Math.min(counts.ready, counts.wanted));
  const url = mainUrl(services.flatMap(({ urls = [] }) => urls));
  return {
    Type: services.some(isFromCompose) ? "Compose project" : "Project",
    Services: services.length,
    "Instances ready": `${ready} of ${sum(({ counts }) => counts.wanted)}`,
    Restarts: sum(({ restarts = 0 }) => restarts),
    URL: url && <Url url={url} />,
  };
}
