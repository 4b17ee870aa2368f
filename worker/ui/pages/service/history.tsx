/** A service's deployments and versions, and what each version changed. */

import { actionText } from "../../../protocol/services/action-text.ts";
import type { Deployment, Service, ServiceVersion } from "../../../protocol/services/answers.ts";
import { PLAN_DIFFS, serviceChanges } from "../../../sdk/definition-changes.ts";
import { deploymentMarks } from "../../../sdk/views/service.ts";
import { formatSpan } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { linkWith, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { useServices } from "../../client/services.ts";
import { Differences } from "../../parts/differences.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { usePager } from "../../parts/pager.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tag } from "../../parts/tag.tsx";
import { exactTime, Time } from "../../parts/time.tsx";
import { shownChange } from "../../text/differences.ts";
import { confirmRollBack } from "./actions.tsx";

const ROWS = 10;
const RECENT_ROWS = 3;

export function History({ service }: { readonly service: Service }) {
  const { id, version: newest } = service;
  const chosen = useParameters().get("version") ?? newest;
  const rollBack = (
    <button type="button" onClick={() => confirmRollBack(service, chosen)}>
      Roll back to this version…
    </button>
  );
  return (
    <div class="last-wide">
      <div class="columns">
        <Versions id={id} newest={newest} chosen={chosen} />
        <Section title="Changes in this version" aside={chosen !== newest && rollBack}>
          <Changes key={chosen} id={id} version={chosen} />
        </Section>
      </div>
      <Deployments id={id} />
    </div>
  );
}

interface Marked {
  readonly newest: string;
  readonly chosen?: string;
}

function versionColumns({ newest, chosen }: Marked): readonly Column<ServiceVersion>[] {
  return [
    {
      head: "Version",
      cell: ({ version, number }) => (
        <span>
          <a
            href={linkWith({ tab: "history", version })}
            aria-current={version === chosen ? "true" : "false"}
          >
            {number ? `v${number}` : exactTime(version)}
          </a>{" "}
          {version === newest && <Tag>current</Tag>}
        </span>
      ),
    },
    { head: "Saved", cell: ({ version }) => <Time at={version} /> },
    { head: "Author", cell: ({ author }) => author },
    {
      head: "Changed fields",
      kind: "text",
      cell: ({ changed, number }) =>
        number === 1 ? <span class="muted">Created</span> : changed.join(", "),
    },
  ];
}

export function RecentVersions({ service: { id, version } }: { readonly service: Service }) {
  const read = useRead(() => get("GET /services/versions", { id, limit: RECENT_ROWS }), {
    keys: [id, version],
  });
  return (
    <Section title="Recent changes" aside={<a href={linkWith({ tab: "history" })}>All versions</a>}>
      <Loaded
        read={read}
        what="the versions"
        show={({ versions }) => (
          <Table
            label="Recent changes"
            columns={versionColumns({ newest: version })}
            rows={versions}
            keyOf={(each) => each.version}
          />
        )}
      />
    </Section>
  );
}

function Versions({ id, newest, chosen }: Marked & { readonly id: string }) {
  const pager = usePager();
  const read = useServices("GET /services/versions", { id, cursor: pager.cursor, limit: ROWS });
  return (
    <Section title="Versions">
      <Loaded
        read={read}
        what="the versions"
        show={({ versions }) => (
          <Table
            label="Versions"
            columns={versionColumns({ newest, chosen })}
            rows={versions}
            keyOf={({ version }) => version}
          />
        )}
      />
      {pager.buttons(read)}
    </Section>
  );
}

function Changes({ id, version }: { readonly id: string; readonly version: string }) {
  const definition = (at: string) => get("GET /services/definition", { id, version: at });
  const read = useRead(async () => {
    const [
      after,
      {
        versions: [earlier],
      },
    ] = await Promise.all([
      definition(version),
      get("GET /services/versions", { id, cursor: version, limit: 1 }),
    ]);
    if (!earlier) return null;
    const before = await definition(earlier.version);
    return serviceChanges(before, after, PLAN_DIFFS).flatMap(shownChange);
  });
  return (
    <Loaded
      read={read}
      what="the version"
      show={(differences) =>
        differences?.length ? (
          <Differences of={differences} />
        ) : (
          <Empty>
            {differences
              ? "The definition is the same as in the previous version."
              : "This is the oldest stored version, so there is nothing to compare it with."}
          </Empty>
        )
      }
    />
  );
}

function Deployments({ id }: { readonly id: string }) {
  const pager = usePager();
  const read = useServices("GET /services/deployments", {
    id,
    cursor: pager.cursor,
    limit: ROWS,
  });
  const columns = deploymentColumns(({ services, rolls_back }) =>
    rolls_back ? "roll back" : actionText(services.find((each) => each.id === id)?.action),
  );
  return (
    <Section title="Deployments">
      <Loaded
        read={read}
        what="the deployments"
        show={({ deployments }) => (
          <Table
            label="Deployments"
            columns={columns}
            rows={deployments}
            keyOf={(deployment) => deployment.id}
          />
        )}
      />
      {pager.buttons(read)}
    </Section>
  );
}

export function deploymentColumns(
  changeOf: Column<Deployment>["cell"],
): readonly Column<Deployment>[] {
  return [
    {
      head: "State",
      cell: ({ state }) => <State state={state} mark={deploymentMarks[state]} />,
    },
    { head: "Change", kind: "name", cell: changeOf },
    { head: "Started", cell: ({ started }) => <Time at={started} /> },
    {
      head: "Duration",
      kind: "number",
      cell: ({ started, ended }) => ended && formatSpan(Date.parse(ended) - Date.parse(started)),
    },
    { head: "Author", cell: ({ author }) => author },
    { head: "Reason", kind: "text", cell: ({ why }) => why },
  ];
}
