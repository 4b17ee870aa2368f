/** The running services that request much more than they have used. */
import { oversizedServices, peakText, suggestionText } from "../../../sdk/size-advice.ts";
import { get } from "../../client/api.ts";
import { serviceLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { ReadProblem } from "../../parts/loaded.tsx";
import { Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";

type Row = Awaited<ReturnType<typeof oversizedServices>>[number];

const nameOf = ({ service, part }: Row): string => (part ? `${service} (${part})` : service);

const COLUMNS: readonly Column<Row>[] = [
  {
    head: "Service",
    kind: "name",
    cell: (it) => <a href={serviceLink(it.service)}>{nameOf(it)}</a>,
  },
  { head: "Suggested size", cell: suggestionText },
  { head: "Peak use", kind: "text", cell: peakText },
];

export function Oversized() {
  const read = useRead(() => oversizedServices(get, {}), { everyMs: 300_000 });
  const { data: rows = [] } = read;
  return (
    <div>
      <ReadProblem read={read} what="the services' peak use" />
      {rows.length > 0 && (
        <Section title="Services that could request less">
          <Table label="Oversized services" columns={COLUMNS} rows={rows} keyOf={nameOf} />
        </Section>
      )}
    </div>
  );
}
