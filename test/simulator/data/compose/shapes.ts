/** What a user does with files and databases that do not have the usual shape. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import {
  ADVISED,
  append,
  CODE_LIKE_FILES,
  DATA_LIKE_FILES,
  IMPORTED,
  LEDGER_FILE,
  PROGRAMS,
  type Program,
} from "./programs.ts";
import type { User } from "./user.ts";

export const SHAPES = [
  ...[commitDataLikeFile, editUntrackedFile, mountDatabaseFile],
  ...[extendDatabase, deleteBesideExternal, showOtherFolder],
];

/** Before the first `apply`. No clone has these files. */
export function importFolder({ site, project }: User): void {
  site.world.note("> copy the project from an earlier server, without git");
  project.clone("shop", 0o022, { hasGit: false });
  for (const path of CODE_LIKE_FILES) append(project.folderOf("app"), path, IMPORTED);
}

export async function commitDataLikeFile(user: User): Promise<void> {
  if (!user.project.hasGit) user.clone();
  await user.edit(user.pick(DATA_LIKE_FILES));
  await user.check();
}

/** The laptop's own settings stay there, and a warning says so if production has others. */
export async function editUntrackedFile(user: User): Promise<void> {
  const { project, site } = user;
  await user.converge();
  if (!project.hasGit) user.clone();
  const path = user.pick(["config.php", "vpn.conf"]);
  site.world.note(`> edit the untracked ${path}`);
  append(project.folderOf("app"), path, "laptop\n");
  const [local, sent] = [project.folderOf("app"), writerOf(user, "app").folder].map(
    (it) => existsSync(join(it, path)) && readFileSync(join(it, path), "utf8"),
  );
  const text = await user.apply();
  await user.check();
  if (sent && sent !== local && !new RegExp(`warning: .*(\\n .*)*${path}`).test(text))
    throw new Error(`UNWARNED: the edit of ${path} is not sent`);
}

/** The second time, the user mounts its folder instead, or the one that a warning advises. */
export async function mountDatabaseFile(user: User): Promise<void> {
  const { services } = user.project.commit;
  const [file, isFirst] = [`/${LEDGER_FILE}`, services.ledger === undefined];
  if (isFirst)
    await user.reorganize("ledger mounts its file", () => {
      const part = { source: file, target: file };
      services.ledger = { name: "ledger", source: "./ledger", replicas: 1, part };
    });
  else if (services.ledger.part?.source === file)
    await user.reorganize("ledger mounts a folder", () => {
      services.ledger.part = user.pick([undefined, { source: "", target: ADVISED }]);
      if (services.ledger.part) user.project.mount("ledger", `.${ADVISED}`);
    });
  await user.converge();
  const writer = writerOf(user, "ledger");
  if (!isFirst && !writer.sqlite.isJournalMounted)
    throw new Error("STALE: the folder is not mounted");
  for (let count = 0; count < 3; count++) user.site.oracle.append(writer);
  append(user.project.folderOf("ledger"), LEDGER_FILE, "laptop\n");
  user.site.world.note("! ledger crashes");
  writer.crash();
  await user.check();
  if (isFirst && user.pick([true, false])) await mountDatabaseFile(user);
}

/** The oracle fails if a second server starts on the folder. A reader is harmless. */
export async function extendDatabase(user: User): Promise<void> {
  const { project, site } = user;
  const db = await withDatabase(user, user.pick(["./pgdata", "./pgdata", "pgdata"]));
  const source = `${db.source.replace(/^\./, project.commit.folder === "." ? "." : "./..")}`;
  const reader = { image: "dump:1", volumes: [`${source}:${PROGRAMS.db.target}:ro`] };
  db.extension = user.pick([{}, {}, { image: "pgvector/pgvector:pg16" }, reader]);
  site.world.note(`> a service extends ${db.name} with ${JSON.stringify(db.extension)}`);
  project.save();
  const only = user.pick(["", ` --service ${db.name}-test`]);
  const line = `apply -f ${project.file} -y --force --anyway${only}`;
  await (db.extension === reader ? user.insist(line) : user.run(line));
  await user.check();
  delete db.extension;
  await user.apply();
  await user.check();
}

/** A project of another name may take the volume over, and be deleted in turn. */
export async function deleteBesideExternal(user: User): Promise<void> {
  const { project, site } = user;
  const db = await withDatabase(user, "pgdata");
  if (db.source.startsWith(".")) await user.renameVolume("db", "pgdata");
  await user.reorganize(`${db.source} is external`, () => {
    db.external = `${project.group.slice(1)}_${db.source}`;
  });
  const name = project.group === "/shop" ? "store" : "shop";
  const rename = () => Object.assign(project.commit, { name });
  if (user.pick([true, false, false])) await user.delete("--keep-volumes");
  if (user.pick([true, false, false])) await user.delete("--volumes", rename);
  await user.delete("--volumes");
  await user.reorganize(`${db.source} is not external`, () => delete db.external);
  site.oracle.check();
}

/** The user mounts a subfolder, ignores the warning, and then goes back to the data. */
export async function showOtherFolder(user: User): Promise<void> {
  const { project, site } = user;
  await user.converge();
  const program = user.pick(user.programs.filter((it) => project.folderOf(it)));
  const service = project.commit.services[program];
  const line = `apply -f ${project.file} -y --force --anyway`;
  site.world.note(`> ${program} mounts a subfolder`);
  service.part = { source: "/inner", target: "" };
  project.save();
  const text = await user.insist(line);
  if (!/warning: .*(starts empty|another folder|instead of)/.test(text))
    throw new Error(`UNWARNED: ${program} gets another folder`);
  await site.world.sleep(25_000);
  delete service.part;
  project.save();
  await user.insist(line);
  await user.check();
}

/** `source` is for a database that the project does not have yet. */
async function withDatabase(user: User, source: string) {
  const { services } = user.project.commit;
  const db = { name: "db", source, replicas: 1 };
  if (services.db) await user.converge();
  else await user.reorganize("add a database", () => Object.assign(services, { db }));
  return services.db;
}

function writerOf({ site }: User, program: Program) {
  return [...site.oracle.writers].find((it) => it.program === program);
}
