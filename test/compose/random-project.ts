/** Makes a small Compose project, and what its user does with it, from a seed. */
import { prng } from "../../worker/std/prng.ts";

/** Counts its starts, serves its service's name, and exits on request. */
const PROGRAM = `[ ! -d /starts ] || echo >>/starts/$NAME
[ -z "$ONCE" ] || exit 0
mkdir /tmp/www 2>/dev/null; echo $NAME >/tmp/www/index.html; cat /proc/sys/kernel/random/uuid >/tmp/start
trap 'exit 0' TERM USR2; trap 'exit 1' USR1
httpd -p 80 -h /tmp/www; sleep 9999 & wait`;

export const MAKE_IMAGES = `
mkdir -p /run/image/bin /run/image/tmp /run/image/image-data && cd /run/image && chmod 1777 tmp
cp "$(which busybox)" bin && chroot . /bin/busybox --install -s /bin
echo from-image >image-data/seed; cat >program <<'END'
${PROGRAM}
END
tar -c . | docker import -c 'CMD ["sh", "/program"]' - plain
printf 'FROM plain\\nVOLUME /image-data' | docker build -qt with-volume -
printf 'FROM plain\\nHEALTHCHECK --interval=1s --retries=99 CMD wget -qO- localhost' | docker build -qt with-check -`;

/** The user's files, with their modes. Containers write only files of their own names. */
export const FILES = { "conf/app.ini": 0o644, "conf/key": 0o600, "data/readme": 0o664 };

const MOUNTS = [
  ...["one:/m/one", "two:/m/two", "one:/m/one-ro:ro", "/m/anonymous", "one:/image-data"],
  ...["./data:/m/data", "./data:/m/data-ro:ro", "./data/db:/m/db", "./missing:/m/missing"],
  ...[
    "./conf:/m/conf",
    "./conf:/m/conf-ro:ro",
    "./conf/app.ini:/m/app.ini",
    "./conf/key:/m/key:ro",
  ],
];
const NETWORKS = [["default"], ["default"], ["front"], ["back"], ["front", "back"], ["closed"]];

export function randomProject(seed) {
  const random = prng(seed);
  const pick = (items) => items[random.below(items.length)];
  const some = (items, count) => random.shuffle([...items]).slice(0, random.below(count + 1));
  const name = `p${seed}`;
  const hasNetworks = random.below(2) === 0;
  const services = {};
  const ports = [];
  for (const id of ["a", "b", "c", "d"].slice(0, 2 + random.below(3))) {
    // The first one is always there to look at the counts of starts.
    const isOnce = id !== "a" && random.below(4) === 0;
    const networks = hasNetworks ? pick(NETWORKS) : ["default"];
    const port = 20_000 + (seed % 2_000) * 4 + Object.keys(services).length;
    const published = isOnce ? undefined : pick([undefined, `${port}:80`, `127.0.0.1:${port}:80`]);
    if (published) ports.push(port);
    const dependencies = some(Object.entries(services), 2).map(
      ([other, { environment, image }]) => {
        const better = environment.ONCE
          ? "completed_successfully"
          : image === "with-check" && "healthy";
        return [other, { condition: `service_${pick([better || "started", "started"])}` }];
      },
    );
    const counts = id === "a" || isOnce || random.below(2) === 0;
    const policies = isOnce ? [undefined, "no"] : [undefined, "no", "on-failure", "unless-stopped"];
    services[id] = {
      image: pick(["plain", "with-volume", "with-check"]),
      environment: { NAME: id, ONCE: isOnce ? "1" : "", VERSION: 0 },
      restart: id === "a" ? "always" : pick(policies),
      volumes: [...(counts ? ["starts:/starts"] : []), ...some(MOUNTS, 3)],
      networks: Object.fromEntries(
        networks.map((it) => [it, { aliases: some([`${id}-on-${it}`], 1) }]),
      ),
      container_name: pick([undefined, undefined, `${name}-own-${id}`]),
      ports: published && [published],
      depends_on: Object.fromEntries(dependencies),
    };
  }
  const ids = Object.keys(services);
  const servers = ids.filter((id) => !services[id].environment.ONCE);
  const step = () =>
    pick([
      { kind: "write" },
      { kind: pick(["crash", "exit"]), id: pick(servers) },
      { kind: "restart", id: pick(servers) },
      { kind: "change", id: pick(ids) },
      { kind: "edit", path: pick([...Object.keys(FILES), "conf/new"]) },
      { kind: pick(["up", "down"]) },
    ]);
  const names = ids.flatMap((id) => [
    ...[id, `${name}-${id}-1`, `${name}-own-${id}`, `${id}.${name}_default`],
    ...Object.values(services[id].networks).flatMap(({ aliases }) => aliases),
  ]);
  return {
    file: {
      name,
      services,
      volumes: { starts: {}, one: {}, two: {} },
      networks: { front: {}, back: {}, closed: { internal: true } },
    },
    steps: [{ kind: "up" }, { kind: "write" }, step(), step(), step(), step()],
    ...{ servers, names, ports },
  };
}
