import { expect } from "vitest";
import type { Journeys } from "../journey.ts";

export const journeys: Journeys = {
  "a starving framework says why, and a previewed quota starts its task": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const limits = async () =>
      (await scene.operator.records.get("/roles")).roles.find(({ name }) => name === "research")
        .quota.limit;
    await visit("frameworks");
    await page.getByRole("link", { name: "training" }).waitFor();
    await inspect("frameworks");
    await page.getByRole("link", { name: "training" }).click();
    await page.getByText("Quota exceeded for the role 'research'").first().waitFor();
    await page.getByLabel("Task size").fill("cpus=1 mem=1GB");
    await page.getByText("0 of 1 task would start").waitFor();
    await inspect("framework");
    await page.getByRole("link", { name: "Edit the quota" }).first().click();
    const [limit, save] = [
      page.getByLabel("Limit", { exact: true }),
      page.getByRole("button", { name: "Save" }),
    ];
    await limit.fill("cpus=many");
    await page.getByText("is not a resource amount").waitFor();
    expect(await save.isDisabled()).toBe(true);
    await limit.fill("cpus=1, mem=1 GB");
    await page.getByText("training would be offered").waitFor();
    await inspect("roles");
    await save.click();
    await page.getByRole("row", { name: /research.*0.25 cpus/ }).waitFor();
    expect(await limits()).toEqual({ cpus: 1, mem: 1024 });
    await page.getByRole("button", { name: "Undo" }).click();
    await expect.poll(limits).toEqual({ cpus: 0, mem: 0 });
    const records = {
      Audit: "rimrock quota set research --limit cpus=1",
      Events: "quota.changed",
      Usage: "research",
    };
    for (const [name, text] of Object.entries(records)) {
      await page.getByRole("link", { name, exact: true }).click();
      await page.getByRole("table", { name }).getByText(text).first().waitFor();
      await inspect(name.toLowerCase());
    }
  },
};
