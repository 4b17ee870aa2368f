/** Where a service can be reached now. */
import type { Service } from "../../../protocol/services/answers.ts";
import {
  addressText,
  dnsNameOf,
  type ServiceEndpoints,
  type ServingInstance,
} from "../../../protocol/services/endpoints.ts";
import { instanceName } from "../../../protocol/services/instance-name.ts";
import { useServices } from "../../client/services.ts";
import { Command, Copyable } from "../../parts/copy.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Facts, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";

const SHOWN = 200;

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
      <Facts
        facts={{
          "DNS name": <Copyable text={dnsNameOf(id)} />,
          "Service ports": ports.flatMap(({ servicePort }) => servicePort ?? []).join(", "),
          "HAProxy configuration": ports.length > 0 && (
            <Command words={["service", "proxy", "--haproxy", id]} />
          ),
        }}
      />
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
