/** The frameworks, with their shares and offers. */
import { Blocks } from "lucide";
import type { ListedFramework } from "../../../protocol/records/lists.ts";
import { isStarved } from "../../../sdk/attention/concerns.ts";
import { formatAmount, formatNumber } from "../../../std/readable.ts";
import { frameworkLink } from "../../client/links.ts";
import { List, type ListColumn } from "../../parts/list/list.tsx";
import { useList } from "../../parts/list/use-list.ts";
import { Empty, Page } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { Time } from "../../parts/time.tsx";
import { filterFlags } from "../../text/filters.ts";

const columns: readonly ListColumn<ListedFramework>[] = [
  {
    head: "State",
    width: "130px",
    sort: "state",
    cell: (row) =>
      isStarved(row, Date.now()) ? (
        <span class="mark waiting">no offers</span>
      ) : (
        <State state={row.state} />
      ),
  },
  {
    head: "Name",
    kind: "name",
    width: "3fr",
    sort: "name",
    cell: ({ id, name }) => <a href={frameworkLink(id)}>{name || id}</a>,
  },
  { head: "Roles", kind: "extra", width: "2fr", cell: ({ roles }) => roles.join(", ") },
  {
    head: "Tasks",
    kind: "number",
    width: "60px",
    sort: "-tasks",
    cell: ({ tasks }) => formatNumber(tasks),
  },
  {
    head: "CPU",
    kind: "number",
    width: "60px",
    sort: "-allocated.cpus",
    cell: ({ allocated }) => formatAmount("cpus", allocated.cpus),
  },
  {
    head: "Memory",
    kind: "number",
    width: "80px",
    sort: "-allocated.mem",
    cell: ({ allocated }) => formatAmount("mem", allocated.mem),
  },
  {
    head: "Largest share",
    kind: "number",
    width: "110px",
    sort: "-share",
    cell: ({ share }) => `${Math.round(share * 100)}%`,
  },
  {
    head: "Offers",
    kind: "number",
    width: "60px",
    sort: "-offers",
    cell: ({ offers }) => formatNumber(offers),
  },
  {
    head: "Last offer",
    kind: "extra",
    width: "90px",
    sort: "-last_offer",
    cell: ({ last_offer }) => <Time at={last_offer} />,
  },
];

export function FrameworksPage() {
  const list = useList("frameworks");
  const { data } = list.read;
  const connected = data?.states.CONNECTED ?? 0;
  return (
    <Page
      title="Frameworks"
      badge={
        data && (
          <State
            state="CONNECTED"
            word={`${formatNumber(connected)} connected`}
            mark={connected > 0 ? "running" : "idle"}
          />
        )
      }
      summary="A framework is a scheduler. Built in: marathon (services), chronos (jobs) and runs."
      command={["framework", "list", "--all", ...filterFlags(list.filters)]}
    >
      <List
        list={list}
        columns={columns}
        empty={
          <Empty icon={Blocks} title="No frameworks" command={["run", "--", "echo", "hello"]}>
            This command registers the framework for runs, and starts a task:
          </Empty>
        }
      />
    </Page>
  );
}
