/** A checkout is applied again and again, while an app writes to its volume and to the checkout. */
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { onTestFinished } from "vitest";
import { chooseFiles } from "../../../../agent/compose/choose-files.ts";
import { archiveOf, listLocal } from "../../../../agent/compose/local-folder.ts";
import {
  parseIndex,
  readIndex,
  withArchive,
} from "../../../../agent/containerizer/images/project-archive.ts";
import { updateFiles } from "../../../../agent/containerizer/images/update-files.ts";

export const SQLITE = "SQLite format 3\0";

export function open(files, subPath = "data") {
  const top = fs.mkdtempSync(join(tmpdir(), "rimrock-seeds-"));
  onTestFinished(() => fs.rmSync(top, { recursive: true }));
  const [project, volume, scratch] = ["project", "volume", "scratch"].map((it) => join(top, it));
  const [source, kept] = [join(project, subPath), join(volume, subPath)];
  for (const folder of [volume, scratch]) fs.mkdirSync(folder);
  /** Null deletes. */
  const writer = (folder) => (changes) => {
    for (const [path, text] of Object.entries(changes)) {
      fs.mkdirSync(dirname(join(folder, path)), { recursive: true });
      if (text === null) fs.rmSync(join(folder, path), { recursive: true });
      else fs.writeFileSync(join(folder, path), text);
    }
  };
  writer(source)(files);
  const read = (folder = kept) =>
    Object.fromEntries(
      fs
        .readdirSync(folder, { recursive: true })
        .filter((path) => fs.statSync(join(folder, path)).isFile())
        .map((path) => [path, fs.readFileSync(join(folder, path), "utf8")]),
    );
  const folder = { source, project, skipped: [] };
  const revisions = [];
  let version = 10;
  /** A start of the service, with an archive as its definition. */
  const start = (archive = revisions.at(-1), more = {}) => {
    revisions.push(archive);
    fs.writeFileSync(join(top, "archive"), archive);
    const account = { userId: process.getuid(), groupId: process.getgid() };
    const update = { volume, scratch, subPath, account, version: `${++version}`, ...more };
    return withArchive(top, { name: "archive", subPath }, (it) => updateFiles(it, update));
  };
  const choose = async (more = {}) => {
    const [last, file] = [revisions.at(-1), { name: "" }];
    const previous = last && { file, index: parseIndex(await readIndex([last]), subPath) };
    const rules = { path: subPath, previous, seeds: !last };
    return chooseFiles({ ...folder, ...rules, ...more }).value;
  };
  const pack = (listing) => Buffer.concat([...archiveOf(listing).read()]);
  const apply = async (more) => {
    const { files, unchanged, changes } = await choose(more);
    return { ...changes, restarts: !unchanged, ...(!unchanged && (await start(pack(files)))) };
  };
  /** Leaves the definition and the volume as format 13 did. */
  const applyOld = () => {
    const { entries } = listLocal(folder).value;
    const index = Buffer.from(`${JSON.stringify({ entries, omitted: [] })}\0`);
    revisions.push(Buffer.concat([index, ...entries.flatMap((it) => it.read?.() ?? [])]));
    fs.cpSync(source, kept, { recursive: true });
    const sent = entries.map(({ path, content, mode }) => [subPath + path, { content, mode }]);
    const record = { sent: Object.fromEntries(sent), versions: { [subPath]: `${version}` } };
    fs.writeFileSync(join(volume, ".rimrock-sent.json"), JSON.stringify(record));
  };
  const wipe = () => {
    fs.rmSync(volume, { recursive: true });
    fs.mkdirSync(volume);
  };
  const sh = (script) => {
    const git =
      'git() { command git -c user.name=a -c user.email=a@b -c protocol.file.allow=always "$@"; }';
    execFileSync("sh", ["-ec", `${git}; ${script}`], { cwd: project, stdio: "pipe" });
  };
  const commit = () => sh("git init -q; git add .");
  const actions = { start, choose, pack, apply, applyOld, wipe, sh, commit, read };
  return {
    ...actions,
    edit: writer(source),
    app: writer(kept),
    source,
    kept,
    volume,
    scratch,
    revisions,
  };
}
