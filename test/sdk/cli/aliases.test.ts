/** What people type who know other tools. */
import { expect, test } from "vitest";
import { commands } from "../../../agent/cli/commands/index.ts";
import { expandAliases, suggestCommand } from "../../../agent/cli/toolkit/command-line/aliases.ts";
import { FakeCli } from "./fake-cli.ts";

const names = commands.map(({ name }) => name);

test.each([
  ["ps", "task list"],
  ["ps --all", "task list --all"],
  ["--json --master ps ls", "--json --master ps task list"],
  ["agents", "agent list"],
  ["nodes --json", "agent list --json"],
  ["tasks ls --all", "task list --all"],
  ["agents list", "agent list"],
  ["list agents", "agent list"],
  ["get tasks", "task list"],
  ["get task web", "task show web"],
  ["describe framework 0003", "framework show 0003"],
  ["task status", "task list"],
  ["task status web", "task show web"],
  ["task list web", "task show web"],
  ["agents list S0", "agent show S0"],
  ["agent inspect S1", "agent show S1"],
  ["kill web", "task kill web"],
  ["kill task web", "task kill web"],
  ["tasks kill a b --yes", "task kill a b --yes"],
  ["drain agent S1", "agent drain S1"],
  ["drain S1", "agent drain S1"],
  ["task logs -f web", "logs -f web"],
  ["alloc exec -it web -- sh", "exec -it web -- sh"],
  ["set policy drf", "policy set drf"],
  ["policy", "policy show"],
  ["show web", "task show web"],
  ["tasks web", "task show web"],
  ["delete task web", "task kill web"],
  ["agent remove S1", "agent retire S1"],
  ["token remove a", "token revoke a"],
  ["secret add a", "secret set --new a"],
])("'%s' is '%s'", (typed, meant) => {
  expect(expandAliases(typed.split(" "), names).join(" ")).toBe(meant);
});

test.each([
  "task list --all",
  "run -- ps",
  "exec web -- kill 1",
  "logs ps",
  "help tasks",
  "agent",
  "task",
  "agent rm S1",
  "constructor",
  "",
])("'%s' stays as it is", (typed) => {
  const line = typed === "" ? [] : typed.split(" ");
  expect(expandAliases(line, names)).toEqual(line);
});

test.each([
  ["delete task web", "task kill"],
  ["task rm web", "task kill"],
  ["stop web", "task kill"],
  ["framework delete 0003", "framework teardown"],
  ["delete project shop", "service delete"],
  ["quotas rm web", "quota delete"],
  ["token remove a", "token revoke"],
  ["gone S1", "agent gone"],
  ["schedule m1", "maintenance schedule"],
  ["list", undefined],
  ["tsak web", undefined],
])("'%s' does nothing, and suggests '%s'", (typed, command) => {
  expect(suggestCommand(typed.split(" "), names)).toBe(command);
});

test("every command is itself", () => {
  for (const name of names) expect(expandAliases(name.split(" "), names)).toEqual(name.split(" "));
});

test("every noun shows create and delete, and accepts add and remove", async () => {
  expect(names.filter((name) => / (add|new|remove|rm|destroy)$/.test(name))).toEqual([]);
  const output = async (line: string) => {
    const cli = new FakeCli();
    return [await cli.run(...line.split(" ")), cli.out];
  };
  const own = names.filter((name) => / (create|delete)$/.test(name));
  const released = [
    "job add",
    "hook add",
    "hook remove",
    "secret remove",
    "quota remove",
    "issuer remove",
  ];
  const others = own.map((name) => name.replace(/create$/, "add").replace(/delete$/, "remove"));
  expect(others).toEqual(expect.arrayContaining(released));
  for (const [at, other] of others.entries()) {
    const name = own[at];
    expect(expandAliases([...other.split(" "), "x", "-y"], names).join(" ")).toBe(`${name} x -y`);
    for (const line of ["NAME --help", "help NAME", "completion --candidates -- NAME --"])
      expect(await output(line.replace("NAME", other))).toEqual(
        await output(line.replace("NAME", name)),
      );
    expect(await output(`completion --candidates -- ${other}`)).toEqual([
      0,
      `${other.split(" ")[1]}\n`,
    ]);
  }
  expect((await output("completion --candidates -- hook "))[1]).not.toMatch(/add|remove/);
});
