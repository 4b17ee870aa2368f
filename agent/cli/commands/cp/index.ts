import { defineCommand } from "../../toolkit/command.ts";
import { TASK_HELP } from "../../toolkit/lookup/task-aliases.ts";

export const cp = defineCommand({
  name: "cp",
  summary: "Copy files between this computer and a running service or task",
  description: `The rules are those of "docker cp". A file or folder is copied into DESTINATION if that is a
folder, and otherwise gets its name. FOLDER/. copies only a folder's contents. Use - to read or
write a tar archive. A copy to a service goes to all its running instances.

Modes, times and links are kept. Uploaded files keep their numeric owners, and downloaded files
belong to you. A relative path starts at /, or in the sandbox if the task has no image. The
container needs the program tar, and you need the permission for "rimrock exec".

${TASK_HELP}`,
  flags: {
    "follow-link": { kind: "switch", short: "L", help: "follow SOURCE if it is a symbolic link" },
  },
  operands: { kind: "words", placeholder: "[TASK:]SOURCE [TASK:]DESTINATION" },
  examples: [
    "rimrock cp /shop/web:/var/log/app .",
    "rimrock cp uploads/. /shop/web:/srv/uploads",
    "rimrock cp /shop/web:/srv/uploads - | gzip > uploads.tar.gz",
  ],
  run: async (values, context) =>
    (await import("./copy.ts")).copy(context, { followsLink: values["follow-link"] }),
});
