/** What the pages say about the services of a project. */
import { expect, test } from "vitest";
import { IMAGE_LABEL } from "../../worker/protocol/services/volumes.ts";
import { addressAt, ipOf } from "../../worker/ui/text/endpoints.ts";
import { serviceRow } from "../../worker/ui/text/services.ts";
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
