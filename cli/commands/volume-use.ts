import type { NodeJson } from '../../shared/docker/api/swarm.ts';
import { isHostPath, normalizedPath } from '../../shared/model/volume/bind-paths.ts';
import { dataText } from '../../shared/model/volume/left-data.ts';
import { lookUpSources } from '../../shared/project/resolve/source-lookup.ts';
import { changeLocation, readLocations } from '../../shared/project/resolve/volume-locations.ts';
import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { hostnameOf } from '../output/hostname.ts';
import { printLine, warn } from '../output/io/output.ts';
import { queryVolume } from '../volume/io/move-volume.ts';
import { checkChosenPath, outdatedWarning, unchosenWarnings } from '../volume/move-progress.ts';
import { findNode } from '../volume/volume-move.ts';

export const use = command({
  name: 'use',
  about:
    "Choose which node's copy of a local volume or a host path the services use. Their tasks restart on that node. No copy is deleted",
  takes: 'VOLUME [NODE]',
  flags: {
    empty: {
      about:
        'Start the services with a new, empty volume. Use this flag if the node that had the volume is lost, or to give up a host path or a separate copy on a drained node',
    },
    from: {
      value: 'NODE',
      about:
        'Node that the volume is on now. Needed only if services use several copies with the same name',
    },
  },
  examples: [
    'shoal volume use shop_pgdata h2',
    'shoal volume use shop_pgdata --empty',
    'shoal volume use /srv/uploads h2',
  ],
  async run({ engine, flags, rest: [volume, name, ...more] }) {
    if (
      volume === undefined ||
      more.length > 0 ||
      (name === undefined) !== (flags.empty === true)
    ) {
      throw new UsageError('this command requires a volume, and either a node or --empty');
    }
    const before = await readLocations(
      engine,
      isHostPath(volume) ? { volume: normalizedPath(volume) } : {},
    );
    const node =
      name === undefined ? undefined : findNode(await engine.get<NodeJson[]>('/nodes'), name);
    if (node !== undefined && !isHostPath(volume)) {
      const { state, error } = await queryVolume(engine, volume, node);
      if (error !== undefined) throw new Error(`cannot query node ${hostnameOf(node)}: ${error}`);
      if (!state?.Present)
        throw new Error(`volume ${volume} not found on node ${hostnameOf(node)}`);
      if (state.MovedTo !== undefined)
        warn(outdatedWarning(volume, hostnameOf(node), state.MovedTo));
    }
    const path = before.find(({ Volume }) => isHostPath(Volume))?.Volume;
    if (node !== undefined && path !== undefined) {
      const { Nodes = [] } = await lookUpSources(engine, [path]);
      const warning = checkChosenPath(
        path,
        Nodes.find(({ ID }) => ID === node.ID),
      );
      if (warning !== undefined) warn(warning);
    }
    const change = { Action: node ? 'use' : 'empty', Node: node?.ID, From: flags.from } as const;
    const changed = await changeLocation(engine, volume, change);
    if (changed.length === 0) printLine(`services can use ${volume} again`);
    for (const { ID, Volume, NodeID, NodeName, PerNode, Services } of changed) {
      const data = dataText(Volume);
      const old = before.find((one) => one.ID === ID && one.NodeID !== NodeID);
      const others = before.filter((one) => one.Volume === Volume && one.NodeID !== NodeID);
      const names = others.flatMap((one) => one.NodeName || []).join(', ');
      if (node && PerNode) {
        const now = `services use ${data} on ${NodeName}, and a replica moves there unless one already runs there`;
        printLine(names ? `${now}. The other copies remain on ${names}` : now);
        continue;
      }
      const isOneOfSeveral = before.some((one) => one.Volume === Volume && one.ID !== ID);
      if (!node && old && (old.PerNode || isOneOfSeveral)) {
        printLine(`the replicas continue without the copy of ${data} on ${old.NodeName}`);
        continue;
      }
      if (node && Services.length === 0) {
        printLine(
          `${data} on ${NodeName} is the current copy, but no task moves there, because no service is tied to it`,
        );
        continue;
      }
      const empty = isHostPath(Volume)
        ? `services use ${data} on whichever node their tasks start, with the files that it has there`
        : `${data} starts empty`;
      const now = node ? `services use ${data} on ${NodeName}` : empty;
      if (old?.NodeName) printLine(`${now}; the previous copy remains on ${old.NodeName}`);
      else printLine(node && names ? `${now}. The other copies remain on ${names}` : now);
    }
    if (node) unchosenWarnings(before, changed).forEach(warn);
  },
});
