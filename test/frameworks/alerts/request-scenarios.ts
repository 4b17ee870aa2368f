/** The rows of `scenarios.ts` for services that run, but fail their clients. */

import { web } from "./shop.ts";

const warn = (warning) => (it) => it.tasks("web")[0].report({ rimrock: { warning } });
const requests = (fault, extent) => ({
  apps: [web()],
  inflict: (it) => it.reportRequests(fault, extent),
  repair: (it) => it.reportRequests(undefined),
});

export const REQUEST_SCENARIOS = {
  "service.requests_fail": requests("REQUESTS_FAIL"),
  "service.requests_hang": requests("REQUESTS_HANG"),
  "service.requests_partial": requests("REQUESTS_FAIL", { type: "PART" }),
  "service.url": requests("REQUESTS_FAIL", { type: "URL", path: "/old" }),
  "service.port": {
    apps: [
      web({
        instances: 1,
        ports: [{ port: 8000 }],
        rimrock: { publish: [{ port: 80, containerPort: 8000 }] },
      }),
    ],
    inflict: warn("Port 80/tcp is not open: another program uses it."),
    repair: warn(""),
  },
};
