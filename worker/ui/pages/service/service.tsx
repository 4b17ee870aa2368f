/** One service. */

import { useLayoutEffect } from "hono/jsx/dom";
import type { Service } from "../../../protocol/services/answers.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { requestText } from "../../../sdk/views/resources.ts";
import { RESERVING_ROLE } from "../../../std/first-line.ts";
import { projectIdOf, serviceLink, teamLink } from "../../client/links.ts";
import { useServices } from "../../client/services.ts";
import { TabbedPage, type TabView } from "../../parts/tabbed-page.tsx";
import { Time } from "../../parts/time.tsx";
import { kindText } from "../../text/service-definition.ts";
import { mainUrl } from "../../text/services.ts";
import { serviceActions } from "./actions.tsx";
import { Backups } from "./backups.tsx";
import { Endpoints } from "./endpoints.tsx";
import { History } from "./history.tsx";
import { Logs } from "./logs.tsx";
import { ReadyCount, ServiceState, Url } from "./state.tsx";
import { Summary } from "./summary.tsx";

const views: readonly TabView<Service>[] = [
  {
    tab: "",
    title: "Summary",
    key: "i",
    words: ["show"],
    show: (service) => <Summary service={service} />,
  },
  {
    tab: "logs",
    title: "Logs",
    key: "l",
    words: ["logs", "-f"],
    show: (service) => <Logs service={service} />,
  },
  {
    tab: "history",
    title: "History",
    key: "h",
    words: ["show"],
    show: (service) => <History service={service} />,
  },
  {
    tab: "endpoints",
    title: "Endpoints",
    key: "p",
    words: ["endpoints"],
    show: (service) => <Endpoints service={service} />,
  },
];

const backupsView: TabView<Service> = {
  tab: "backups",
  title: "Backups",
  key: "v",
  words: ["show"],
  show: (service) => <Backups service={service} />,
};

/** `onMissing`: there is no such service, but the ID may be a project's. */
export function ServicePage({ id, onMissing }: { readonly id: string; onMissing(): void }) {
  const read = useServices("GET /services/service", { id }, 10_000);
  const isMissing = SchedulerError.is(read.error, "NOT_FOUND");
  useLayoutEffect(() => void (isMissing && onMissing()), [isMissing]);
  return (
    <TabbedPage<Service>
      noun="service"
      name={id}
      read={read}
      views={
        read.data?.volumes || read.data?.definition.rimrock.backup ? [...views, backupsView] : views
      }
      badgeOf={(service) => <ServiceState service={service} />}
      propertiesOf={propertiesOf}
      actionsOf={serviceActions}
    />
  );
}

function propertiesOf(service: Service) {
  const { id, role, resources, urls = [], version, version_number, author, definition } = service;
  const [url, project] = [mainUrl(urls), projectIdOf(id)];
  return {
    Ready: <ReadyCount service={service} />,
    Restarts: service.restarts ?? 0,
    Project: project && <a href={serviceLink(project)}>{project}</a>,
    URL: url && <Url url={url} />,
    Type: kindText(definition),
    Team: role !== RESERVING_ROLE && <a href={teamLink(role)}>{role}</a>,
    "Per instance": requestText({ ...definition, ...resources }),
    Version: version_number && (
      <a href={serviceLink(id, { tab: "history" })}>{`v${version_number}`}</a>
    ),
    Updated: (
      <span>
        <Time at={version} />
        {author && ` by ${author}`}
      </span>
    ),
  };
}
