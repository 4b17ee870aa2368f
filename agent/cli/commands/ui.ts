/** `rimrock ui`: opens the web UI, signed in as this command is. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { defineCommand } from "../toolkit/command.ts";
import { printJson, warn } from "../toolkit/print.ts";

export const ui = defineCommand({
  name: "ui",
  summary: "Open the web UI in a browser, signed in",
  description: `The URL contains a code that signs the browser in with your credentials, and expires after one
minute. Other users of this machine could see the code in the browser's command line; to avoid
that, use --print and paste the URL into the browser.`,
  flags: { print: { kind: "switch", help: "print the URL instead of opening a browser" } },
  examples: ["rimrock ui", "rimrock ui --print"],
  run: async ({ print }, context) => {
    const { operator, master, terminal, environment, json } = context;
    const { kind } = await operator.whoami();
    const code = kind !== "anonymous" && (await operator.sessions.createCode()).code;
    const url = `${master.url.replace(/\/+$/, "")}/ui/${code ? `#code=${code}` : ""}`;
    if (json) return printJson(context, { url });
    terminal.out(`${url}\n`);
    if (print) return 0;
    const browser = environment.BROWSER || (process.platform === "darwin" ? "open" : "xdg-open");
    await once(spawn(browser, [url], { detached: true, stdio: "ignore" }), "spawn").catch(() =>
      warn(
        context,
        `cannot start a browser with ${browser}; open the URL manually, or set BROWSER`,
      ),
    );
    return 0;
  },
});
