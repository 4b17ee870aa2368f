/** Debian's Chromium, without a window. */
import { join } from "node:path";
import axe from "axe-core";
import { type Browser, chromium, type Page } from "playwright-core";
import { ROOT } from "../e2e/harness.ts";

const args = ["gpu", "background-networking", "component-update", "sync", "quic"].map(
  (feature) => `--disable-${feature}`,
);

export function launchBrowser(flags: readonly string[] = []): Promise<Browser> {
  const executablePath = join(ROOT, "test/ui/chromium.pl");
  return chromium.launch({ executablePath, args: [...args, ...flags] });
}

export const DESKTOP = { width: 1280, height: 800 };
export const PHONE = { width: 400, height: 800 };

/** Collects exceptions, alerts and the console's errors, except requests that a journey fails. */
export function watchFaults(page: Page, faults: string[]): void {
  page.on("pageerror", (error) => faults.push(error.stack ?? error.message));
  page.on("console", (message) => {
    const text = message.text();
    if (/Content Security Policy/.test(text)) faults.push(text);
    else if (message.type() === "error" && !text.startsWith("Failed to load resource"))
      faults.push(text);
  });
  page.on("dialog", (dialog) => {
    if (dialog.type() === "alert") faults.push(`alert: ${dialog.message()}`);
    void dialog.accept();
  });
}

/**
 * Returns what is wrong with the view: serious findings of axe, users' markup that became elements,
 * and sideways scrolling at 400 px. With RIMROCK_SCREENSHOTS=FOLDER it also saves pictures, and
 * checks the dark colours.
 */
export async function flawsOf(page: Page, name: string): Promise<string[]> {
  const folder = process.env.RIMROCK_SCREENSHOTS;
  const save = (look: string) =>
    folder && page.screenshot({ path: join(folder, `${name}-${look}.png`), fullPage: true });
  await page.locator(".loading").first().waitFor({ state: "detached" });
  const flaws: string[] = [];
  for (const colorScheme of folder ? (["dark", "light"] as const) : (["light"] as const)) {
    await page.emulateMedia({ colorScheme });
    await save(colorScheme);
    flaws.push(...(await axeFindings(page)));
  }
  if ((await page.locator("img").count()) > 0) flaws.push("a user's markup became an element");
  await page.setViewportSize(PHONE);
  await page
    .waitForFunction(
      (width) => innerWidth === width && document.documentElement.scrollWidth <= width,
      PHONE.width,
      { timeout: 10_000 },
    )
    .catch(() => flaws.push("it scrolls sideways at 400 px"));
  await save("phone");
  await page.setViewportSize(DESKTOP);
  return flaws;
}

async function axeFindings(page: Page): Promise<string[]> {
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  const violations: axe.Result[] = await page.evaluate(
    "axe.run({ resultTypes: ['violations'] }).then((all) => all.violations)",
  );
  return violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .flatMap(({ id, nodes }) =>
      nodes.slice(0, 3).map(({ html }) => `${id}: ${html.slice(0, 160)}`),
    );
}
