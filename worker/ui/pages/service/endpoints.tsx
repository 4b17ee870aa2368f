/** Where a service can be reached now. */
import type { Service } from "../../../protocol/services/answers.ts";
import {
  addressText,
  dnsNameOf,
  publishedText,
  type ServiceEndpoints,
  type ServingInstance,
} from "../../../protocol/services/endpoints.ts";
import { instanceName } from "../../../protocol/services/instance-name.ts";
import { linkWith } from "../../client/location.ts";
import { useServices } from "../../client/services.ts";
import { Command, Copyable } from "../../parts/copy.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Facts, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Url } from "./state.tsx";

const SHOWN = 200;
const SHOWN_IN_PANEL = 3;

export function EndpointsPanel({ service }: { readonly service: Service }) {
  const { id, urls } = service;
  const read = useServices("GET /services/endpoints", { id: [id] }, 10_000);
  const show = ({ ports = [], instances = [] }: Partial<ServiceEndpoints> = {}) => {
    const addresses = ports.slice(0, SHOWN_IN_PANEL).map(({ name }, at) => {
      const texts = instances.flatMap(({ addresses }) => addresses[at] ?? []).map(addressText);
      return [ports.length > 1 ? `Address (${name ?? at})` : "Address", <Some texts={texts} />];
    });
    return (
      <Facts
        facts={{
          URL: urls?.map((url) => (
            <div>
              <Url url={url} />
            </div>
          )),
          "Published ports": publishedText(service.definition.rimrock.publish),
          "DNS name": <Copyable text={dnsNameOf(id)} />,
          ...Object.fromEntries(addresses),
          "IP addresses": ports.length === 0 && <Some texts={instances.map(({ ip }) => ip)} />,
          "Service ports": ports.flatMap(({ servicePort }) => servicePort ?? []).join(", "),
        }}
      />
    );
  };
  return (
    <Section title="Endpoints" aside={<a href={linkWith({ tab: "endpoints" })}>All endpoints</a>}>
      <Loaded read={read} what="the endpoints" show={({ services: [found] }) => show(found)} />
    </Section>
  );
}

function Some({ texts }: { readonly texts: readonly string[] }) {
  const distinct = [...new Set(texts)];
  const more = distinct.length - SHOWN_IN_PANEL;
  return (
    <span class="words">
      {distinct.slice(0, SHOWN_IN_PANEL).map((text) => (
        <Copyable key={text} text={text} />
      ))}
      <span class="muted">
        {more > 0 && `and ${more} more`}
        {distinct.length === 0 && "No instance is ready"}
      </span>
    </span>
  );
}

export function Endpoints({ service: { id } }: { readonly service: Service }) {
  const read = useServices("GET /services/endpoints", { id: [id] }, 10_000);
  return (
    <Loaded
      read={read}
      what="the endpoints"
      show={({ services: [found] }) => found && <Addresses {...found} />}
    />
  );
}

function Addresses({ id, ports, instances }: ServiceEndpoints) {
  const columns: readonly Column<ServingInstance>[] = [
    { head: "Instance", cell: instanceName },
    { head: "Host", cell: ({ hostname }) => hostname },
    {
      head: "Addresses",
      kind: "text",
      cell: ({ addresses, ip }) => (
        <span class="words">
          {ports.length === 0 && <Copyable text={ip} />}
          {addresses.map(
            (address, at) =>
              address && (
                <span>
                  {ports[at]?.name} <Copyable text={addressText(address)} />
                </span>
              ),
          )}
        </span>
      ),
    },
  ];
  return (
    <div class="last-wide">
      <Section title="Service discovery">
        <Facts
          facts={{
            "DNS name": <Copyable text={dnsNameOf(id)} />,
            "Service ports": ports.flatMap(({ servicePort }) => servicePort ?? []).join(", "),
            "HAProxy configuration": ports.length > 0 && (
              <Command words={["service", "proxy", "--haproxy", id]} />
            ),
          }}
        />
      </Section>
      <Section
        title="Ready instances"
        aside={instances.length > SHOWN && `The first ${SHOWN} of ${instances.length}`}
      >
        {instances.length === 0 ? (
          <Empty>No instance is ready.</Empty>
        ) : (
          <Table
            label="Endpoints"
            columns={columns}
            rows={instances.slice(0, SHOWN)}
            keyOf={(instance) => instance.id}
          />
        )}
      </Section>
    </div>
  );
}
