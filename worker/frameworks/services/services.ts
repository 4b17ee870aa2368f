/** The services framework: one core, behind Rimrock's API and Marathon's. */

import type { BuiltIn } from "../built-in.ts";
import { endpointSource } from "./api/endpoint-source.ts";
import { serveServices } from "./api/serve.ts";
import { servicesCore } from "./core/core.ts";
import { FRAMEWORK_NAME, type ServicesKinds } from "./core/state.ts";
import { serveMarathon } from "./marathon/serve.ts";

export const services: BuiltIn<ServicesKinds> = {
  frameworkName: FRAMEWORK_NAME,
  core: servicesCore,
  endpoints: endpointSource,
  serve(request, visit) {
    if (new URL(request.url).pathname.startsWith("/marathon")) return serveMarathon(request, visit);
    return serveServices(request, visit);
  },
};
