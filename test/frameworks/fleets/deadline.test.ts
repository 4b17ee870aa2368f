import { expect, test } from "vitest";
import { app } from "../api/shell.ts";
import { CLOUD, openFleets } from "./cluster.ts";

test("a fleet's boot extends the default deadline, also of the very first deployment", async () => {
  const { cluster, send, sync } = await openFleets([{ ...CLOUD, startSeconds: 1_200 }]);
  const reasonAfter = async (id: string, minutes: number) => {
    await cluster.advance(minutes * 60_000);
    const service = await send("GET", `/services/service?id=${id}`);
    return /healthy within (\d+ min)/.exec(JSON.stringify(service));
  };
  await send("POST", "/services", app("web"));
  expect(await reasonAfter("web", 1)).toBeNull();
  cluster.restartFramework("services");
  expect(await reasonAfter("web", 28)).toBeNull();
  expect(await reasonAfter("web", 2)).toContain("30 min");
  await sync([{ ...CLOUD, startSeconds: 120 }]);
  await send("POST", "/services", app("api"));
  expect(await reasonAfter("api", 13)).toContain("12 min");
});
