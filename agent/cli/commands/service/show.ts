import type {
  Deployment,
  Obstacle,
  Service,
  ServiceVersion,
} from "../../../../worker/protocol/services/answers.ts";
import { publishedText } from "../../../../worker/protocol/services/endpoints.ts";
import { isPod, type RunSpec } from "../../../../worker/protocol/services/run-spec.ts";
import type { ServiceTraffic } from "../../../../worker/protocol/services/traffic.ts";
import { isComposeLabel } from "../../../../worker/protocol/services/volumes.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { hostLabels } from "../../../../worker/sdk/placement/failure-text.ts";
import { currentFailure, lastOutput } from "../../../../worker/sdk/service-failure.ts";
import { adviseService, type SizeAdvice, sizeFacts } from "../../../../worker/sdk/size-advice.ts";
import { missingBackupText } from "../../../../worker/sdk/views/backup.ts";
import { requestText } from "../../../../worker/sdk/views/resources.ts";
import {
  failureLine,
  serviceSteps,
  surplusText,
  warningsBeside,
} from "../../../../worker/sdk/views/service.ts";
import { stateWord } from "../../../../worker/sdk/views/states.ts";
import { trafficText } from "../../../../worker/sdk/views/traffic.ts";
import type { Columns } from "../../../../worker/sdk/views/view.ts";
import { RESERVING_ROLE } from "../../../../worker/std/first-line.ts";
import { defineCommand } from "../../toolkit/command.ts";
import { fileNames } from "../../toolkit/definitions/change-text.ts";
import { printFile, yamlFlag } from "../../toolkit/definitions/print-file.ts";
import {
  firstRows,
  type Page,
  printJson,
  printPage,
  scriptLines,
  tableOf,
} from "../../toolkit/terminal/print.ts";
import { volumeColumns } from "../volume.ts";
import { quotedLine } from "./failure.ts";
import { instanceColumns } from "./list.ts";
import { serviceIn, serviceOperand } from "./operands.ts";
import { poolFacts } from "./pool.ts";
import { versionColumns } from "./versions.ts";

export const show = defineCommand({
  name: "service show",
  summary: "Show a service's status, instances and deployment history",
  flags: {
    ...yamlFlag,
    definition: { kind: "switch", help: "print only the definition, in Marathon's JSON form" },
    at: {
      kind: "text",
      placeholder: "VERSION",
      help: "print the definition of the version with this number or timestamp",
    },
    history: {
      kind: "integer",
      placeholder: "N",
      help: "how many versions and deployments to list",
      minimum: 1,
      maximum: 1_000,
      fallback: 5,
    },
  },
  operands: serviceOperand,
  examples: ["rimrock service show web", "rimrock service show web --yaml > web.yaml"],
  run: async ({ yaml, definition, at, history: limit }, context) => {
    const { services, records } = context.operator;
    const id = await serviceIn(context);
    if (yaml) return printFile(context, { definition }, () => services.file(id, { version: at }));
    if (definition || at !== undefined)
      return printJson(context, await services.definition(id, { version: at }));
    const [service, { versions }, { deployments }, size] = await Promise.all([
      services.get(id),
      services.versions(id, { limit }),
      services.history(id, { limit }),
      adviseService((route, query) => records.read(route, query), id),
    ]);
    const traffic = service.urls?.length ? await services.traffic(id).catch(ifTooOld) : undefined;
    const instances = service.instances.map((it) =>
      it.why === service.why ? { ...it, why: undefined } : it,
    );
    const tables = Object.entries({
      instances: tableOf(instanceColumns(instances), instances, firstRows),
      volumes: tableOf(volumeColumns, service.volumes ?? [], firstRows),
      "placement failures": tableOf(obstacleColumns, service.obstacles),
      deployments: tableOf(deploymentColumns(service.id, versions), deployments),
      versions: tableOf(versionColumns, versions),
    }).map(([title, rows]) => ({ title, rows }));
    const title = `${service.kind === "pod" ? "pod" : "service"} ${service.id} is ${stateWord(service.state)}`;
    const json = { ...service, versions, deployments, size, traffic };
    const failing = context.json ? {} : await failureFacts(context.operator, service);
    // The keys of the first object decide the order.
    const facts = { reason: "", ...failing, ...factsOf(service, size, traffic) };
    return printPage({ title, facts, tables, next: serviceSteps(service), json }, context);
  },
});

/** A control plane of an earlier release counts no requests. */
function ifTooOld(cause: unknown): undefined {
  if (!(cause instanceof SchedulerError && cause.status === 404)) throw cause;
  return undefined;
}

async function failureFacts(operator: Operator, service: Service): Promise<Page["facts"]> {
  const restarts = service.restarts?.toString();
  const failure = currentFailure(service, operator.clock.now());
  if (failure === undefined) return { restarts };
  const output = await lastOutput(operator, failure.task_id, { framework: service.framework_id });
  const lines =
    output.state === "READ" ? output.lines.map(quotedLine) : [`Unavailable. ${output.why}`];
  return {
    restarts,
    "last failure": failureLine(failure),
    "last output": lines.length > 0 ? lines : "none",
  };
}

function factsOf(
  service: Service,
  size: readonly SizeAdvice[],
  traffic?: ServiceTraffic,
): Page["facts"] {
  const { why, counts, resources, role, labels, last_failure: failure } = service;
  return {
    reason: [why, surplusText(counts)].filter(Boolean).join(" "),
    warning: warningsBeside(why, service.warnings).join(" "),
    version: service.version_number
      ?.toString()
      .concat(service.author ? `, saved by ${service.author}` : ""),
    ready: `${counts.ready} of ${counts.wanted}`,
    URL: service.urls?.join(" "),
    "last hour": traffic && trafficText(traffic.total),
    published: publishedText(service.definition.rimrock.publish),
    ...poolFacts(service.pool),
    command: scriptLines(programOf(service.definition)),
    files: isPod(service.definition)
      ? service.definition.containers.map(({ artifacts }) => fileNames(artifacts)).filter(Boolean)
      : fileNames(service.definition.fetch),
    "per instance": requestText({ ...service.definition, ...resources }),
    ...sizeFacts(size),
    backup: missingBackupText(service),
    offline: service.offline?.summary,
    team: role === RESERVING_ROLE ? undefined : role,
    labels: Object.entries(labels)
      .flatMap((pair) => (isComposeLabel(pair[0]) ? [] : pair.join("=")))
      .join(" "),
    "last failure": failure && failureLine(failure),
  };
}

export function programOf(spec: RunSpec): string {
  if (isPod(spec)) return spec.containers.map(({ name }) => name).join(", ");
  return [spec.container?.docker?.image, spec.cmd, ...spec.args].filter(Boolean).join(" ");
}

const obstacleColumns: Columns<Obstacle> = {
  AGENTS: ({ agents }) => String(agents),
  REASON: ({ reason }) => reason,
  HOSTS: (it) => hostLabels(it).join(", "),
};

function deploymentColumns(
  serviceId: string,
  versions: readonly ServiceVersion[],
): Columns<Deployment> {
  return {
    STARTED: ({ started }) => started,
    ACTION: ({ services, rolls_back, version }) => {
      if (rolls_back) return "rollback";
      const action = services.find(({ id }) => id === serviceId)?.action ?? "";
      // The API says "restart" whenever instances are replaced, also for a new definition.
      const isUnchanged = versions.find((it) => it.version === version)?.changed.length === 0;
      return action === "restart" && !isUnchanged ? "update" : action;
    },
    STATE: ({ state }) => stateWord(state),
    REASON: ({ state, why = "" }) => (state === "running" ? "" : why),
  };
}
