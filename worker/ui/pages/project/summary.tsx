/** What fails in a project, and its services, domains, volumes, secrets and deployments. */

import { actionText } from "../../../protocol/services/action-text.ts";
import type { Deployment, ListedService } from "../../../protocol/services/answers.ts";
import { allPages } from "../../../sdk/pages.ts";
import { currentFailure } from "../../../sdk/service-failure.ts";
import { hasCrashed, troubledStates } from "../../../sdk/views/service.ts";
import { firstLine } from "../../../std/first-line.ts";
import { get } from "../../client/api.ts";
import { serviceLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { session } from "../../client/session.ts";
import { openDialog } from "../../parts/dialog.tsx";
import { Loaded, ReadProblem } from "../../parts/loaded.tsx";
import { Section } from "../../parts/page.tsx";
import { type RowAction, RowActions } from "../../parts/row-actions.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { useNowMs } from "../../parts/time.tsx";
import { domainsOf } from "../../text/project.ts";
import { DomainTable } from "../domains/domains.tsx";
import { Dependents } from "../secrets/dependents.tsx";
import { confirmRestart, confirmRollBack, deploymentActions, Scale } from "../service/actions.tsx";
import { LastFailure } from "../service/failure.tsx";
import { deploymentColumns } from "../service/history.tsx";
import { ReadyCount, ServiceState } from "../service/state.tsx";
import { volumeColumns } from "../service/storage.tsx";
import { openVariables, WithService } from "../service/variables.tsx";
import { openSecret } from "./dialogs.tsx";

/** Each takes several requests. */
const FAILURES_SHOWN = 3;
const DEPLOYMENTS_SHOWN = 5;
const CHANGES_NAMED = 4;

interface Project {
  readonly id: string;
  readonly services: readonly ListedService[];
}

export function Summary(project: Project) {
  const { id, services } = project;
  const domains = domainsOf(services);
  const rank = ({ state, restarts }: ListedService): number =>
    4 * Number(hasCrashed(state)) + 2 * Number(troubledStates.includes(state)) + Number(!!restarts);
  const suspects = services.filter(rank).sort((a, b) => rank(b) - rank(a));
  return (
    <div>
      <div>
        {suspects.slice(0, FAILURES_SHOWN).map((service) => (
          <Failing key={service.id} service={service} />
        ))}
      </div>
      <Section title="Services">
        <Table
          label="Services"
          columns={serviceColumns(id)}
          rows={services}
          keyOf={(it) => it.id}
        />
      </Section>
      <div>
        {domains.length > 0 && (
          <Section title="Domains">
            <DomainTable domains={domains} />
          </Section>
        )}
      </div>
      <Volumes {...project} />
      <Secrets {...project} />
      <Deployments {...project} />
    </div>
  );
}

function Failing({ service: { id, state, restarts } }: { readonly service: ListedService }) {
  const read = useRead(() => get("GET /services/service", { id }), { keys: [state, restarts] });
  const [service, nowMs] = [read.data, useNowMs()];
  const failure = service && currentFailure(service, nowMs);
  return (
    <div>
      <ReadProblem read={read} what={`the last failure of ${id}`} />
      {failure && (
        <LastFailure title={`Last failure of ${id}`} service={service} failure={failure} />
      )}
    </div>
  );
}

function serviceColumns(group: string): readonly Column<ListedService>[] {
  return [
    { head: "State", cell: (service) => <ServiceState service={service} /> },
    {
      head: "Name",
      kind: "name",
      cell: ({ id }) => <a href={serviceLink(id)}>{id.slice(group.length + 1)}</a>,
    },
    { head: "Ready", cell: (service) => <ReadyCount service={service} /> },
    { head: "Restarts", kind: "number", cell: ({ restarts = 0 }) => String(restarts) },
    {
      head: "Status",
      kind: "text",
      cell: ({ why, warnings }) => firstLine(why) || warnings?.join(" "),
    },
    {
      head: "Actions",
      kind: "actions",
      cell: (it) => <RowActions of={it.id} actions={actionsOf(it)} />,
    },
  ];
}

function actionsOf(service: ListedService): readonly RowAction[] {
  const { id, pool } = service;
  const scale = () =>
    openDialog(`Scale ${id}`, <WithService id={id} show={(it) => <Scale service={it} />} />);
  return [
    { verb: "Variables", run: () => openVariables(id) },
    ...(pool ? [] : [{ verb: "Scale", run: scale }]),
    { verb: "Restart", run: () => confirmRestart(id) },
    { verb: "Roll back", run: () => confirmRollBack(service) },
  ];
}

function Volumes({ id }: Project) {
  const read = useRead(
    () => allPages("volumes", (page) => get("GET /volumes", { ...page, service: id })),
    { on: { types: ["service"] }, isOfFramework: true, everyMs: 10_000 },
  );
  const columns = volumeColumns.toSpliced(2, 0, {
    head: "Used by",
    cell: ({ service, shared_by = [service] }) =>
      shared_by.map((it) => it.slice(id.length + 1)).join(", "),
  });
  return (
    <div>
      <ReadProblem read={read} what="the volumes" />
      {read.data?.[0] && (
        <Section title="Volumes">
          <Table label="Volumes" columns={columns} rows={read.data} keyOf={(it) => it.id} />
        </Section>
      )}
    </div>
  );
}

/** The names come from the definitions, because only operators may list secrets. */
function Secrets({ id: group, services }: Project) {
  const read = useRead(
    () => allPages("services", (page) => get("GET /services", { ...page, group, secret: "*" })),
    { keys: services.map(({ version }) => version) },
  );
  const users = read.data ?? [];
  const names = [...new Set(users.flatMap(({ secrets = [] }) => secrets))].sort();
  const now = session.get();
  const mayReplace = now.state === "IN" && now.caller?.kind !== "framework";
  const usersOf = (name: string) =>
    users.flatMap(({ id, secrets = [] }) =>
      secrets.includes(name) ? { name: id, href: serviceLink(id), secrets } : [],
    );
  const columns: readonly Column<string>[] = [
    { head: "Secret", kind: "name", cell: (name) => name },
    { head: "Used by", kind: "text", cell: (name) => <Dependents of={usersOf(name)} shown={4} /> },
    {
      head: "Actions",
      kind: "actions",
      cell: (name) =>
        mayReplace && (
          <RowActions
            of={name}
            actions={[{ verb: "Replace", run: () => openSecret(name, group) }]}
          />
        ),
    },
  ];
  return (
    <div>
      <ReadProblem read={read} what="the secrets" />
      {names.length > 0 && (
        <Section title="Secrets">
          <Table label="Secrets" columns={columns} rows={names} keyOf={(name) => name} />
        </Section>
      )}
    </div>
  );
}

function Deployments({ id: group, services }: Project) {
  const read = useRead(
    () => get("GET /services/deployments", { group, limit: DEPLOYMENTS_SHOWN }),
    {
      keys: services.map(({ version, deployment, state }) => [version, deployment && state]),
    },
  );
  const ownOf = (it: Deployment) => it.services.filter(({ id }) => id.startsWith(`${group}/`));
  const changeOf = (deployment: Deployment): string => {
    const all = ownOf(deployment).map(
      ({ id, action }) =>
        `${deployment.rolls_back ? "roll back" : actionText(action)} ${id.slice(group.length + 1)}`,
    );
    const more = all.length - CHANGES_NAMED;
    return all.slice(0, CHANGES_NAMED).join(", ") + (more > 0 ? " and more" : "");
  };
  const buttonsOf = (deployment: Deployment) => {
    const actions = deploymentActions({ serviceId: ownOf(deployment)[0]?.id ?? group, deployment });
    const buttons = actions.map(({ label, run }) => ({ verb: label.replace("…", ""), run }));
    return !deployment.ended && <RowActions of="the deployment" actions={buttons} />;
  };
  const columns: readonly Column<Deployment>[] = [
    ...deploymentColumns(changeOf),
    { head: "Actions", kind: "actions", cell: buttonsOf },
  ];
  return (
    <Section title="Recent deployments">
      <Loaded
        read={read}
        what="the deployments"
        show={({ deployments }) => (
          <Table label="Deployments" columns={columns} rows={deployments} keyOf={(it) => it.id} />
        )}
      />
    </Section>
  );
}
