/** One service. */
import type { Service } from "../../../protocol/services/answers.ts";
import { formatAmounts } from "../../../std/readable.ts";
import { roleLink } from "../../client/links.ts";
import { useServices } from "../../client/services.ts";
import { TabbedPage, type TabView } from "../../parts/tabbed-page.tsx";
import { Time } from "../../parts/time.tsx";
import { serviceMarks } from "../../text/services.ts";
import { serviceActions } from "./actions.tsx";
import { Endpoints } from "./endpoints.tsx";
import { History } from "./history.tsx";
import { Logs } from "./logs.tsx";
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

export function ServicePage({ ids }: { readonly ids: readonly string[] }) {
  const id = `/${ids.join("/")}`;
  const read = useServices("GET /services/service", { id }, 10_000);
  return (
    <TabbedPage<Service>
      noun="service"
      name={id}
      read={read}
      views={views}
      badgeOf={({ state }) => <span class={`mark ${serviceMarks[state]}`}>{state}</span>}
      propertiesOf={propertiesOf}
      actionsOf={serviceActions}
    />
  );
}

function propertiesOf({ role, resources: { cpus, mem }, version, author }: Service) {
  return {
    Role: <a href={roleLink(role)}>{role}</a>,
    "Per instance": formatAmounts({ cpus, mem }),
    Updated: (
      <span>
        <Time at={version} />
        {author && ` by ${author}`}
      </span>
    ),
  };
}
