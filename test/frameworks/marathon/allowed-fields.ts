/** The fields that strict clients of Marathon accept. They fail on any other. */

/** `field:kind` names the kind of a field's object, or of its list's items. */
const KINDS: Readonly<Record<string, string>> = {
  app: `acceptedResourceRoles args backoffFactor backoffSeconds cmd constraints container:container
    cpus dependencies deployments:deployment disk env executor fetch gpus healthChecks id instances
    ipAddress killSelection labels lastTaskFailure:failure maxLaunchDelaySeconds mem networks
    portDefinitions:portDefinition ports readinessCheckResults readinessChecks requirePorts
    residency role secrets taskKillGracePeriodSeconds taskStats tasks:task tasksHealthy tasksRunning
    tasksStaged tasksUnhealthy unreachableStrategy upgradeStrategy uris user version versionInfo`,
  task: `appId healthCheckResults:health host id ipAddresses localVolumes ports region role
    servicePorts slaveId stagedAt startedAt state version zone`,
  health: `alive consecutiveFailures firstSuccess instanceId lastFailure lastFailureCause
    lastSuccess taskId`,
  failure: "appId host instanceId message slaveId state taskId timestamp version",
  container: "docker portMappings:portMapping type volumes",
  portMapping: "containerPort hostPort labels name protocol servicePort",
  portDefinition: "labels name port protocol",
  group: "apps:app dependencies enforceRole groups:group id pods version",
  deployment: `affectedApps affectedPods currentActions:action currentStep id steps:step totalSteps
    version`,
  step: "actions:action",
  action: "action app pod readinessCheckResults",
  queueItem: "app:app pod count delay lastUnusedOffers processedOffersSummary since",
  plan: "id original:group steps:step target:group version",
  info: `buildref elected event_subscriber frameworkId http_config leader marathon_config name
    version zookeeper_config`,
};

/** A field by which an object of each kind is recognized, wherever it stands. */
const MARKS = {
  backoffSeconds: "app",
  localVolumes: "task",
  groups: "group",
  totalSteps: "deployment",
  actions: "step",
  delay: "queueItem",
  original: "plan",
  elected: "info",
};

/** The fields of an answer or an event that a strict client would refuse. */
export function refusedFields(value: unknown, givenKind?: string): string[] {
  if (typeof value !== "object" || value === null) return [];
  if (Array.isArray(value)) return value.flatMap((item) => refusedFields(item, givenKind));
  const isPodInstance = "specReference" in value;
  const marked = Object.entries(MARKS).find(([field]) => field in value && !isPodInstance);
  const kind = givenKind ?? marked?.[1];
  const allowed = KINDS[kind ?? ""]?.split(/\s+/).map((entry) => entry.split(":"));
  return Object.entries(value).flatMap(([field, inner]) => {
    const entry = allowed?.find(([name]) => name === field);
    const isRefused = field === "rimrock" || (allowed && (!entry || inner === null));
    return isRefused ? [`${kind}.${field}`] : refusedFields(inner, entry?.[1]);
  });
}
