/** What the pages say about the services of a project. */
import { expect, test } from "vitest";
import { IMAGE_LABEL } from "../../worker/protocol/services/volumes.ts";
import { lonePoints, resourceTitle } from "../../worker/ui/text/chart.ts";
import { addressAt, ipOf } from "../../worker/ui/text/endpoints.ts";
import { certificateText } from "../../worker/ui/text/project.ts";
import { serviceRow } from "../../worker/ui/text/services.ts";
import { claimTaskName, frameworkTitle } from "../../worker/ui/text/task-verdict.ts";
import { openShop, web } from "../frameworks/alerts/shop.ts";

test("a port that is only on the private network is shown at the container's address", async () => {
  const shop = await openShop([web({ instances: 1, ports: [{ port: 8000 }] })]);
  const shown = async () => {
    const [service, [{ instances }]] = [await shop.get("web"), await shop.services.endpoints({})];
    return [ipOf(service, instances[0]), addressAt(service, instances[0], 0)];
  };
  const network_infos = [{ ip_addresses: [{ ip_address: "10.238.1.7" }] }];
  shop.tasks("web")[0].report({ container_status: { network_infos } });
  await shop.cluster.advance(1_000);
  expect(await shown()).toEqual(["10.238.1.7", { ip: "10.238.1.7", port: 8000 }]);
});

test("service show omits the labels that apply sets for itself, as the page does", async () => {
  const shop = await openShop([web({ labels: { [IMAGE_LABEL]: "{}", team: "a" } })]);
  expect(await shop.rimrock("service show /shop/web")).toMatch(/labels +team=a\n/);
});

test("the overview marks a service whose requests fail, although its instances are ready", async () => {
  const shop = await openShop();
  await shop.reportRequests("REQUESTS_FAIL");
  const [concerns, db, app] = [await shop.status(), await shop.get("db"), await shop.get("web")];
  expect(serviceRow(app, concerns)).toEqual({ state: "failing", fact: "2 of 2 ready" });
  expect(serviceRow(db, concerns)).toEqual({ state: "running", fact: "1 of 1 ready" });
  expect(serviceRow({ ...db, state: "completed" }, concerns).fact).toBe("completed");
});

test("a URL's certificate is named after the ingress that serves it", () => {
  const of = (settings) => certificateText("https://shop.example.com", settings);
  const caddy = { agent: "*", email: "a@example.com" };
  expect(certificateText("http://shop.example.com", caddy)).toContain("No certificate");
  expect(of(undefined)).toContain("the proxy");
  expect(of({ tunnel: "t" })).toBe("From Cloudflare");
  expect(of(caddy)).toContain("Let's Encrypt");
  expect(of({ agent: "*", certificates: "a,b" })).toBe("Your own (a, b)");
  expect(of({ ...caddy, certificates: "a" })).toMatch(/Your own.*otherwise Caddy/);
});

test("internal names are replaced, but another Marathon keeps its own", () => {
  const framework = { id: "f", name: "marathon" };
  expect(frameworkTitle({ ...framework, principal: "rimrock:marathon" })).toBe("services");
  expect(frameworkTitle({ ...framework, principal: "ops" })).toBe("marathon");
  const id = `shop_web.instance-${"0".repeat(36)}._app.1`;
  expect(claimTaskName({ id, name: "web.shop" })).toBe("/shop/web");
  expect(resourceTitle("cpus_revocable")).toBe("Spare CPUs");
});

test("a minute with requests between two without is drawn as a point", () => {
  expect(lonePoints([3, null, 1, 2, null, 0, null])).toEqual([0, 5]);
});
