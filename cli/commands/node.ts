import type { InfoJson } from '../../shared/docker/api/engine.ts';
import type { NodeJson } from '../../shared/docker/api/swarm.ts';
import { parseDuration } from '../../shared/docker/duration.ts';
import { oneArgument, UsageError } from '../command-line/arguments.ts';
import { command, type Group, STALE } from '../command-line/command.ts';
import { printLine, printList } from '../output/io/output.ts';
import { nodeRows } from '../output/rows.ts';
import { waitForDrain } from '../service/io/wait-for-tasks.ts';

const ls = command({
  name: 'ls',
  about: 'List the nodes in the cluster (* marks the current node)',
  flags: STALE,
  examples: ['shoal node ls', 'shoal node ls --stale'],
  async run({ engine, flags }) {
    const [nodes, { Swarm }] = await Promise.all([
      engine.get<NodeJson[]>('/nodes'),
      engine.get<InfoJson>('/info'),
    ]);
    printList(flags, nodes, nodeRows(nodes, Swarm.NodeID));
  },
});

const drain = command({
  name: 'drain',
  about:
    'Move all tasks off a node. Services with the update order start-first start their replacements first',
  takes: 'NODE',
  flags: {
    deadline: {
      value: 'DURATION',
      about:
        'Stop the remaining tasks after this time, even if they have no replacement (default: 10m)',
    },
    wait: { about: 'Wait until the node has no tasks, and show the progress' },
  },
  examples: ['shoal node drain h2 --wait --deadline 5m'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a node');
    const withinMs = parseDuration(flags.deadline ?? '10m');
    if (withinMs === undefined) {
      throw new UsageError(
        `invalid --deadline "${flags.deadline}": expected a duration, for example 90s`,
      );
    }
    const { ID, Spec, Version } = await engine.get<NodeJson>(`/nodes/${encodeURIComponent(name)}`);
    const DrainUntil = Math.round(Date.now() + withinMs);
    const spec = { ...Spec, Availability: 'drain', DrainUntil };
    await engine.post(`/nodes/${ID}/update?version=${Version.Index}`, spec);
    if (flags.wait) await waitForDrain(engine, ID, withinMs);
    printLine(flags.wait ? `${name} is drained` : `${name} is being drained`);
  },
});

export const node: Group = {
  name: 'node',
  about: 'Manage nodes',
  commands: [ls, drain],
};
