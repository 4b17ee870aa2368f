/** The URLs that services are reached at, and where their certificates come from. */

import { Globe } from "lucide";
import { INGRESS_SERVICE } from "../../../protocol/agents/router.ts";
import { FAULT_ATTRIBUTE, faultOf } from "../../../protocol/records/machine-faults.ts";
import { SERVICES_FRAMEWORK } from "../../../protocol/services/framework.ts";
import { hasBuiltIn } from "../../../sdk/attention/built-in.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { settingsOf } from "../../../sdk/ingress/tunnel.ts";
import { allPages } from "../../../sdk/pages.ts";
import { get, search } from "../../client/api.ts";
import { serviceLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Warnings } from "../../parts/warnings.tsx";
import { certificateText, type Domain, domainsOf } from "../../text/project.ts";
import { Url } from "../service/state.tsx";

const REFRESH_MS = 60_000;

export function DomainsPage() {
  const load = async () =>
    (await hasBuiltIn(get, SERVICES_FRAMEWORK))
      ? domainsOf(await allPages("services", (page) => get("GET /services", page)))
      : [];
  const read = useRead(load, { on: { types: ["service.saved", "service.deleted"] } });
  const show = (domains: readonly Domain[]) =>
    domains.length > 0 ? (
      <DomainTable domains={domains} />
    ) : (
      <Empty icon={Globe} title="No domains" command={["ingress", "enable", "--help"]}>
        List a service's domains in rimrock.hosts, and enable ingress for HTTPS.
      </Empty>
    );
  return (
    <Page title="Domains" command={["ingress", "status"]}>
      <Loaded read={read} what="the domains" show={show} />
    </Page>
  );
}

export function DomainTable({ domains }: { readonly domains: readonly Domain[] }) {
  const read = useRead(readIngress, { everyMs: REFRESH_MS });
  const show = ({ settings, warnings }: Awaited<ReturnType<typeof readIngress>>) => {
    const columns: readonly Column<Domain>[] = [
      { head: "URL", kind: "name", cell: ({ url }) => <Url url={url} /> },
      { head: "Service", cell: ({ service }) => <a href={serviceLink(service)}>{service}</a> },
      { head: "Certificate", kind: "text", cell: ({ url }) => certificateText(url, settings) },
    ];
    return (
      <div>
        <Table label="Domains" columns={columns} rows={domains} keyOf={(it) => it.url} />
        <Warnings texts={domains.some(({ url }) => url.startsWith("https:")) ? warnings : []} />
      </div>
    );
  };
  return <Loaded read={read} what="the certificates" show={show} />;
}

/** A team's user may see neither the ingress service nor the agents. */
async function readIngress() {
  const [{ services }, { agents }] = await Promise.all([
    get("GET /services", { group: INGRESS_SERVICE, limit: 1 }),
    search("agents", { state: ["live"], attribute: [FAULT_ATTRIBUTE] }).catch((error) => {
      if (!SchedulerError.is(error, "FORBIDDEN")) throw error;
      return { agents: [] };
    }),
  ]);
  const ingress = services.find(({ id }) => id === INGRESS_SERVICE);
  const warnings = agents.flatMap(({ hostname, attributes }) => {
    const fault = faultOf(attributes, "certificate");
    return fault ? `A certificate on ${hostname} was not renewed. ${fault}` : [];
  });
  if (ingress?.counts.ready === 0)
    warnings.push(`Ingress is down, because ${INGRESS_SERVICE} has no ready instance.`);
  return { settings: ingress && settingsOf(ingress.labels), warnings };
}
