/** The administrator's endpoints: clusters with their host names, and issuers. */

import { type Answer, messageAnswer } from "../../api/answer.ts";
import { randomHex } from "../../auth/keys.ts";
import type { ListingChange } from "../../ports/ports.ts";
import type { MessageName, Messages } from "../../protocol/descriptors.ts";
import { changeDirectory } from "../change-directory.ts";
import { byMethod, type EdgeContext, pathArgument, type Route, readJson } from "../context.ts";
import { deleteCluster } from "./delete-cluster.ts";

export const directoryRoutes = {
  "/clusters/*": byMethod({
    GET: listClusters,
    DELETE: deleteCluster,
    POST: changing("rimrock.operator.Cluster", ({ name, hosts = [] }) => ({
      type: "CREATE_CLUSTER",
      cluster: { name, id: `${name}~${randomHex(8)}`, hosts, createdMs: Date.now() },
    })),
    PUT: changing("rimrock.operator.Cluster", ({ name, hosts = [] }) => ({
      type: "SET_HOSTS",
      name,
      hosts,
    })),
  }),
  "/issuers/*": byMethod({
    GET: async (context) => {
      const { issuers } = await context.get("directory").fresh();
      return messageAnswer("rimrock.operator.Issuers", { issuers });
    },
    PUT: changing("rimrock.operator.Issuer", (issuer) => ({ type: "SET_ISSUER", issuer })),
    DELETE: (context) =>
      changeDirectory(context, { type: "REMOVE_ISSUER", name: pathArgument(context) }),
  }),
};

async function listClusters(context: EdgeContext): Promise<Answer> {
  const listing = await context.get("directory").fresh();
  const clusters = listing.clusters.map(({ name, hosts, createdMs }) => ({
    name,
    hosts,
    created: createdMs && createdMs / 1_000,
  }));
  const deleting = listing.deleting?.map(({ name }) => name);
  return messageAnswer("rimrock.operator.Clusters", { clusters, deleting });
}

function changing<N extends MessageName>(
  name: N,
  changeOf: (message: Messages[N]) => ListingChange,
): Route {
  return async (context) => {
    const asked = await readJson(context, name);
    return asked.ok ? changeDirectory(context, changeOf(asked.value)) : asked.error;
  };
}
