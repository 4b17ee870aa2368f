import { execFileSync } from "node:child_process";
import { expect } from "vitest";
import { handsOn, type Journeys } from "../journey.ts";

const VALUE = "first line\nsécond line";

export const journeys: Journeys = {
  "a secret reaches a volume, which is copied to another agent and deleted": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { dialog, button, confirm } = handsOn(page);
    const { services, volumes } = scene.operator;
    const row = (name: RegExp) => page.getByRole("row", { name });
    const press = (name: RegExp, verb: string) =>
      row(name).getByRole("button", { name: verb }).click();
    const download = async (name: RegExp, label: string) => {
      await press(name, "Download");
      const [saved] = await Promise.all([page.waitForEvent("download"), confirm(label)]);
      const file = await saved.path();
      expect(execFileSync("tar", ["-xzOf", file], { encoding: "utf8" })).toBe(VALUE);
      return file;
    };
    await visit("secrets");
    await button("New secret…").click();
    await dialog.getByLabel("Name").fill("vault/key");
    await dialog.getByLabel("Value").fill("old");
    await dialog.getByLabel("Teams").fill("web");
    await inspect("secret-new");
    await confirm("Create");
    await button("New secret…").click();
    await dialog.getByLabel("Name").fill("vault/key");
    await dialog.getByLabel("Value").fill("other");
    await button("Create").click();
    await dialog.getByText("already exists").waitFor();
    await confirm("Cancel");
    await press(/vault\/key/, "Replace");
    await dialog.getByLabel("Value").fill(VALUE);
    await confirm("Replace");
    await press(/vault\/key 2 .*team web/, "Access");
    await dialog.getByLabel("Teams").fill("batch");
    await confirm("Save");
    await services.deploy({
      name: "vault",
      command: 'printf %s "$KEY" >data/key; exec sleep 86400',
      env: { KEY: { secret: "vault/key" } },
      volumes: [{ name: "data", size: 8 }],
      ...{ cpus: 0.01, mem: 32, constraints: [["hostname", "LIKE", "node-[12]"]] },
    });
    await row(/vault\/key 2 \/vault operators ?team batch/).waitFor();
    await inspect("secrets");
    const kept = await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]));
    expect(kept + page.url() + (await page.content())).not.toContain("first line");

    await expect
      .poll(() => services.get("/vault"), { timeout: 60_000 })
      .toMatchObject({ state: "running" });
    await visit("volumes?text=vault");
    const archive = await download(/in-use/, "Download while in use");
    const { hostname, name } = await volumes.get("/vault");
    await button("New volume…").click();
    await dialog.getByLabel("Service").fill("/vault");
    await dialog.getByLabel("Machine").fill(hostname === "node-1" ? "node-2" : "node-1");
    await confirm("Create");
    await press(/detached/, "Restore");
    await dialog.getByLabel("Archive").setInputFiles(archive);
    await dialog.getByLabel("to confirm").fill(await dialog.locator("label code").innerText());
    await confirm("Replace all files");
    await download(/detached/, "Download");
    await inspect("volumes");
    await press(/detached/, "Attach");
    await button("Attach").click();
    await dialog.getByText("Stop the service first").waitFor();
    await services.stop("/vault");
    await row(/idle/).waitFor();
    await confirm("Attach");
    await press(new RegExp(`detached ${name}`), "Delete");
    await dialog.getByRole("listitem").waitFor();
    expect(await button("Delete 1 volume").isDisabled()).toBe(true);
    await dialog.getByLabel("to confirm").fill(name);
    await inspect("volume-delete");
    await confirm("Delete 1 volume");
    await row(/detached/).waitFor({ state: "detached" });

    await visit("secrets?text=vault");
    await press(/vault\/key/, "Delete");
    await dialog.getByRole("link", { name: "/vault" }).waitFor();
    await dialog.getByLabel("to confirm").fill("vault/key");
    await confirm("Delete");
    await page.getByText("No secret matches").waitFor();
    await services.delete("/vault", { force: true });
  },
};
