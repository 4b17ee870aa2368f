import { join } from "node:path";
import { expect } from "vitest";
import { pages } from "../../../worker/ui/shell/pages.ts";
import { rimrock, startCluster, succeed } from "../../e2e/harness.ts";
import { handsOn, type Journeys } from "../journey.ts";

export const journeys: Journeys = {
  "every page opens by its shortcut, has its name as title, and logs no error": async ({
    page,
    visit,
  }) => {
    const errors = [];
    page.on(
      "console",
      (message) =>
        message.type() === "error" && errors.push([message.text(), message.location().url]),
    );
    const sidebar = page.getByRole("navigation", { name: "Pages", exact: true });
    const related = page.getByRole("navigation", { name: "Related pages" });
    expect(new Set(pages.map(({ key }) => key)).size).toBe(pages.length);
    await visit("tasks");
    await page.locator("h1").waitFor();
    for (const { key, title, parent } of pages) {
      await page.keyboard.type(`g${key}`);
      await page.getByRole("heading", { level: 1, name: title, exact: true }).waitFor();
      await page.locator(".loading").first().waitFor({ state: "detached" });
      const subject = pages.find(({ path }) => path === parent);
      expect(await sidebar.locator('[aria-current="page"]').innerText()).toBe(
        subject?.title ?? title,
      );
      if (subject) await related.getByRole("link", { name: subject.title }).click();
      if (subject) await related.getByRole("link", { name: title }).waitFor();
    }
    expect(await sidebar.getByRole("link").count()).toBeLessThanOrEqual(12);
    expect(errors).toEqual([]);
  },

  "breadcrumbs name an object and lead back, and the palette says when nothing matches": async ({
    page,
    visit,
    inspect,
  }) => {
    const { dialog, heading } = handsOn(page);
    const crumbs = page.getByRole("navigation", { name: "Breadcrumbs" });
    await visit("agents");
    await page.getByRole("button", { name: "Find" }).click();
    await page.keyboard.type("no such thing");
    await dialog.getByText('No page, action or name matches "no such thing".').waitFor();
    await inspect("palette-empty");
    await page.keyboard.press("Enter");
    await dialog.getByRole("combobox").fill("node-1");
    await dialog.getByRole("option", { name: "Machine node-1" }).click();
    await crumbs.getByText("node-1").waitFor();
    expect(await crumbs.textContent()).toBe("ClusterMachinesnode-1");
    await crumbs.getByRole("link", { name: "Machines" }).click();
    await heading("Machines");
  },

  "the cluster switcher opens the same page in another cluster": async ({ page, inspect }) => {
    const { url, dataDir } = await startCluster({ agents: 0 });
    const admin = (...words) =>
      succeed(rimrock([...words, "--master", url, "--token-file", join(dataDir, "admin-token")]));
    const menu = page.getByRole("navigation", { name: "Clusters" });
    const switcher = page.getByTitle("Switch cluster");
    await admin("cluster", "create", "staging");

    await page.goto(`${url}/ui/audit`);
    await switcher.click();
    await menu.getByRole("link", { name: "default" }).waitFor();
    await inspect("cluster-switcher");
    await menu.getByRole("link", { name: "staging" }).click();
    await page.waitForURL(`${url}/c/staging/ui/audit`);
    await switcher.getByText("staging").waitFor();
  },
};
