/** `rimrock ui`: opens the web UI, signed in as this command is. */
import { pathOf } from "../../../worker/sdk/paths.ts";
import { defineCommand, orFail } from "../toolkit/command.ts";
import { openBrowser } from "../toolkit/connection/browser.ts";
import { readContexts } from "../toolkit/connection/contexts.ts";
import { printJson } from "../toolkit/terminal/print.ts";

export const ui = defineCommand({
  name: "ui",
  summary: "Open the web UI in a browser, signed in",
  description: `The URL contains a code that signs the browser in with your credentials, and expires after one
minute. Other users of this machine could see the code in the browser's command line; to avoid
that, use --print and paste the URL into the browser. After "login --issuer", the URL has no code,
and the browser signs in with that identity provider.`,
  flags: { print: { kind: "switch", help: "print the URL instead of opening a browser" } },
  examples: ["rimrock ui", "rimrock ui --print"],
  run: async ({ print }, context) => {
    const { operator, master, terminal, environment, json, contextName } = context;
    const { kind } = await operator.whoami();
    const { contexts } = orFail(readContexts(environment));
    // The browser needs a session of its own: a refresh token cannot be shared.
    const issuer = contexts.find(({ name }) => name === contextName)?.issuer;
    const code = !issuer && kind !== "anonymous" && (await operator.sessions.createCode()).code;
    const path = issuer
      ? pathOf("GET /session/begin", { issuer })
      : `/ui/${code ? `#code=${code}` : ""}`;
    const url = master.url.replace(/\/+$/, "") + path;
    if (json) return printJson(context, { url });
    terminal.out(`${url}\n`);
    if (!print) await openBrowser(context, url);
    return 0;
  },
});
