/** Every agent that matches, for views that compute over all of them. Ask for few fields. */

import type { SearchParameters } from "../../protocol/http/records.ts";
import type { ListedAgent, ListField } from "../../protocol/records/lists.ts";
import { search } from "./api.ts";

/** Leaves out gone agents unless `state` asks for them. */
export async function allAgents<F extends ListField<"agents">>(
  parameters: SearchParameters<"agents", F>,
): Promise<readonly Pick<ListedAgent, F>[]> {
  const state = parameters.state?.length ? parameters.state : ["live", "away"];
  const { agents, next } = await search("agents", { ...parameters, state, limit: 10_000 });
  return next === undefined
    ? agents
    : agents.concat(await allAgents({ ...parameters, cursor: next }));
}
