import { expect, test } from "vitest";
import { paint } from "../../../agent/cli/toolkit/terminal/print.ts";
import { safeTerminal, safeText } from "../../../agent/cli/toolkit/terminal/safe-terminal.ts";
import { drawScreen } from "../../../agent/cli/toolkit/terminal/screen.ts";
import { FakeCli } from "./fake-cli.ts";

const NAME = "a\x1b[2J\x1b]0;title\x07\x9b8m\r\u202eb";
const ESCAPED = String.raw`a\u001b[2J\u001b]0;title\u0007\u009b8m\u000d\u202eb`;

test("why prints a framework's name as text, and its JSON keeps the name", async () => {
  const clients = [{ framework_id: "f", framework_name: NAME, role: "web" }];
  const groups = [{ reason: "REFUSED", agent_count: 0, client_count: 1, text: NAME, clients }];
  const answer = {
    policy: "drf",
    agents: 1,
    clients: 1,
    clients_examined: 1,
    master_up_seconds: 999,
  };
  const why = async (...flags: string[]) => {
    const cli = new FakeCli();
    cli.master.other = () => Response.json({ ...answer, groups });
    expect(await cli.run("why", "role", "web", ...flags), cli.err).toBe(0);
    expect(cli.out).not.toMatch(/[^\n -~]/);
    return cli.out;
  };
  expect(await why()).toContain(ESCAPED);
  expect(JSON.parse(await why("--json")).groups[0].text).toBe(NAME);
});

test("an error that quotes the command line is escaped too", async () => {
  const cli = new FakeCli();
  await cli.run(NAME);
  expect(cli.err).toContain(ESCAPED);
});

test("colours, tabs, line ends and a task's bytes pass, and a screen escapes its lines", () => {
  let seen = "";
  const write = (text: string | Uint8Array) => {
    seen += Buffer.from(text).toString();
  };
  const terminal = safeTerminal({ colour: true, out: write, err: write });
  terminal.out(`${paint(terminal, "red", "\x1b[8m")}\t\r\n`);
  terminal.err(Buffer.from(NAME));
  drawScreen(terminal, [NAME]);
  expect(seen).toBe(`\x1b[31m\\u001b[8m\x1b[0m\t\r\n${NAME}\x1b[H${ESCAPED}\x1b[J`);
  expect(safeText("\x1b[31m", { colour: false })).toBe("\\u001b[31m");
});
