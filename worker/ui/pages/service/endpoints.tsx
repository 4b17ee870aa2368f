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
import { portsOf } from "../../../protocol/services/run-spec.ts";
import { projectIdOf } from "../../client/links.ts";
import { linkWith } from "../../client/location.ts";
import { useServices } from "../../client/services.ts";
import { Command, Copyable } from "../../parts/copy.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Facts, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { addressAt, hasOwnPorts, ipOf, isPrivate } from "../../text/endpoints.ts";
import { Url } from "./state.tsx";

const SHOWN = 200;
const SHOWN_IN_PANEL = 3;

export function EndpointsPanel({ service }: { readonly service: Service }) {
  const { id, urls } = service;
  const read = useServices("GET /services/endpoints", { id: [id] }, 10_000);
  const show = ({ ports = [], instances = [] }: Partial<ServiceEndpoints> = {}) => {
    const addresses = ports.slice(0, SHOWN_IN_PANEL).map(({ name }, at) => {
      const texts = instances.flatMap((it) => addressAt(service, it, at) ?? []).map(addressText);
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
          ...namesOf(service, ports),
          ...Object.fromEntries(addresses),
          "IP addresses": ports.length === 0 && (
            <Some texts={instances.flatMap((it) => ipOf(service, it) ?? [])} />
          ),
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

/** How other services find it. Those of its project use its short name. */
function namesOf(service: Service, ports: ServiceEndpoints["ports"]) {
  const { id, definition } = service;
  const name = id.slice(id.lastIndexOf("/") + 1);
  if (!isPrivate(service))
    return {
      "In its project": projectIdOf(id) && <Copyable text={name} />,
      "DNS name": !projectIdOf(id) && <Copyable text={dnsNameOf(id)} />,
      "Service ports":
        hasOwnPorts(service) && ports.flatMap(({ servicePort }) => servicePort ?? []).join(", "),
    };
  const texts = portsOf(definition).flatMap((it) =>
    it.containerPort ? `${name}:${it.containerPort}` : [],
  );
  return { "In its project": <Some texts={texts.length > 0 ? texts : [name]} /> };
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

export function Endpoints({ service }: { readonly service: Service }) {
  const read = useServices("GET /services/endpoints", { id: [service.id] }, 10_000);
  return (
    <Loaded
      read={read}
      what="the endpoints"
      show={({ services: [found] }) => found && <Addresses {...found} service={service} />}
    />
  );
}

function Addresses({
  id,
  ports,
  instances,
  service,
}: ServiceEndpoints & { readonly service: Service }) {
  const columns: readonly Column<ServingInstance>[] = [
    { head: "Instance", cell: instanceName },
    { head: "Machine", cell: ({ hostname }) => hostname },
    {
      head: "Addresses",
      kind: "text",
      cell: (instance) => (
        <span class="words">
          {ports.length === 0 &&
            [ipOf(service, instance)].map((ip) => ip && <Copyable text={ip} />)}
          {ports
            .map((_, at) => addressAt(service, instance, at))
            .map(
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
            ...namesOf(service, ports),
            "From other projects": projectIdOf(id) && !isPrivate(service) && (
              <Copyable text={dnsNameOf(id)} />
            ),
            "HAProxy configuration": hasOwnPorts(service) && !isPrivate(service) && (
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
