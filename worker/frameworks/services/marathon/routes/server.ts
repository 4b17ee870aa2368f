/** What a Marathon server says about itself, and the parts of its API that do not exist here. */

import { ANY_ROLE } from "../../../../resources/roles.ts";
import { leaderOf } from "../../../foreign-server.ts";
import { VERSIONS_KEPT } from "../../core/deploying/versions.ts";
import { FIRST_SERVICE_PORT, LAST_SERVICE_PORT } from "../../model/service-ports.ts";
import { empty, failure, json } from "../answers.ts";
import type { Exchange, Routes } from "../exchange.ts";

/** Clients decide by this number what they may send. */
const VERSION = "1.11.0";
const FEATURES = ["secrets", "gpu_resources", "external_volumes", "task_killing"];

const NO_ARTIFACTS =
  "The artifact store (/v2/artifacts) is not supported. Put the file on a web server, and name " +
  "its URL in the app's 'fetch'.";
const NO_CALLBACKS = "Event callbacks (/v2/eventSubscriptions) are not supported. Read /v2/events.";

export const serverRoutes: Routes = {
  "/": { GET: ({ visit }) => empty(302, { Location: `${visit.clusterUrl}/ui/services` }) },
  "/v2/info": { GET: info },
  "/v2/leader": { GET: ({ visit }) => json({ leader: leaderOf(visit).address }), DELETE: abdicate },
  "/v2/plugins": { GET: () => json({ plugins: [] }) },
  "/v2/plugins/{part}/{group}": {
    ANY: ({ part }) => failure(404, `No plugin with this pluginId: ${part}`),
  },
  "/v2/artifacts/{group}": { ANY: () => failure(404, NO_ARTIFACTS) },
  "/v2/eventSubscriptions": { ANY: () => failure(404, NO_CALLBACKS) },
};

function info({ visit }: Exchange): Response {
  const { protocol, hostname, port, address } = leaderOf(visit);
  return json({
    name: "marathon",
    version: VERSION,
    buildref: "rimrock",
    elected: true,
    leader: address,
    frameworkId: visit.frameworkId(),
    marathon_config: {
      checkpoint: true,
      executor: "//cmd",
      features: FEATURES,
      framework_name: "marathon",
      ha: true,
      hostname,
      local_port_min: FIRST_SERVICE_PORT,
      local_port_max: LAST_SERVICE_PORT + 1,
      master: address,
      mesos_leader_ui_url: `${visit.clusterUrl}/`,
      mesos_role: ANY_ROLE,
      new_group_enforce_role: "Off",
    },
    zookeeper_config: { zk_max_versions: VERSIONS_KEPT },
    http_config: protocol === "https:" ? { https_port: port } : { http_port: port },
  });
}

function abdicate({ query }: Exchange): Response {
  if (query.has("backup") || query.has("restore"))
    return failure(
      422,
      "The parameters 'backup' and 'restore' are not supported. Use `rimrock cluster export`.",
    );
  return json({ message: "Leadership abdicated" });
}
