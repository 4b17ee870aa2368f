import { expect } from "vitest";
import { handsOn, type Journeys } from "../journey.ts";

export const journeys: Journeys = {
  "the editor reports a failed load, completes, marks errors in place and lets the focus go":
    async ({ page, visit, inspect }) => {
      const { dialog, button } = handsOn(page);
      const { keyboard } = page;
      const editor = page.getByRole("textbox", { name: /JSON/ });
      const lineAbove = (message: string) =>
        page
          .locator(".cm-problem", { hasText: message })
          .locator("xpath=preceding-sibling::*[1]")
          .innerText();
      await page.route("**/code-mirror-*.js", (route) => route.abort(), { times: 1 });
      await visit("services");
      await button("New service…").click();
      await dialog.getByText("The editor did not load").waitFor();
      await button("Reload the page").click();
      await dialog.waitFor({ state: "detached" });
      await button("New service…").click();

      await editor.fill("name: typed\ncommand: x\n");
      await keyboard.type("killSel");
      await page.locator(".cm-description").waitFor();
      await page.getByRole("option", { name: "killSelection" }).click();
      await page.getByRole("option", { name: "OLDEST_FIRST" }).click();
      await keyboard.type("\ncpus: many\n");
      expect(await lineAbove("must be a number")).toBe("cpus: many");
      await inspect("editor-error");
      await keyboard.type("name: again");
      expect(await lineAbove("unique")).toBe("name: again");
      await keyboard.press("Enter");
      await keyboard.press("Control+Space");
      await page.getByRole("listbox").waitFor();
      await keyboard.press("Escape");
      await page.getByRole("listbox").waitFor({ state: "detached" });
      expect(await editor.innerText()).toContain("killSelection: OLDEST_FIRST");
      await keyboard.press("Tab");
      await page.locator(".cm-content:focus").waitFor({ state: "detached" });
      await button("Discard the draft").click();
      await dialog.getByText("Create /hello").waitFor();

      // Outside a dialog, `g s` would open the services.
      await visit("runs/new");
      await editor.fill("");
      await keyboard.type('{"command": "g s u", "cpus": "many"}');
      expect(await lineAbove("cpus")).toContain('"g s u"');
      expect(page.url()).toMatch(/runs\/new$/);
    },
};
