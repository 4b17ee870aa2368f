/** The administrator's endpoints: clusters with their host names. */

import { randomHex } from "../../auth/keys.ts";
import { changeDirectory } from "../change-directory.ts";
import { type Handlers, reply, withBody } from "../handler.ts";
import { deleteCluster } from "./delete-cluster.ts";

export const directoryRoutes = {
  "GET /clusters": async (context) => {
    const listing = await context.var.directory.fresh();
    const clusters = listing.clusters.map(({ name, hosts, createdMs }) => ({
      name,
      hosts,
      created: createdMs && createdMs / 1_000,
    }));
    return reply(context, { clusters, deleting: listing.deleting?.map(({ name }) => name) });
  },
  "POST /clusters": withBody((context, { name, hosts = [] }) => {
    const cluster = { name, id: `${name}~${randomHex(8)}`, hosts, createdMs: Date.now() };
    return changeDirectory(context, { type: "CREATE_CLUSTER", cluster });
  }),
  "PUT /clusters": withBody((context, { name, hosts = [] }) =>
    changeDirectory(context, { type: "SET_HOSTS", name, hosts }),
  ),
  "DELETE /clusters/:name": deleteCluster,
} satisfies Partial<Handlers>;
