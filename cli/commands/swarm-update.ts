import { sleep } from '../../shared/clock.ts';
import type { NodeJson } from '../../shared/docker/api/swarm.ts';
import { ShoalError } from '../../shared/errors.ts';
import { systemClock } from '../../shared/io/system.ts';
import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { printLine, printNote } from '../output/io/output.ts';

type SwarmSpec = Readonly<{ Version: Readonly<{ Index: number }>; Spec: object }>;

const POLL_MS = 250;
const SWITCH_TIMEOUT_MS = 120_000;

export const update = command({
  name: 'update',
  about: 'Turn the encrypted mesh on or off, and wait until all nodes have switched',
  flags: {
    mesh: { about: 'Encrypt the traffic between nodes with a WireGuard mesh' },
    'no-mesh': { about: 'Turn the mesh off' },
  },
  examples: ['shoal swarm update --mesh', 'shoal swarm update --no-mesh'],
  async run({ engine, flags }) {
    const isEnabled = flags.mesh === true;
    if (!isEnabled && !flags['no-mesh'])
      throw new UsageError('"swarm update" requires --mesh or --no-mesh');
    const { Version, Spec } = await engine.getForUpdate<SwarmSpec>('/swarm');
    await engine.post(`/swarm/update?version=${Version.Index}`, {
      ...Spec,
      Mesh: { Enabled: isEnabled },
    });
    await awaitSwitch(engine, isEnabled);
    printLine(isEnabled ? 'All traffic between nodes uses the mesh.' : 'The mesh is off.');
  },
});

/** Waits for the nodes that are not down. The managers continue the switch if this command ends early. */
async function awaitSwitch(engine: Engine, isEnabled: boolean): Promise<void> {
  const untilMs = systemClock.monotonicMs() + SWITCH_TIMEOUT_MS;
  printNote('Waiting for the nodes to switch\n');
  for (;;) {
    const pending = (await engine.get<readonly NodeJson[]>('/nodes')).filter(
      ({ Status: { State, Mesh } }) =>
        State === 'ready' && (isEnabled ? Mesh?.Phase !== 'enforced' : Mesh !== undefined),
    );
    if (pending.length === 0) return;
    if (systemClock.monotonicMs() > untilMs) {
      const problems = pending.flatMap(({ Description, Status: { Mesh } }) => {
        const problem = isEnabled ? Mesh?.MeshProblem : Mesh?.UnderlayProblem;
        return problem === undefined ? [] : `node ${Description.Hostname} ${problem}`;
      });
      const why = problems.join('; ') || `${pending.length} nodes have not completed it`;
      throw new ShoalError(
        'failed-precondition',
        `the switch is still in progress: ${why}. It continues once that is fixed. To cancel it, run "shoal swarm update ${isEnabled ? '--no-mesh' : '--mesh'}"`,
      );
    }
    await sleep(systemClock, POLL_MS);
  }
}
