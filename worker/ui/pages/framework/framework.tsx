/** One framework: what it holds, why it is offered what it is, and its tasks. */

import type { Child } from "hono/jsx/dom";
import type { ListedFramework } from "../../../protocol/records/lists.ts";
import { isStarved } from "../../../sdk/attention/concerns.ts";
import { formatAmounts, formatCount, formatNumber } from "../../../std/readable.ts";
import { call, search } from "../../client/api.ts";
import { pageLink, teamLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { Id } from "../../parts/copy.tsx";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import { TaskList } from "../../parts/list/task-list.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Facts, Page, Section } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { Time } from "../../parts/time.tsx";
import { Why } from "../../parts/why.tsx";
import { resourceWord } from "../../text/chart.ts";
import { declinedText } from "../../text/declined.ts";
import { Trial } from "./trial.tsx";

export function FrameworkPage({ ids: [id = ""] }: { readonly ids: readonly string[] }) {
  const read = useRead(() => search("frameworks", { id }), {
    on: { framework: id },
    everyMs: 30_000,
  });
  const framework = read.data?.frameworks[0];
  const live = framework?.state === "REMOVED" ? undefined : framework;
  return (
    <Page
      title={framework?.name || "Framework"}
      badge={framework && <Badge {...framework} />}
      properties={framework && propertiesOf(framework)}
      command={[...(live ? ["why", "framework"] : ["framework", "show"]), id]}
      actions={
        live
          ? [
              {
                label: "Tear down…",
                title: `Tear down ${live.name}`,
                isDestructive: true,
                run: () => confirmTeardown(live),
              },
            ]
          : []
      }
    >
      <Loaded
        read={read}
        what="the framework"
        show={() =>
          framework ? (
            live && <Standing {...live} />
          ) : (
            <Empty>Framework not found, or you do not have permission to view it.</Empty>
          )
        }
      />
      <Section title="Tasks">
        <TaskList filter={{ framework: id }} />
      </Section>
    </Page>
  );
}

function Badge(framework: ListedFramework) {
  return isStarved(framework, Date.now()) ? (
    <State state="waiting" word="no offers" />
  ) : (
    <State state={framework.state} />
  );
}

function propertiesOf(framework: ListedFramework): Readonly<Record<string, Child>> {
  const { id, state, roles, tasks, allocated, share, dominant_resource: resource } = framework;
  const isLive = state !== "REMOVED";
  return {
    Roles: (
      <span class="words">
        {roles.map((role) => (
          <a href={teamLink(role)}>{role}</a>
        ))}
      </span>
    ),
    Tasks: isLive && formatNumber(tasks),
    Allocated: isLive && formatAmounts(allocated),
    "Largest share":
      isLive && resource && `${Math.round(share * 100)}% of ${resourceWord(resource)}`,
    Principal: framework.principal,
    "State changed": <Time at={framework.since} />,
    ID: <Id id={id} />,
    History: <a href={pageLink("events", { framework: id })}>Events</a>,
  };
}

function Standing(framework: ListedFramework) {
  const {
    id,
    suppressed_roles,
    offered,
    offers,
    filters,
    last_offer,
    deadline,
    webui_url: url = "",
  } = framework;
  const offering = {
    "Outstanding offers": offers > 0 ? `${offers}: ${formatAmounts(offered)}` : "none",
    "Last offer": last_offer ? <Time at={last_offer} exact /> : "none since the master started",
    "Agents whose offers it declined": declinedText(filters),
    "Roles in which it paused offers": suppressed_roles.join(", "),
    "Removed unless it reconnects": deadline && <Time at={deadline} exact />,
    "Web UI": /^https?:\/\//i.test(url) ? (
      <a href={url} rel="noreferrer">
        {url}
      </a>
    ) : (
      url
    ),
  };
  return (
    <div>
      <div class="columns">
        <Section title="Offers">
          <Facts facts={offering} />
        </Section>
        <Section title="Simulate a launch">
          <Trial framework={framework} />
        </Section>
      </div>
      <Section title={offers > 0 ? "Resource offers by agent" : "Why this framework has no offers"}>
        <Why question={{ framework: id }} />
      </Section>
    </div>
  );
}

function confirmTeardown({ id, name, tasks }: ListedFramework): void {
  const act = () =>
    call({ type: "TEARDOWN", teardown: { framework_id: { value: id } } }).then(
      () => `Tore down ${name}`,
    );
  openDialog(
    `Tear down ${name}?`,
    <Confirm
      label={`Tear down and kill ${formatCount(tasks, "task")}`}
      isDestructive
      typed={name.trim()}
      command={["framework", "teardown", id]}
      act={act}
    >
      <p>
        This removes the framework and kills its tasks. It cannot be undone: the scheduler must
        register again as a new framework.
      </p>
    </Confirm>,
  );
}
