import { expect, test } from "vitest";
import {
  ArchiveLinks,
  memberObjection,
  tarMember,
  zipMember,
} from "../../../../agent/host/fetcher/extract.ts";

/** The verdict on the last member of an archive with these members. */
const tar = (...lines: string[]) => {
  const links = new ArchiveLinks();
  const objections = lines.map((line) => {
    const member = tarMember(line);
    return "name" in member ? memberObjection(member, links) : member.kind;
  });
  expect(objections.slice(0, -1)).toEqual(lines.slice(1).map(() => undefined));
  return objections.at(-1);
};
const at = "r/r 0 2026-11-21 18:02";

test("GNU and busybox tar listings are parsed line by line", () => {
  expect(tarMember("-rw-r--r-- root/root  3 2026-11-21 18:02 a b.txt")).toEqual({
    kind: "FILE",
    bytes: 3,
    name: "a b.txt",
  });
  expect(tarMember("lrwxrwxrwx root/root 0 2026-11-21 18:02:26 a -> b")).toMatchObject({
    kind: "LINK",
    name: "a",
    readings: [{ name: "a", target: "b" }],
  });
  expect(tarMember("brw-r--r-- root/root 8,0 2026-11-21 18:02 disk")).toMatchObject({
    kind: "OTHER",
  });
  expect(tarMember("Vrw-r--r-- 0/0 0 1970-01-01 00:00 x--Volume Header--")).toEqual({
    kind: "UNCLEAR",
  });
});

test("an unzip listing is parsed without its header and footer", () => {
  const lines = [
    "Archive:  x.zip",
    "Zip file size: 586 bytes, number of entries: 4",
    "-rw-r--r--  3.0 unx       12 tx stor 26-Nov-21 18:02 a b.txt",
    "lrwxrwxrwx  3.0 unx       11 bx stor 26-Nov-21 18:02 evil",
    "4 files, 22 bytes uncompressed, 22 bytes compressed:  0.0%",
  ];
  expect(lines.map(zipMember)).toEqual([
    { kind: "REST" },
    { kind: "REST" },
    { kind: "FILE", bytes: 12, name: "a b.txt" },
    { kind: "LINK", bytes: 11, name: "evil" },
    { kind: "REST" },
  ]);
});

test("members that would leave the sandbox, and devices, are refused", () => {
  const refused = [
    "-rw-r--r-- r/r 3 2026-11-21 18:02 /etc/passwd",
    "-rw-r--r-- r/r 3 2026-11-21 18:02 a/../../b",
    "hrw-r--r-- r/r 0 2026-11-21 18:02 a link to ../b",
    "hrw-r--r-- r/r 0 2026-11-21 18:02 a link to /etc/shadow",
    "crw-r--r-- r/r 1,3 2026-11-21 18:02 null",
  ];
  for (const line of refused) expect(tar(line), line).toMatch(/outside the sandbox|device/);
});

test("links are accepted wherever they point", () => {
  const taken = [
    "lrwxrwxrwx r/r 0 2026-11-21 18:02 d/up -> ../a.txt",
    "lrwxrwxrwx r/r 0 2026-11-21 18:02 ./lib/x -> y/../z",
    "lrwxrwxrwx r/r 0 2026-11-21 18:02 bin/python3 -> /usr/bin/python3",
    "lrwxrwxrwx r/r 0 2026-11-21 18:02 a -> ../../elsewhere",
    "hrw-r--r-- r/r 0 2026-11-21 18:02 hard link to a.txt",
  ];
  for (const line of taken) expect(tar(line), line).toBeUndefined();
});

test.each<[string, ...string[]]>([
  ["a link", `l ${at} x -> /etc`, `- ${at} x/passwd`],
  ["a relative one", `l ${at} d/x -> ../../etc`, `- ${at} ./d//x/passwd`],
  [
    "two that stay inside, each for itself",
    `l ${at} a/up -> ..`,
    `l ${at} b -> a/up/..`,
    `- ${at} b/f`,
  ],
  ["a link reached by another", `l ${at} a/x -> /etc`, `l ${at} b -> a`, `- ${at} b/x/passwd`],
  ["a link placed at another's target", `l ${at} b -> a`, `l ${at} b/x -> /etc`, `- ${at} a/x/f`],
  ["a hard-linked symlink", `l ${at} x -> /etc`, `h ${at} y link to x`, `- ${at} y/passwd`],
  ["one to itself", `l ${at} x -> x`, `- ${at} x/f`],
  ["one of two with its name", `l ${at} x -> /etc`, `l ${at} x -> lib`, `- ${at} x/passwd`],
  ["one with an arrow in its name", `l ${at} a -> b -> /etc`, `- ${at} a -> b/passwd`],
  ["one with an arrow in its target", `l ${at} a -> b -> /etc`, `- ${at} a/passwd`],
])("nothing is written through %s that leads out", (_what, ...lines) => {
  expect(tar(...lines)).toMatch(/points outside the sandbox through a link/);
});

test("a hard link through a link to a file outside is refused", () => {
  const lines = [`l ${at} x -> /etc`, `h ${at} mine link to x/shadow`];
  expect(tar(...lines)).toMatch(
    /the archive's hard link 'mine' to 'x\/shadow' points outside the sandbox/,
  );
});

test("a write through a link that stays inside is accepted", () => {
  expect(tar(`d ${at} lib64/`, `l ${at} lib -> lib64`, `- ${at} lib/a.so`)).toBeUndefined();
  expect(tar(`l ${at} a/b/up -> ../..`, `- ${at} a/b/up/f`)).toBeUndefined();
});
