import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { newFolder } from "../../e2e/harness.ts";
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
    await page.getByText(/The run would wait.*Insufficient CPU.*needs 9,999/).waitFor();
    await press("Run");
    await heading("greet");
    await badge("waiting");
    await page.getByText("1 among the runs of team *").waitFor();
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
    await page.getByLabel("Required machine attributes").fill("hostname=node-2");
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

  "an array shows its failures first, and a retry repeats only those": async ({
    scene,
    page,
    visit,
    inspect,
  }) => {
    const { badge, button, confirm, dialog, follow, heading } = handsOn(page);
    const repaired = join(newFolder(), "repaired");
    const listed = () => page.getByRole("link", { name: /^Instance \d/ }).allInnerTexts();
    const lists = (...numbers: number[]) =>
      expect.poll(listed, { timeout: 30_000 }).toEqual(numbers.map((it) => `Instance ${it}`));
    const fields = {
      Command: `n=$RIMROCK_RUN_INSTANCE; echo "input $n"; [ $((n % 5)) != 4 ] || [ -e "$FIX" ]`,
      Name: "sweep",
      "Environment variables": `FIX=${repaired}`,
      Instances: "10",
      "Max. parallel": "5",
      Priority: "2",
      "Time per attempt": "10m",
    };
    await visit("runs/new");
    for (const [label, text] of Object.entries(fields))
      await page.getByRole("textbox", { name: label, exact: true }).fill(text);
    await page.getByText(/^rimrock run .*--parallel=5/).waitFor();
    await inspect("new-array");
    await button("Run").click();
    await page.getByText("priority 2, at most 5 in parallel, 10 min per attempt").waitFor();
    await badge("failed");
    for (const text of ["2 failed", "8 finished", "10 of 10 done (100%)", "2 × exit 1"])
      await page.getByText(text, { exact: true }).waitFor();
    await lists(4, 9);
    await follow("Instance 9");
    await heading("Log of instance 9");
    await page.getByRole("log").getByText("input 9").waitFor();
    await inspect("array");

    await follow("All");
    await lists(1, 2, 3, 4, 5, 6, 7, 8);
    await button("Next page").click();
    await lists(9, 10);
    await button("Previous page").click();
    await lists(1, 2, 3, 4, 5, 6, 7, 8);

    writeFileSync(repaired, "");
    await button("Retry failures…").click();
    await dialog.getByText("Queues 2 instances again.").waitFor();
    await confirm("Retry");
    await badge("finished");
    await page.getByText("10 finished", { exact: true }).waitFor();
    await page.getByRole("row", { name: /finished.*Instance 4.*1 earlier task/ }).waitFor();
    const id = new URL(page.url()).pathname.split("/").at(-1) ?? "";
    const { instances } = await scene.operator.runs.instances(id);
    const repeated = instances.filter(({ earlierTasks }) => earlierTasks.length > 0);
    expect(repeated.map(({ number }) => number)).toEqual([4, 9]);
  },

  "a gang lists its members, and first the one that ended it": async ({ page, visit, inspect }) => {
    const { badge, button, follow, heading } = handsOn(page);
    const crash = join(newFolder(), "crash");
    const members = page.getByRole("table", { name: "Members" }).locator("tbody tr");
    await visit("runs/new");
    await page
      .getByLabel("Command", { exact: true })
      .fill(
        `n=$RIMROCK_MEMBER_INDEX; echo "rank $n"; until [ $n = 2 -a -e '${crash}' ]; do sleep 0.2; done; exit 3`,
      );
    await page.getByRole("textbox", { name: "Instances", exact: true }).fill("3");
    await page.getByLabel("Gang: start all instances together").check();
    await button("Run").click();
    await page.getByText("Gang of 3", { exact: true }).waitFor();
    await page.getByText(/^3 of 3 running on/).waitFor();
    await follow("Member 1");
    await page.getByRole("log").getByText("rank 1").waitFor();
    await page.goBack();

    writeFileSync(crash, "");
    await badge("failed");
    await expect
      .poll(() => members.allInnerTexts(), { timeout: 30_000 })
      .toEqual([
        expect.stringMatching(/^failed: exit 3\s+Member 2/),
        expect.stringMatching(/^stopped\s+Member 0/),
        expect.stringMatching(/^stopped\s+Member 1/),
      ]);
    await heading("Log of member 2");
    await page.getByRole("log").getByText("rank 2").waitFor();
    await inspect("gang");
  },
};
