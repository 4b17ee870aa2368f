/** What can be done to a service and to its deployment. Each asks first. */

import { useState } from "hono/jsx/dom";
import type { Deployment, ListedService, Service } from "../../../protocol/services/answers.ts";
import { instancesOf, isResident } from "../../../protocol/services/run-spec.ts";
import { asEntered } from "../../../sdk/paths.ts";
import { get, send } from "../../client/api.ts";
import { pageLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import { Field } from "../../parts/field.tsx";
import type { PageAction } from "../../parts/page.tsx";
import { Warnings } from "../../parts/warnings.tsx";
import { applyNote } from "../../text/project.ts";
import { openEditor } from "./editor.tsx";
import { Planned } from "./planned.tsx";

export function serviceActions(service: Service): readonly PageAction[] {
  const { id } = service;
  const action = (verb: string, key: string, run: () => void): PageAction => ({
    label: `${verb}…`,
    title: `${verb} ${id}`,
    keys: [key],
    run,
  });
  // A pool's count cannot be set: it can only be stopped and started.
  const isOn = instancesOf(service.definition) > 0;
  const verb = isOn ? "Stop" : "Start";
  const switchPool = () =>
    openDialog(
      `${verb} ${id}?`,
      <Planned
        label={verb}
        request={(options) => send(`POST /services/${isOn ? "stop" : "start"}`, { id, ...options })}
        command={["service", isOn ? "stop" : "start", id]}
      />,
    );
  const scaleAction = service.definition.rimrock.pool
    ? action(verb, "s", switchPool)
    : action("Scale", "s", () => openDialog(`Scale ${id}`, <Scale service={service} />));
  return [
    action("Edit", "e", () => openEditor(service)),
    scaleAction,
    action("Restart", "r", () => confirmRestart(id)),
    action("Roll back", "b", () => confirmRollBack(service)),
    {
      ...action("Delete", "X", () => openDialog(`Delete ${id}?`, <Delete service={service} />)),
      isDestructive: true,
    },
  ];
}

function Delete({ service: { id, definition } }: { readonly service: Service }) {
  const [keeps, setKeeps] = useState(isResident(definition));
  const query = { id, keep_volumes: keeps || undefined };
  return (
    <Planned
      label="Delete"
      request={(options) => send("POST /services/delete", { ...query, ...options })}
      command={["service", "delete", id, ...(keeps ? ["--keep-volumes"] : [])]}
      onDone={() => navigate(pageLink("services"))}
    >
      {isResident(definition) && (
        <label>
          <input type="checkbox" checked={keeps} onChange={() => setKeeps(!keeps)} /> Keep its
          volumes
        </label>
      )}
    </Planned>
  );
}

export function Scale({ service }: { readonly service: Service }) {
  const { id, definition } = service;
  const [instances, setInstances] = useState(String(instancesOf(definition)));
  return (
    <Planned
      label={`Scale to ${instances}`}
      request={(options) =>
        send("POST /services/scale", { id, instances: asEntered(instances), ...options })
      }
      command={["service", "scale", id, instances]}
      note={applyNote(service, "instances")}
    >
      <Field
        label={
          definition.rimrock.everyAgent
            ? "Instances per machine (1 to run, 0 to stop)"
            : "Instances"
        }
        initial={instances}
        onText={(text) => setInstances(text.trim())}
      />
    </Planned>
  );
}

/** The first tab of a service's or a project's page shows the deployment. */
const showSummary = (): void => navigate(location.pathname);

/** `id` may be a group's. */
export function confirmRestart(id: string): void {
  openDialog(
    `Restart ${id}?`,
    <Planned
      label="Restart"
      request={(options) => send("POST /services/restart", { id, ...options })}
      command={["service", "restart", id]}
      onDone={showSummary}
    />,
  );
}

export function confirmRollBack(service: ListedService, version?: string): void {
  const { id } = service;
  openDialog(
    `Roll back ${id}?`,
    <Planned
      label="Roll back"
      request={(options) => send("POST /services/rollback", { id, version, ...options })}
      command={["service", "rollback", id, ...(version ? ["--to", version] : [])]}
      note={applyNote(service, "rollback")}
      onDone={showSummary}
    />,
  );
}

interface OfDeployment {
  readonly serviceId: string;
  readonly deployment: Deployment;
}

export function deploymentActions(of: OfDeployment): readonly PageAction[] {
  const promote = {
    label: "Promote…",
    title: "Promote the canaries",
    keys: ["P"],
    run: () => openDialog("Promote the canaries?", <Promote {...of} />),
  };
  const cancel = {
    label: "Cancel…",
    title: "Cancel the deployment",
    keys: ["C"],
    run: () => openDialog("Cancel the deployment?", <Cancel {...of} />),
  };
  return of.deployment.state === "paused" ? [promote, cancel] : [cancel];
}

function Promote({ serviceId, deployment: { id } }: OfDeployment) {
  const act = () =>
    send("POST /services/deployments/:deployment/promote", { deployment: id }).then(
      () => "Promoted the canaries",
    );
  return (
    <Confirm label="Promote" command={["service", "promote", serviceId]} act={act}>
      <p>The deployment continues: the remaining instances are updated to the new version.</p>
    </Confirm>
  );
}

function Cancel({ serviceId, deployment: { id, services } }: OfDeployment) {
  const { data } = useRead(() => get("GET /services/deployments/:deployment", { deployment: id }));
  const [keep, setKeep] = useState(false);
  const act = () =>
    send("POST /services/deployments/:deployment/cancel", { deployment: id, keep }).then(
      () => "Canceled the deployment",
    );
  const created = services.filter(({ action }) => action === "create").map((service) => service.id);
  return (
    <Confirm
      typed={keep ? "" : created[0]}
      label={keep ? "Cancel and keep changes" : "Cancel and roll back"}
      isDestructive
      command={["service", "cancel", serviceId, ...(keep ? ["--keep"] : [])]}
      act={act}
    >
      <p>
        {keep
          ? "The deployment stops, and the services keep their new definitions."
          : "Every service that this deployment changed is rolled back to its previous definition."}
      </p>
      <Warnings texts={keep ? [] : data?.cancel_warnings} />
      <div>
        {!keep && created.length > 0 && (
          <p class="warning">{`The services that this deployment created are deleted, but their volumes are kept: ${created.join(", ")}`}</p>
        )}
      </div>
      <label>
        <input type="checkbox" onChange={() => setKeep(!keep)} /> Keep the changes instead of
        rolling back
      </label>
    </Confirm>
  );
}
