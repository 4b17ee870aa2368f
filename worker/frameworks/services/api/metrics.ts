/** The services' part of a Prometheus scrape. */

import {
  counter,
  EXPOSITION_TYPE,
  Exposition,
  gauge,
  histogram,
  type Labels,
} from "../../../api/metrics/exposition.ts";
import { BUCKETS_MS, requestsIn, TALLY, type Tally } from "../../../protocol/link/traffic.ts";
import { serviceStates } from "../../../protocol/services/answers.ts";
import { parametersOf } from "../../route.ts";
import { loansOf } from "../core/instances/loans.ts";
import { instancesOfService, listServices } from "../core/selectors.ts";
import { TOTAL_KEY } from "../core/traffic.ts";
import type { Asking } from "./asking.ts";
import { listedService } from "./shapes.ts";

const SERVICES_MAX = 1_000;

const byState = gauge("services", "Services by state.");
const omitted = gauge(
  "services_omitted",
  "Services omitted from this scrape because of the series limit.",
);
const wanted = gauge("service_instances_wanted", "Desired instances of the service.");
const ready = gauge(
  "service_instances_ready",
  "Instances that are running and pass all their checks.",
);
const borrowing = gauge(
  "service_instances_borrowing",
  "Instances that run on another instance's CPUs; absent outside a deployment.",
);

const requests = counter(
  "service_requests_total",
  "HTTP requests that routers got for the service.",
);
const failures = counter(
  "service_request_failures_total",
  "Requests with a status from 500 (error), or whose client left without a response (abandoned).",
);
const durations = histogram(
  "service_request_duration_seconds",
  "Time until the response began, or the client left.",
);

const POOL_GAUGES = [
  ["min", gauge("service_pool_min", "Minimum instances of an autoscaled service.")],
  ["max", gauge("service_pool_max", "Maximum instances of an autoscaled service.")],
  ["demand", gauge("service_pool_demand", "Measured or pushed demand; absent while unknown.")],
  ["busy", gauge("service_pool_busy", "Instances that are not known to be idle.")],
  ["cpu_percent", gauge("service_pool_cpu_percent", "Average CPU use, in percent of 'cpus'.")],
] as const;

export function metrics(asking: Asking<"GET /services/metrics">): Response {
  parametersOf(asking, {});
  const { env: visit } = asking;
  const state = visit.state();
  const services = listServices(state, visit.caller).map((service) =>
    listedService(state, service, visit.nowMs()),
  );
  const into = new Exposition();
  for (const name of serviceStates) into.add(byState, 0, { state: name });
  for (const service of services) into.add(byState, 1, { state: service.state });
  // Alerts depend on the services that lack instances, so those are never the ones left out.
  const shown = [
    ...services.filter(({ counts }) => counts.ready < counts.wanted),
    ...services.filter(({ counts }) => counts.ready >= counts.wanted),
  ].slice(0, SERVICES_MAX);
  const { tallies = {} } = state.cold.traffic.get(TOTAL_KEY) ?? {};
  for (const { id: service, role, counts, pool, deployment } of shown) {
    if (tallies[service]) addTraffic(into, tallies[service], { service, role });
    into.add(wanted, counts.wanted, { service, role });
    into.add(ready, counts.ready, { service, role });
    if (deployment)
      into.add(borrowing, loansOf(state, instancesOfService(state, service)).length, {
        service,
        role,
      });
    for (const [field, metric] of POOL_GAUGES) {
      const value = pool?.[field];
      if (value !== undefined) into.add(metric, value, { service, role });
    }
  }
  into.add(omitted, services.length - shown.length);
  return new Response(into.text(), { headers: { "Content-Type": EXPOSITION_TYPE } });
}

function addTraffic(into: Exposition, tally: Tally, labels: Labels): void {
  into.add(requests, requestsIn(tally), labels);
  into.add(failures, tally[TALLY.errors] ?? 0, { ...labels, reason: "error" });
  into.add(failures, tally[TALLY.abandoned] ?? 0, { ...labels, reason: "abandoned" });
  for (const [at, ms] of [...BUCKETS_MS, undefined].entries()) {
    const le = ms === undefined ? "+Inf" : String(ms / 1_000);
    const upTo = requestsIn(tally.slice(0, TALLY.buckets + at + 1));
    into.add(durations, upTo, { ...labels, le }, "_bucket");
  }
  into.add(durations, (tally[TALLY.sumMs] ?? 0) / 1_000, labels, "_sum");
  into.add(durations, requestsIn(tally), labels, "_count");
}
