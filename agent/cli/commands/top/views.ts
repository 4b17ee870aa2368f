/** The tables of `rimrock top`. */
import { agents, frameworks, tasks } from "./searched-views.ts";
import type { Kind, View } from "./view.ts";
import { jobs, runs, services } from "./workload-views.ts";

export const views: { readonly [K in Kind]: View } = {
  tasks,
  services,
  jobs,
  runs,
  agents,
  frameworks,
};
