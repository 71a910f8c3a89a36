import type { InfoJson } from '../../shared/docker/api/engine.ts';
import type { NodeJson } from '../../shared/docker/api/swarm.ts';
import { parseDuration } from '../../shared/docker/duration.ts';
import { readLocations } from '../../shared/project/resolve/volume-locations.ts';
import { oneArgument, switchOf, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Group, STALE } from '../command-line/command.ts';
import { ALLOW_DOWNTIME } from '../command-line/downtime-flag.ts';
import { updateOnce } from '../follow/io/repeat.ts';
import { printLine, printList, warn } from '../output/io/output.ts';
import { nodeRows } from '../output/rows.ts';
import { waitForDrain, waitForMovedTasks } from '../service/io/wait-for-tasks.ts';
import { waitForVolumes } from '../volume/io/follow-moves.ts';
import { setup } from './host.ts';
import { nodeAutoscale } from './node-autoscale.ts';
import { nodeDf } from './node-df.ts';
import { nodePs } from './node-ps.ts';
import {
  nodeActivate,
  nodeDemote,
  nodeInspect,
  nodeLabel,
  nodePause,
  nodePromote,
} from './node-settings.ts';
import { nodeAdd, nodeReplace } from './provision.ts';
import { nodeJoin, nodeLeave, nodeUnlock } from './swarm.ts';

/** How long a drain waits for the node's list of its data. */
const INVENTORY_MS = 3_000;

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

const DEADLINE = {
  deadline: {
    value: 'DURATION',
    about:
      'Stop the remaining tasks after this time, even if they have no replacement (default: 10m). The deadline does not stop a task whose volumes have not moved yet. It also does not stop a replica of a stateful service if the service would then be unavailable',
  },
} as const satisfies Flags;

function deadlineMs(text = '10m'): number {
  const withinMs = parseDuration(text);
  if (withinMs !== undefined) return withinMs;
  throw new UsageError(`invalid --deadline "${text}": expected a duration, for example 90s`);
}

const drain = command({
  name: 'drain',
  about:
    'Move all tasks off a node, together with their local volumes. A replacement task starts before the old task stops if the service is stateless and listens on a port or has several replicas, or if its update order is start-first',
  takes: 'NODE',
  flags: {
    ...DEADLINE,
    'keep-volumes': {
      about:
        'Leave local volumes on the node instead of moving them, for example before a reboot. The tasks that use these volumes stop, and start again when you activate the node',
    },
    'no-keep-volumes': { about: 'Move the local volumes that an earlier --keep-volumes has left' },
    ...ALLOW_DOWNTIME,
    wait: { about: 'Wait until the tasks have stopped and their replacements run' },
  },
  waits: true,
  examples: [
    'shoal node drain h2 --wait --deadline 5m',
    'shoal node drain h2 --wait --keep-volumes',
  ],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a node');
    const withinMs = deadlineMs(flags.deadline);
    const { ID, Spec } = await engine.get<NodeJson>(`/nodes/${encodeURIComponent(name)}`);
    const allowsDowntime = flags['allow-downtime'] === true;
    const { warnAboutMemory } = await import('../provision/io/preview.ts');
    const [preview] = await warnAboutMemory(engine, {
      Kind: 'removal',
      Nodes: [ID],
      TimeoutMs: INVENTORY_MS,
    });
    // A drain in progress keeps the settings that the command omits.
    const kept = Spec.Availability === 'drain' ? Spec : undefined;
    const keptUntil = flags.deadline === undefined ? kept?.DrainUntil : undefined;
    const DrainUntil = keptUntil ?? Math.round(Date.now() + withinMs);
    const keepsVolumes = switchOf(flags, 'keep-volumes') ?? kept?.KeepVolumes === true;
    const downtime = allowsDowntime && { AllowDowntime: true };
    const changes = { Availability: 'drain', DrainUntil, KeepVolumes: keepsVolumes, ...downtime };
    await updateOnce<NodeJson>(engine, `/nodes/${ID}`, {
      change: (current) => ({ ...current.Spec, ...changes }),
    });
    const locations = await readLocations(engine, { node: ID });
    const { drainLines, noDestinationLine, stayingLine, stopLines, withoutRenamed } = await import(
      '../../shared/maintenance/drain-text.ts'
    );
    if (preview !== undefined) stopLines(preview).forEach(warn);
    const { Inventory = { Items: [] } } = preview?.Loss ?? {};
    for (const line of drainLines(Inventory, { hostname: name, locations })) printLine(line);
    const isEmpty = (volume: string) =>
      preview?.Loss?.Inventory !== undefined &&
      !Inventory.Unknown &&
      Inventory.Items.every(({ Name }) => Name !== volume);
    for (const location of withoutRenamed(locations)) {
      if (location.PerNode && isEmpty(location.Volume)) continue;
      if (location.Move === undefined) printLine(stayingLine(location, keepsVolumes));
      else if (location.LacksDestination) warn(noDestinationLine(location));
      else if (!flags.wait)
        printLine(
          `volume ${location.Volume} moves to another node: keep ${name} running until "shoal node drain ${name} --wait" has finished`,
        );
    }
    if (flags.wait) {
      const blocked = await waitForVolumes(engine, ID, withinMs);
      if (blocked !== undefined) {
        const advice = blocked.needsDowntime
          ? ''
          : '. To stop the tasks in place instead, use --keep-volumes';
        throw new Error(
          `the drain has not finished: ${blocked.text}. The drain continues when the cause is fixed${advice}`,
        );
      }
      const now = await engine.get<NodeJson>(`/nodes/${ID}`);
      if (now.Spec.Availability !== 'drain') {
        throw new Error(
          `the drain was cancelled: the availability of ${name} is now ${now.Spec.Availability}`,
        );
      }
      await waitForDrain(engine, ID, withinMs);
      await waitForMovedTasks(engine, ID, withinMs);
    }
    printLine(flags.wait ? `${name} is drained` : `${name} is being drained`);
  },
});

const rm = command({
  name: 'rm',
  about: 'Drain a node, wait until its volumes have moved, and remove it from the cluster',
  takes: 'NODE',
  flags: {
    ...DEADLINE,
    force: {
      about:
        'Remove the node even if it is down, if volumes with data would be left on it, or if its tasks cannot start elsewhere',
    },
    ...ALLOW_DOWNTIME,
  },
  waits: true,
  examples: ['shoal node rm h3', 'shoal node rm root@203.0.113.3'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a node');
    const withinMs = deadlineMs(flags.deadline);
    const { removeNode } = await import('../provision/io/remove.ts');
    await removeNode(engine, name, {
      force: flags.force === true,
      allowDowntime: flags['allow-downtime'] === true,
      withinMs,
      context: engine.context,
    });
  },
});

export const node: Group = {
  name: 'node',
  about: 'Manage nodes',
  commands: [
    ls,
    nodeInspect,
    nodePs,
    nodeDf,
    nodeAdd,
    nodeLabel,
    drain,
    nodeActivate,
    nodePause,
    nodePromote,
    nodeDemote,
    rm,
    nodeReplace,
    nodeAutoscale,
    setup,
    nodeJoin,
    nodeLeave,
    nodeUnlock,
  ],
};
