import type { VolumeOverviewJson } from '../../shared/docker/api/volume-overview.ts';
import {
  listedCopies,
  listedVolumes,
  replacedCopies,
  replacedText,
  replacingNames,
} from '../../shared/volumes/listing.ts';
import { volumeTexts } from '../../shared/volumes/row-text.ts';
import { coverageCells } from '../backup/coverage-text.ts';
import { oneArgument, UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import { ALLOW_DOWNTIME } from '../command-line/downtime-flag.ts';
import {
  clearProgress,
  inform,
  printLine,
  printList,
  showBytes,
  warn,
} from '../output/io/output.ts';
import { untilStopped } from '../output/io/until-stopped.ts';
import { withVolumeNames } from '../project/io/short-names.ts';
import { moveVolume } from '../volume/io/move-volume.ts';
import { create, detach, expand, inspect, promote, rm, update } from './cluster-volume.ts';
import { empty, revert } from './volume-replace.ts';
import { snapshot } from './volume-snapshot.ts';
import { use } from './volume-use.ts';

const ls = command({
  name: 'ls',
  about: 'List the volumes of all nodes with their size, location, health, service and last backup',
  flags: {
    all: {
      short: 'a',
      about:
        'List each copy in its own row, including the outdated ones. JSON always has all copies',
    },
    cluster: { about: 'List only replicated and CSI volumes, including the outdated ones' },
  },
  examples: ['shoal volume ls', 'shoal volume ls --all', 'shoal volume ls --cluster --format json'],
  async run({ engine, flags }) {
    const path = `/cluster/volumes?backups=1${flags.cluster ? '&cluster=1' : ''}`;
    const { Volumes, Warnings, OmitsLocal } = await engine.get<VolumeOverviewJson>(path);
    const listsCopies = flags.all || flags.cluster || flags.format === 'json';
    printList(flags, Volumes, {
      headings: [
        'NAME',
        'DRIVER',
        'SIZE',
        'USED',
        'NODES',
        'HEALTH',
        'SERVICE',
        'SOURCE',
        'LAST BACKUP',
      ],
      rows: (listsCopies ? listedCopies : listedVolumes)(Volumes).map(({ summary: row, nodes }) => {
        const { size, used, health } = volumeTexts(row);
        return [
          row.Name,
          row.Driver,
          size,
          used,
          nodes,
          row.Message === '' ? health : `${health}: ${row.Message}`,
          ...coverageCells(row, Date.now()),
        ];
      }),
    });
    const replaced = listsCopies ? [] : replacedCopies(Volumes);
    if (replaced.length > 0)
      inform(
        `not listed: ${replacedText(replaced)}, from moves, renames and restores. "shoal volume ls --all" lists them.\nTo delete them, run "shoal volume rm --outdated ${replacingNames(replaced).join(' ')}"`,
      );
    for (const warning of Warnings) warn(warning);
    if (OmitsLocal && !flags.cluster)
      warn(
        'local volumes are not listed, because that requires the hosts permission. "shoal node df" shows those in your scope',
      );
  },
});

const move = command({
  name: 'move',
  about:
    'Move a local volume to another node, together with the tasks that use it and the other local volumes of those tasks',
  takes: 'VOLUME',
  flags: {
    to: { value: 'NODE', about: 'Destination node (required)' },
    from: { value: 'NODE', about: 'Source node, if several nodes have a volume with this name' },
    'remove-source': { about: 'Remove the volume from the source node after the move' },
    ...ALLOW_DOWNTIME,
  },
  waits: true,
  examples: ['shoal volume move data --to h2', 'shoal volume move data --from h1 --to h2'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a volume');
    if (flags.to === undefined)
      throw new UsageError('--to is required: specify the destination node');
    const { to, from, 'allow-downtime': allowDowntime } = flags;
    const wanted = {
      volume: name,
      to,
      from,
      allowDowntime,
      removeSource: flags['remove-source'] === true,
    };
    const { services, idle, ...moved } = await untilStopped(
      { note: 'stopping', reason: `interrupted: volume ${name} was not moved` },
      (signal) => moveVolume(engine, wanted, showBytes('copied'), signal),
    );
    clearProgress();
    for (const each of moved.volumes) printLine(`moved volume ${each} to ${moved.to}`);
    for (const service of services) printLine(`service ${service} resumes on ${moved.to}`);
    for (const service of idle) {
      const bind = `docker service update --constraint-add node.hostname==${moved.to} ${service}`;
      printLine(
        `service ${service} has no tasks and can later start on any node: to pin it, run "${bind}"`,
      );
    }
    if (!wanted.removeSource) printLine(`the original volume remains on ${moved.from}`);
  },
});

export const volume: Group = {
  name: 'volume',
  about: 'Manage volumes',
  commands: [
    ls,
    create,
    ...[inspect, update, rm, expand, snapshot, move, use, empty, revert, detach, promote].map(
      (each) => withVolumeNames(each),
    ),
  ],
};
