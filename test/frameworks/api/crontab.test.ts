import { execFileSync } from "node:child_process";
import { userInfo } from "node:os";
import { expect, test } from "vitest";
import { type CrontabOptions, parseCrontab } from "../../../agent/cli/commands/job/crontab.ts";
import { orFail } from "../../../agent/cli/toolkit/command.ts";

function read(text: string, form?: CrontabOptions["form"]) {
  return orFail(parseCrontab(text, { form, prefix: "p", zone: "UTC", users: new Set(["root"]) }));
}

test.each(["\n", "\r\n", "\r"])(
  "variables apply to the lines below them, with %j between",
  (end) => {
    const lines = [
      "# note",
      "@daily one",
      "",
      ' A = " b "',
      "B=$A # c",
      "CRON_TZ=Asia/Tokyo",
      "MAILTO=ops",
      "09,39 *\t* * mon  X=1 two",
      "CRON_TZ=",
      "-* * * * * one",
    ];
    const entries = read(lines.join(end));
    expect(entries).toMatchObject([
      { line: 2, job: { name: "p-one", schedule: { cron: "@daily", zone: "UTC" } } },
      {
        line: 8,
        job: {
          name: "p-two",
          schedule: { cron: "09,39 * * * mon", zone: "Asia/Tokyo" },
          env: { A: " b ", B: "$A # c" },
          owner: "ops",
        },
      },
      { line: 10, job: { name: "p-one.2", schedule: { zone: "UTC" } } },
    ]);
    expect(entries[0]?.job.env).toEqual({});
  },
);

test.each([
  ["@daily echo 100\\% 'a\\.b' # note", "100% a\\.b\n"],
  ["@daily true; cat%it's $A%%5\\%", "it's $A\n\n5%\n"],
  ["@daily cat%a%", "a\n"],
  ["PATH=/nowhere\n@daily echo $LOGNAME $HOME", `${userInfo().username} ${userInfo().homedir}\n`],
  ["SHELL=/bin/echo\n@daily it's", "-c it's\n"],
  ["@daily test . -ef ~ -o ! -d ~ && echo home", "home\n"],
])("a shell runs %j as cron would", (text, output) => {
  const { cmd = "", env } = read(text)[0]?.job ?? {};
  const options = {
    env: { PATH: String(env?.PATH ?? process.env.PATH) },
    encoding: "utf8",
  } as const;
  expect(execFileSync("/bin/sh", ["-c", cmd], options)).toBe(output);
});

test.each([
  ["@daily (sleep 0.05; echo late)&", "late\n0\n"],
  ["@daily (sleep 0.05; echo late) & exit 3 # note", "late\n3\n"],
  ["@daily cat; (sleep 0.05; echo late) &%early", "early\nlate\n0\n"],
  ["SHELL=/bin/bash\n@daily (sleep 0.05; echo late) & /bin/false", "late\n1\n"],
])("the task of %j outlasts what it starts in the background", (text, output) => {
  const { cmd = "" } = read(text)[0]?.job ?? {};
  const argv = ["-c", '/bin/sh -c "$0"; echo $?', cmd];
  expect(execFileSync("/bin/sh", argv, { encoding: "utf8" })).toBe(output);
});

test.each([
  ["@daily a &>/dev/null", true],
  ["@daily a && b >/dev/null 2>&1 <&-", false],
  ["SHELL=/bin/tcsh\n@daily a &", false],
])("%j needs a trap that waits: %s", (text, waits) => {
  expect(read(text)[0]?.job.cmd?.includes("trap")).toBe(waits);
});

test("the system form names users, and @reboot leaves a job to run by hand", () => {
  expect(
    read("@reboot www-data\tif [ -x /a ]; then nice -n5 /opt/warm.sh; fi", "system"),
  ).toMatchObject([
    {
      job: { name: "p-warm", user: "www-data", schedule: undefined },
      notes: [expect.stringContaining("only runs when started manually")],
    },
  ]);
});

test.each<[string, string, CrontabOptions["form"]?]>([
  ["* * * * backup", "five time fields"],
  ["export A=1", "NAME=VALUE"],
  ["0 0 2 * * * backup", "more than the five"],
  ["0 0 2 * * MON-FRI backup", "more than the five"],
  ["@daily root backup", "--form system"],
  ["@daily /opt/backup now", "needs a user", "system"],
  ["@daily -n backup", "an option"],
  ["@daily %text", "no command"],
])("%j is refused with its line", (text, problem, form = undefined) => {
  expect(() => read(`\n${text}`, form)).toThrow(new RegExp(`^line 2 .*${problem}`));
});
