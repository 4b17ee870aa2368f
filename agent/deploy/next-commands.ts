import { pathOf } from "../../worker/sdk/paths.ts";

/** What the user types after a first `npm run deploy`, up to a first task on a joined agent. */
export function nextCommands(
  url: string,
): readonly { readonly command: string; readonly note: string }[] {
  const script = url + pathOf("GET /agent/install", {});
  return [
    {
      command: "npx rimrock token create --kind join",
      note: "on this computer, to get JOIN_TOKEN",
    },
    {
      command: `curl -fsSL ${script} | sudo sh -s -- --join JOIN_TOKEN`,
      note: "on the new machine",
    },
    { command: "npx rimrock run -- echo hello", note: "on this computer" },
  ];
}
