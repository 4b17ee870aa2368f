/** A task's sandbox. Files open as text, never as pages. */
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { listFolder } from "../../../sdk/task-io/agent-files.ts";
import { sandboxPlace } from "../../../sdk/task-io/task-output.ts";
import { formatBytes, formatNumber } from "../../../std/readable.ts";
import { linkWith, useParameters } from "../../client/location.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { fileAt } from "../../parts/log/files.ts";
import { LogView } from "../../parts/log/log-view.tsx";
import { Empty } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import type { OfTask } from "./summary.tsx";

const SHOWN = 1_000;

/** In the URL, a folder's path ends with a slash. */
export function Files({ task }: OfTask) {
  const path = useParameters().get("path") ?? "/";
  const { agentId, path: root } = sandboxPlace(task);
  const names = path.split("/");
  const file = names.pop();
  return (
    <div>
      <p class="controls">
        {names.map((name, at) => (
          <a
            href={linkWith({ path: `${names.slice(0, at + 1).join("/")}/` })}
          >{`${name || "sandbox"}/`}</a>
        ))}
        <strong>{file}</strong>
      </p>
      <div>
        {file ? (
          <LogView key={path} files={[fileAt({ agentId, path: root + path })]} hasEnded />
        ) : (
          <Folder key={path} agentId={agentId} root={root} path={path} />
        )}
      </div>
    </div>
  );
}

const isFolder = ({ mode = 0 }: mesos.FileInfo): boolean => (mode & 0o170000) === 0o040000;
const nameOf = (file: mesos.FileInfo): string =>
  file.path.slice(file.path.lastIndexOf("/") + 1) + (isFolder(file) ? "/" : "");

function Folder({ agentId, root, path }: Readonly<Record<"agentId" | "root" | "path", string>>) {
  const read = useRead(() => listFolder(operator, { agentId, path: root + path.slice(0, -1) }));
  const columns: readonly Column<mesos.FileInfo>[] = [
    {
      head: "Name",
      kind: "name",
      cell: (file) => <a href={linkWith({ path: path + nameOf(file) })}>{nameOf(file)}</a>,
    },
    {
      head: "Size",
      kind: "number",
      cell: (file) => !isFolder(file) && formatBytes(Number(file.size ?? 0)),
    },
    { head: "Modified", cell: ({ mtime }) => <Time at={Number(mtime?.nanoseconds) / 1e6} exact /> },
    { head: "Owner", kind: "extra", cell: ({ uid }) => uid },
  ];
  const show = (files: readonly mesos.FileInfo[]) => (
    <div>
      {files.length > 0 ? (
        <Table label="Files" columns={columns} rows={files.slice(0, SHOWN)} keyOf={nameOf} />
      ) : (
        <Empty>This directory is empty.</Empty>
      )}
      {files.length > SHOWN && (
        <Empty>{`Run the command above to list the other ${formatNumber(files.length - SHOWN)} entries.`}</Empty>
      )}
    </div>
  );
  return <Loaded read={read} what="the directory" show={show} />;
}
