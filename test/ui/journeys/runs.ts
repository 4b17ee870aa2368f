import { expect } from "vitest";
import { handsOn, type Journeys } from "../journey.ts";
import { MARKUP } from "../scene.ts";

export const journeys: Journeys = {
  "a run waits with its reason, is cancelled, and runs again as a group": async ({
    page,
    visit,
    inspect,
  }) => {
    const press = (name: string) => page.getByRole("button", { name, exact: true }).click();
    const { heading, badge } = handsOn(page);
    const json = page.getByLabel("Definition as JSON");
    const command = page.getByLabel("Command", { exact: true });
    await visit("runs");
    await press("New run…");
    await json.fill("{");
    await page.getByText("The definition is not valid JSON").waitFor();
    await json.fill('{"name": "greet", "cpus": 9999}');
    await expect.poll(() => page.getByLabel("CPUs").inputValue()).toBe("9999");
    await command.fill(`echo '${MARKUP}'`);
    await page.reload();
    await page.getByText(/The run would be pending.*Insufficient CPU.*needs 9,999/).waitFor();
    await press("Run");
    await heading("greet");
    await badge("pending");
    await page.getByText("1 in role *").waitFor();
    await page.getByText(/Insufficient CPU.*needs 9,999/).waitFor();
    await visit("runs?state=waiting");
    const link = page.getByRole("link", { name: /^greet-/ });
    await link.waitFor();
    await inspect("runs");
    await link.click();
    await press("Kill…");
    await press("Kill the run");
    await badge("killed");

    await press("Run again…");
    await page.getByLabel("CPUs").fill("0.01");
    await page.getByLabel("Required agent attributes").fill("hostname=node-2");
    await press("Add a task");
    await command.nth(1).fill("true");
    await page.getByText("Can start now").waitFor();
    await inspect("run-something");
    await press("Run");
    await page.getByRole("log").getByText(MARKUP).waitFor();
    await heading("group");
    await badge("finished");
    await inspect("run");
  },
};
