/**
 * Random projects go through the same steps under Docker Compose and under Rimrock. After each,
 * their files, names, ports and numbers of starts must agree. The exceptions are marked "Guide:",
 * and are differences that docs/guides/compose.md lists. For 100 projects, set RIMROCK_SEARCH=25.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, test } from "vitest";
import { stringify } from "yaml";
import { TestBed } from "../network/bed.ts";
import { requirement } from "../support/require.ts";
import { seeds } from "../support/search.ts";
import { startDocker } from "./laptop.ts";
import { FILES, MAKE_IMAGES, randomProject } from "./random-project.ts";

const needs = (["wireguard", "compose", "oci-runtimes"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "a random Compose project");

const WRITE = `for at in /m/* /image-data; do
  if [ -d $at ] && grep -q " $at " /proc/mounts; then echo $0 >>$at/by-$NAME; fi 2>/dev/null; done; true`;
const LOOK = `cat /tmp/start; wget -qO- localhost
for file in $(find /m /image-data /starts 2>/dev/null | sort); do
  [ $file = /m ] || echo $(stat -c '%n %a %u' $file) $(cat $file 2>/dev/null | tr '\\n' ,); done
for host; do (echo $host: $(timeout 3 wget -qO- $host 2>/dev/null) >/tmp/to-$host) & done; wait; cat /tmp/to-*`;

describe.skipIf(needs.some(({ missing }) => missing))(title, () => {
  const bed = new TestBed({ reboots: true, resources: "cpus:8;mem:8192;disk:65536" });
  const { control, nodes } = bed;

  beforeAll(async () => {
    await bed.open();
    await startDocker(control);
    await bed.sh(`iptables -P FORWARD ACCEPT; ${MAKE_IMAGES}`);
    control.write("/srv/look", LOOK);
    control.write("/srv/write", WRITE);
  }, 600_000);
  afterAll(() => bed.close());

  const docker = {
    name: "docker",
    machines: [control],
    up: "docker-compose up -d",
    down: "docker-compose down",
    destroy: "docker-compose down --volumes",
    exec: (id) => `docker-compose exec -T ${id}`,
    restart: (id) => `docker-compose restart ${id}`,
    // Guide: without `restart`, a service that fails starts again.
    adapt: (service) => ({ ...service, restart: service.restart ?? "on-failure" }),
  };
  const rimrockFor = (project) => ({
    name: "rimrock",
    machines: nodes,
    up: "rimrock apply -f compose.yaml --timeout 3m",
    down: `rimrock service delete /${project} --wait`,
    destroy: `rimrock service delete /${project} --volumes --wait`,
    exec: (id) => `rimrock exec /${project}/${id} --`,
    restart: (id) => `rimrock service restart /${project}/${id} --wait`,
    adapt: (service) => service,
  });

  /** One copy of the project, under one system. */
  function open(system, { file, servers, names, ports }) {
    const folder = `/srv/${system.name}/${file.name}`;
    const sh = (script) => bed.sh(`cd ${folder}; ${script}`);
    const services = structuredClone(file.services);
    const up = () => {
      const adapted = Object.entries(services).map(([id, it]) => [id, system.adapt(it)]);
      const text = stringify({ ...file, services: Object.fromEntries(adapted) });
      control.write(`${folder}/compose.yaml`, text);
      return sh(`${system.up} 2>&1`);
    };
    const inside = (id, script) => sh(`${system.exec(id)} ${script} 2>/dev/null </dev/null || :`);
    const inAll = (script) => Promise.all(servers.map((id) => inside(id, script)));
    for (const [path, mode] of Object.entries(FILES))
      control.write(`${folder}/${path}`, "first\n", mode);
    // Guide: an update restarts only the dependents with `restart: true`.
    const change = (id) => {
      services[id].environment.VERSION++;
      for (const [other, it] of Object.entries(services)) if (id in it.depends_on) change(other);
    };
    const actions = {
      up,
      write: (_, at) => inAll(`sh -c "$(cat /srv/write)" ${at}`),
      crash: ({ id }) => inside(id, "kill -USR1 1"),
      exit: ({ id }) => inside(id, "kill -USR2 1"),
      restart: ({ id }) => sh(`${system.restart(id)} 2>&1`),
      change({ id }) {
        change(id);
        return up();
      },
      async edit({ path }, at) {
        await sh(`echo edit ${at} >>${path}`);
        // Guide: a changed file restarts the services that mount it.
        for (const [id, { volumes }] of Object.entries(services))
          if (volumes.some((it) => `./${path}/`.startsWith(`${it.split(":")[0]}/`))) change(id);
        return up();
      },
      async down() {
        await sh(`${system.down} 2>&1`);
        // Guide: anonymous volumes also survive `down`.
        if (system.name === "rimrock")
          await sh(`rimrock volume list --service /${file.name} -o name | grep -e -volumes- |
            xargs -r rimrock volume delete --yes`);
        return up();
      },
    };
    const answers = (machines, hostOf, port) =>
      Promise.all(machines.map((it) => it.sh(`curl -sm 2 ${hostOf(it)}:${port} || :`)));
    /** The starts of this step are known by each process's random ID. */
    async function look(before) {
      const seen = await inAll(`sh -c "$(cat /srv/look)" - ${names.join(" ")}`);
      const state = { starts: {}, facts: {} };
      for (const [at, id] of servers.entries()) {
        const [start, ...lines] = seen[at].split("\n");
        state.starts[id] = start;
        state.facts[id] = start
          ? [start === before[id] ? "kept running" : "started", ...lines]
          : [];
      }
      const neighbor = system.name === "docker" ? nodes[0] : control;
      for (const port of ports) {
        const local = await answers(system.machines, () => "127.0.0.1", port);
        const remote = await Promise.all(
          system.machines.map(({ address }) => answers([neighbor], () => address, port)),
        );
        state.facts[port] = `local ${local.join("")}, remote ${remote.join("")}`;
      }
      return state;
    }
    return {
      act: (step, at) => actions[step.kind](step, at),
      look,
      close: () => sh(`${system.destroy} 2>&1 || :`),
    };
  }

  test.concurrent.for(seeds(4))("of seed %d", { timeout: 900_000 }, async (seed, { expect }) => {
    const project = randomProject(seed);
    const both = [docker, rimrockFor(project.file.name)].map((it) => open(it, project));
    let states = both.map(() => ({ starts: {} }));
    try {
      for (const [at, step] of project.steps.entries()) {
        await Promise.all(both.map((it) => it.act(step, at)));
        const before = states;
        // Both need a moment for a restart, and a start too many shows in the next step.
        for (let tries = 0; tries < 8; tries++) {
          await sleep(["crash", "exit"].includes(step.kind) ? 3_000 : 1_000);
          states = await Promise.all(both.map((it, index) => it.look(before[index].starts)));
          if (JSON.stringify(states[0].facts) === JSON.stringify(states[1].facts)) break;
        }
        const story = `${stringify(project.file.services)}${JSON.stringify(project.steps.slice(0, at + 1))}`;
        expect(states[1].facts, story).toEqual(states[0].facts);
        expect(states[0].facts.a, story).toContain("a");
      }
    } finally {
      await Promise.all(both.map((it) => it.close()));
    }
  });
});
