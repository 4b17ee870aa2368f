import type { Locator, Page } from "playwright-core";
import type { Scene } from "./scene.ts";

export interface Traveller {
  /** All journeys share it, so one that changes something brings its own agent, role or task. */
  readonly scene: Scene;
  /** A tab in a fresh profile. */
  readonly page: Page;
  /** Opens a path below `/ui/`. */
  visit(path: string): Promise<void>;
  /** Fails if the view has flaws (see `flawsOf`), or prints a command that does not parse. */
  inspect(name: string): Promise<void>;
}

/** By the rule that each shows. */
export type Journeys = Readonly<Record<string, (traveller: Traveller) => Promise<void>>>;

export function handsOn(page: Page) {
  const dialog = page.getByRole("dialog");
  const button = (name: string) => page.getByRole("button", { name, exact: true }).first();
  return {
    dialog,
    button,
    heading: (name: string) => page.getByRole("heading", { name }).waitFor(),
    badge: (text: string) => page.locator(".badge").getByText(text).waitFor(),
    follow: (name: string) => page.getByRole("link", { name, exact: true }).first().click(),
    /** `fill` selects the page's text, and the editor drops that selection when it redraws. */
    write: async (editor: Locator, text: string) => {
      await editor.press("ControlOrMeta+a");
      await page.keyboard.insertText(text);
    },
    confirm: async (name: string) => {
      await button(name).click();
      await dialog.waitFor({ state: "detached" });
    },
  };
}
