/** The services framework: one core, behind Rimrock's API and Marathon's. */

import type { BuiltIn } from "../built-in.ts";
import { serveServices } from "./api/serve.ts";
import { servicesCore } from "./core/core.ts";
import type { ServicesKinds } from "./core/state.ts";

export const services: BuiltIn<ServicesKinds> = {
  frameworkName: "marathon",
  core: servicesCore,
  serve(request, visit) {
    return serveServices(request, visit);
  },
};
