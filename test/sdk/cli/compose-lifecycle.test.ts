/** What `restart`, `depends_on` and `healthcheck` become. */
import * as v from "valibot";
import { expect, test } from "vitest";
import { lifecycleOf } from "../../../agent/compose/lifecycle.ts";
import { projectSchema } from "../../../agent/compose/model.ts";

/** Converts the service `a`, on which `b` depends if there is a `condition`. */
function convert(a, { condition, image } = {}) {
  const b = { depends_on: condition ? { a: { condition } } : {} };
  const project = v.parse(projectSchema, { name: "shop", services: { a, b } });
  const reports = [];
  const report = (kind) => (key, message) => reports.push(`${kind} ${key}: ${message}`);
  const [warn, reject] = [report("warning"), report("error")];
  const images = new Map([["a", { builder: a.build && project.services.a }]]);
  const service = project.services.a;
  const conversion = { project, name: "a", service, image, images, warn, reject };
  return { ...lifecycleOf(conversion, undefined), reports: reports.join("\n") };
}

const COMPLETED = { condition: "service_completed_successfully" };
const HEALTHY = { condition: "service_healthy" };
const policy = (restart_policy) => ({ restart: "no", deploy: { restart_policy } });

test.each([
  [{}, { restart: "on-failure" }],
  [{ "x-rimrock": { pool: { max: 3 } } }, {}],
  [{ restart: "no" }, { restart: "no" }],
  [{ restart: "unless-stopped" }, { crashLimit: 0 }],
  [{ restart: "on-failure:2" }, { restart: "on-failure", maxRestarts: 2, crashLimit: 0 }],
  [policy({ condition: "any" }), { crashLimit: 0 }],
  [
    policy({ condition: "on-failure", max_attempts: 4 }),
    { restart: "on-failure", maxRestarts: 4, crashLimit: 0 },
  ],
])("%j becomes %j", (service, options) => {
  const { rimrock, reports } = convert(service);
  expect([rimrock, reports]).toEqual([options, ""]);
});

test("without restart, a service that others await to complete runs once", () => {
  expect(convert({}, COMPLETED).rimrock).toEqual({ restart: "no" });
});

test.each([
  [{ restart: "sometimes" }, {}, "error restart: must be"],
  [{ restart: "on-failure:x" }, {}, "error restart: must be"],
  [{ restart: "always:2" }, {}, "error restart: can limit"],
  [{ restart: "always" }, COMPLETED, "error restart: would never let it complete"],
  [{}, { ...HEALTHY, image: {} }, "error healthcheck: is needed"],
  [{ healthcheck: { disable: true } }, HEALTHY, "error healthcheck: is needed"],
  [{}, HEALTHY, "warning healthcheck: the image's HEALTHCHECK is unknown"],
  [{ build: {} }, HEALTHY, /^$/],
])("%j with %j reports %s", (service, options, report) => {
  expect(convert(service, options).reports).toMatch(report);
});

test("the file's health check is merged with the image's field by field", () => {
  const healthcheck = { test: ["CMD", "probe", "-q"], interval: "5s", retries: 9, timeout: "1s" };
  const image = { healthcheck };
  expect(convert({ healthcheck: { retries: 2, start_period: "1m" } }, { image })).toMatchObject({
    healthChecks: [
      { command: { value: "probe" }, args: ["-q"], timeoutSeconds: 1, gracePeriodSeconds: 70 },
    ],
    rimrock: { checkRules: { retries: 2, startIntervalSeconds: 5, quiet: true } },
  });
  for (const own of [{ disable: true }, { test: ["NONE"] }])
    expect(convert({ healthcheck: own }, { image }).healthChecks).toEqual([]);
});
