/** The rows of `scenarios.ts` for fleets. */

const FLEET = { name: "cloud", max: 2, min: 1, resources: "cpus:8;mem:16384", discardOutput: true };

/** A runner whose commands work, unless the fields of `it.runner` say otherwise. */
function startRunner(it, faults = {}): void {
  const runner = { spec: {}, ...faults, machines: new Map(), failed: [] };
  it.runner = runner;
  const call = async () => {
    it.after(10_000, () => void call().catch(() => {}));
    if (runner.isSilent) return;
    const listed = runner.failsList ? undefined : [...runner.machines.keys()];
    const report = { ...FLEET, ...runner.spec, listed, failed: runner.failed.splice(0) };
    const sync_fleets = { json: JSON.stringify({ fleets: [report] }) };
    const input = { type: "OWN_CALL", call: { type: "SYNC_FLEETS", sync_fleets } };
    const { reply } = await it.cluster.plane.cluster.master.apply({}, input);
    for (const { name } of runner.failsStop ? [] : reply.stop) runner.machines.delete(name);
    for (const { name } of reply.start) {
      if (runner.failsStart) runner.failed.push(name);
      else
        runner.machines.set(
          name,
          runner.neverJoins ? undefined : it.cluster.startAgent({ hostname: name }),
        );
    }
  };
  void call();
}

const broken = (faults, seconds = 0) => ({
  inflict: (it) => startRunner(it, faults),
  seconds,
  repair: (it) =>
    Object.assign(
      it.runner,
      Object.fromEntries(Object.keys(faults).map((key) => [key, undefined])),
    ),
});
const later = (change, repair, seconds) => ({
  async inflict(it) {
    startRunner(it);
    await it.cluster.advance(20_000);
    change(it.runner);
  },
  seconds,
  repair: (it) => repair(it.runner),
});
const machineOf = ({ machines }) => [...machines.values()][0];

export const FLEET_SCENARIOS = {
  "fleet.silent": later(
    (runner) => Object.assign(runner, { isSilent: true }),
    (runner) => Object.assign(runner, { isSilent: false }),
    150,
  ),
  "fleet.start_failing": broken({ failsStart: true }),
  "fleet.not_joining": broken({ neverJoins: true }, 600),
  "fleet.list_failing": broken({ failsList: true }, 150),
  "fleet.stop_failing": later(
    (runner) => Object.assign(runner, { failsStop: true, spec: { min: 0, idleSeconds: 0 } }),
    (runner) => Object.assign(runner, { failsStop: false }),
    600,
  ),
  "fleet.unreachable": later(
    (runner) => machineOf(runner).disconnect(),
    (runner) => machineOf(runner).reconnect(),
    150,
  ),
  "fleet.smaller": broken({ spec: { resources: "cpus:16;mem:16384" } }),
};
