/** One job. The parameter `due` chooses one of its runs. */

import type { ShownJob } from "../../../protocol/jobs/answers.ts";
import { jobStateViews } from "../../../sdk/views/job.ts";
import { requestText } from "../../../sdk/views/resources.ts";
import { stateMark } from "../../../sdk/views/states.ts";
import { formatNumber } from "../../../std/readable.ts";
import { useJobs } from "../../client/jobs.ts";
import { teamLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { State } from "../../parts/state.tsx";
import { TabbedPage, type TabView } from "../../parts/tabbed-page.tsx";
import { Time } from "../../parts/time.tsx";
import { filterFlags, filtersIn } from "../../text/filters.ts";
import { jobActions } from "./actions.tsx";
import { History } from "./history.tsx";
import { Logs } from "./logs.tsx";
import { Summary } from "./summary.tsx";

export function JobPage({ ids: [name = ""] }: { readonly ids: readonly string[] }) {
  const read = useJobs("GET /jobs/job", { name }, name);
  const parameters = useParameters();
  const flags = (...names: string[]) => filterFlags(filtersIn(parameters, names));
  const views: readonly TabView<ShownJob>[] = [
    { tab: "", title: "Summary", key: "i", words: ["show"], show: (job) => <Summary job={job} /> },
    {
      tab: "logs",
      title: "Logs",
      key: "l",
      words: ["logs", ...parameters.getAll("due"), ...flags("attempt")],
      show: (job) => <Logs job={job} />,
    },
    {
      tab: "history",
      title: "History",
      key: "h",
      words: ["history", ...flags("state")],
      show: () => <History name={name} />,
    },
  ];
  return (
    <TabbedPage<ShownJob>
      noun="job"
      name={name}
      read={read}
      views={views}
      badgeOf={({ state }) => <State state={state} mark={stateMark(state, jobStateViews)} />}
      propertiesOf={propertiesOf}
      actionsOf={jobActions}
    />
  );
}

function propertiesOf(job: ShownJob) {
  const { words, next_due, last_success, role, definition, saved, author } = job;
  const { each, instances = each?.length } = definition;
  return {
    Schedule: words,
    "Next run": next_due && <Time at={next_due} />,
    "Last success": last_success ? <Time at={last_success} /> : "None",
    Instances: instances && formatNumber(instances),
    Team: <a href={teamLink(role)}>{role}</a>,
    Resources: requestText(definition),
    Saved: (
      <span>
        <Time at={saved} />
        {author && ` by ${author}`}
      </span>
    ),
  };
}
