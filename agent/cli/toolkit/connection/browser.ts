/** Opens a URL in the user's browser. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { CommandContext } from "../command.ts";
import { warn } from "../terminal/print.ts";

/** The caller has printed the URL, so a missing browser is only a warning. */
export async function openBrowser(context: CommandContext, url: string): Promise<void> {
  const browser =
    context.environment.BROWSER || (process.platform === "darwin" ? "open" : "xdg-open");
  const child = spawn(browser, [url], { detached: true, stdio: "ignore" });
  child.unref();
  await once(child, "spawn").catch(() =>
    warn(context, `cannot start a browser with ${browser}; open the URL manually, or set BROWSER`),
  );
}
