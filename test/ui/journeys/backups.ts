import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { newFolder } from "../../e2e/harness.ts";
import { handsOn, type Journeys } from "../journey.ts";

export const journeys: Journeys = {
  "a service is backed up, restored past a collapsed backup, and moved": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { dialog, button, confirm, follow } = handsOn(page);
    const { services, secrets, volumes } = scene.operator;
    const folder = newFolder();
    const [source, found] = [join(folder, "source"), join(folder, "found")];
    const rows = "row\n".repeat(5_000);
    const deploy = async (rimrock = {}) => {
      await services.deploy({
        name: "ledger",
        command: `cat data/rows >${found}; exec sleep 86400`,
        volumes: [{ name: "data", size: 8 }],
        ...{ cpus: 0.01, mem: 32, constraints: [["hostname", "LIKE", "node-[12]"]] },
        rimrock: { proofSeconds: 0, drainSeconds: 0, ...rimrock },
      });
      await expect
        .poll(() => services.get("/ledger"), { timeout: 60_000 })
        .toMatchObject({ state: "running" });
    };
    await deploy();
    await visit("services/ledger");
    await page.getByText("No backup is configured").waitFor();
    await inspect("backups-missing");
    await secrets.set("ledger", { value: Buffer.from("password") });
    const settings = { schedule: "0 0 29 2 *", secrets: { RESTIC_PASSWORD: "ledger" } };
    await deploy({
      backup: {
        ...settings,
        repository: join(folder, "repository"),
        command: `cp ${source} data/rows`,
      },
    });
    await visit("secrets");
    await page
      .getByRole("row", { name: /^ledger / })
      .getByRole("button", { name: "Replace" })
      .click();
    await dialog.getByLabel("Value").fill("password");
    await dialog.getByLabel("to confirm").waitFor();
    expect(await dialog.getByRole("button", { name: "Replace" }).isDisabled()).toBe(true);
    await inspect("backups-password");
    await dialog.getByLabel("to confirm").fill("ledger");
    await confirm("Replace");
    await visit("services/ledger");
    await follow("Backups");
    await page.getByText(/no repository/).waitFor();
    await inspect("backups-none");
    writeFileSync(source, rows);
    await button("Back up now…").click();
    await confirm("Back up now");
    writeFileSync(source, "error");
    await button("Back up now…").click();
    await button("Back up now").click();
    await dialog.getByText("--accept-shrink").waitFor();
    await confirm("Cancel");
    await page.getByRole("row", { name: /suspect.*shrank/ }).waitFor();
    await inspect("backups");
    await page
      .getByRole("row", { name: /saved.*19.5 KB/ })
      .getByRole("button", { name: "Restore" })
      .click();
    await inspect("backups-restore");
    await confirm("Restore");
    await expect.poll(() => readFileSync(found, "utf8")).toBe(rows);
    await page.getByText("Last restore").waitFor();
    await page.getByText("Next backup").waitFor();
    await inspect("backups-restored");

    writeFileSync(found, "");
    const [{ hostname }] = (await volumes.list({ service: "/ledger" })).volumes;
    const label = hostname === "node-1" ? "node-2" : "node-1";
    await visit("volumes?text=ledger");
    await page.getByRole("button", { name: /^Move/ }).click();
    await dialog.getByLabel("Machine").selectOption({ label });
    await inspect("backups-move");
    await confirm("Move");
    await page.getByRole("row", { name: new RegExp(`in-use.*${label}`) }).waitFor();
    await expect.poll(() => readFileSync(found, "utf8")).toBe(rows);
    const old = await volumes.list({ service: "/ledger", state: ["detached"] });
    await volumes.delete(old.volumes.map(({ id }) => id));
    await services.delete("/ledger", { force: true });
  },
};
