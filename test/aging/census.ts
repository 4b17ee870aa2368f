/** Counts everything that could pile up on a machine of the test bed, and in its control plane. */
import { on, once } from "node:events";
import { createRequire } from "node:module";
import { WebSocket } from "ws";
import type { TestBed } from "../network/bed.ts";
import type { Machine } from "../workloads/machine.ts";

export type Census = Record<string, number>;

/** On the loopback of the machine that runs the process. */
export const INSPECTOR_PORT = 9229;

/** Prints "COUNT NAME" lines. Of the cgroups, which all machines share, it counts its own. */
const MACHINE = `
count() { echo "$(wc -l) $1"; }
(iptables-save; ip6tables-save) | grep -E '^(-A|:[^ ]+ -)' | count 'firewall rules and chains'
nft list ruleset 2>/dev/null | grep '^\t' | tr , '\\n' | count 'nftables rules and elements'
(ip route show table all; ip rule; ip -o address) | count 'routes and addresses'
ip -o link | count links
count mounts </proc/self/mountinfo
# Listed outside a pipeline, whose own processes would be counted or not by chance.
set -- /proc/[0-9]*/comm
echo "$# processes"
cat "$@" 2>/dev/null | sort | uniq -c | awk '{ print $1, "processes named", $2 }'
for own in $(cat /proc/[0-9]*/cgroup 2>/dev/null | grep -o ':/rimrock/[^/]*' | cut -c2- | sort -u); do
  find /sys/fs/cgroup$own /sys/fs/cgroup/*$own -type d 2>/dev/null || :
done | count cgroups
for name in agent gateway; do
  for pid in $(pgrep -f "^[^ ]*node .*[/-]$name[.]mjs"); do ls /proc/$pid/fd; done | count "descriptors of the $name"
done
find /run /tmp /var/lib/cni /srv/images /dev/shm -xdev 2>/dev/null | count 'files outside the work directory'
cd /var/lib/rimrock-agent
find meta/history -type f | count 'records of ended tasks'
for folder in */; do find $folder ! -path 'meta/history/*' | count "files in $folder"; done
echo "$(du -sk --exclude=volumes . | cut -f1) kB in the work directory"`;

/** Reads copies, because workerd has the databases open. */
const ROWS = `
import collections, glob, os, shutil, sqlite3, tempfile
rows = collections.Counter()
for path in glob.glob("/var/lib/rimrock/**/*Object/*.sqlite", recursive=True):
    with tempfile.TemporaryDirectory() as folder:
        for part in glob.glob(path + "*"): shutil.copy(part, folder)
        db = sqlite3.connect(os.path.join(folder, os.path.basename(path)))
        owner = path.split("/")[-2].split("-")[-1].removesuffix("Object").lower()
        for table, in db.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
            if table == "entry":
                rows.update(space for space, in db.execute("SELECT space FROM entry"))
            else:
                rows[owner + "." + table] += db.execute(f'SELECT count(*) FROM "{table}"').fetchone()[0]
for name, count in rows.items(): print(count, "rows in", name)`;

/** Miniflare opens no inspector, so this gives the machine a workerd that does. */
export async function inspectWorkerd(control: Machine): Promise<void> {
  const miniflare = createRequire(import.meta.url).resolve("miniflare");
  const workerd = createRequire(miniflare)("workerd").default;
  const script = `#!/bin/sh\nexec /run/workerd "$@" --inspector-addr=127.0.0.1:${INSPECTOR_PORT}\n`;
  control.write("/run/inspected", script, 0o755);
  await control.sh(`touch /run/workerd; mount --bind ${workerd} /run/workerd
    mount --bind /run/inspected ${workerd}`);
}

export async function countOnMachine(node: Machine): Promise<Census> {
  // Files and processes may vanish while they are listed.
  return parse(await node.sh(`set +e; ${MACHINE}`));
}

export async function countInControlPlane(bed: TestBed): Promise<Census> {
  bed.control.write("/run/rows.py", ROWS);
  return parse(
    await bed.control.sh(`python3 /run/rows.py
      echo "$(find /var/lib/rimrock /tmp -xdev | wc -l) files of the control plane"
      echo "$(for pid in $(pgrep -f '^/run/workerd|^[^ ]*node .*front-door'); do ls /proc/$pid/fd; done |
        wc -l) descriptors of the control plane"`),
  );
}

function parse(lines: string): Census {
  const matches = [...lines.matchAll(/^(\d+) (.+)$/gm)];
  return Object.fromEntries(matches.map(([, count, name]) => [name, Number(count)]));
}

/**
 * The heap after the full collection that a snapshot forces, in Node and workerd alike. `port`
 * leads to the inspector. Chrome's DevTools can open and compare snapshots.
 */
export async function heapOf(port: number): Promise<{ kB: number; snapshot: string }> {
  const targets = await (await fetch(`http://127.0.0.1:${port}/json/list`)).json();
  const { id } = targets.find((it) => it.id === "core:user:rimrock") ?? targets[0];
  const socket = new WebSocket(`ws://127.0.0.1:${port}/${id}`);
  let snapshot = "";
  try {
    await once(socket, "open");
    socket.send(JSON.stringify({ id: 1, method: "HeapProfiler.takeHeapSnapshot" }));
    for await (const [data] of on(socket, "message")) {
      const { id, params, result, error } = JSON.parse(String(data));
      if (error) throw new Error(error.message);
      snapshot += params?.chunk ?? "";
      if (id === 1) socket.send(JSON.stringify({ id: 2, method: "Runtime.getHeapUsage" }));
      if (id === 2) return { kB: Math.round(result.usedSize / 1_000), snapshot };
    }
    throw new Error("the inspector has disconnected");
  } finally {
    socket.terminate();
  }
}

export function countInstances(snapshot: string, className: string): number {
  const { snapshot: head, nodes, strings } = JSON.parse(snapshot);
  const { node_fields: fields, node_types: types } = head.meta;
  let count = 0;
  // A node's first fields are its type and its name.
  for (let at = 0; at < nodes.length; at += fields.length)
    if (types[0][nodes[at]] === "object" && strings[nodes[at + 1]] === className) count++;
  return count;
}
