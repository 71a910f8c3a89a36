import { one, UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import { clearProgress, printLine, showBytes } from '../output/io/output.ts';
import { untilStopped } from '../output/io/until-stopped.ts';
import { moveVolume } from '../volume/io/move-volume.ts';
import { backupVolume, restoreVolume } from '../volume/io/volume-file.ts';

const backup = command({
  name: 'backup',
  about: 'Write the files of a volume of this host to a file',
  takes: 'VOLUME FILE',
  flags: { pause: { about: 'Pause the containers that use the volume meanwhile' } },
  examples: ['shoal volume backup data data.tar.gz --pause'],
  async run({ engine, flags, rest }) {
    const [name, file] = two(rest);
    const bytes = await backupVolume(engine, name, file, flags.pause === true, showBytes('read'));
    clearProgress();
    printLine(`${bytes} bytes of volume ${name} are in ${file}`);
  },
});

const restore = command({
  name: 'restore',
  about: 'Make a volume of such a file, or fill an empty one that no container has',
  takes: 'VOLUME FILE',
  examples: ['shoal volume restore data data.tar.gz'],
  async run({ engine, rest }) {
    const [name, file] = two(rest);
    await restoreVolume(engine, name, file, showBytes('sent'));
    clearProgress();
    printLine(`volume ${name} is as it was in ${file}`);
  },
});

const move = command({
  name: 'move',
  about: 'Copy a volume to another node, and have the services that use it go on there',
  takes: 'VOLUME',
  flags: {
    to: { value: 'NODE', about: 'Where it shall be' },
    from: { value: 'NODE', about: 'Where it is, if several nodes have one of that name' },
    'remove-source': { about: 'Remove it at the old place afterwards' },
  },
  examples: ['shoal volume move data --to h2', 'shoal volume move data --from h1 --to h2'],
  async run({ engine, flags, rest }) {
    const name = one(rest, 'a volume');
    if (flags.to === undefined) throw new UsageError('say where it shall be: --to NODE');
    const { to, from } = flags;
    const wanted = { volume: name, to, from, removeSource: flags['remove-source'] === true };
    const { services, idle, ...moved } = await untilStopped(
      { note: 'stopping', reason: `stopped: volume ${name} stays where it was` },
      (signal) => moveVolume(engine, wanted, showBytes('copied'), signal),
    );
    clearProgress();
    printLine(`volume ${name} is on ${moved.to}`);
    for (const service of services) printLine(`${service} goes on there`);
    for (const service of idle) {
      const bind = `docker service update --constraint-add node.hostname==${moved.to} ${service}`;
      printLine(`${service} has no tasks now, and may start on any node: bind it by "${bind}"`);
    }
    if (!wanted.removeSource) printLine(`${moved.from} still has the old files`);
  },
});

function two([name, file, ...more]: readonly string[]): readonly [string, string] {
  if (name === undefined || file === undefined || more.length > 0) {
    throw new UsageError('give a volume and a file');
  }
  return [name, file];
}

export const volume: Group = {
  name: 'volume',
  about: "Back up and restore a host's volumes, and move them to others",
  commands: [backup, restore, move],
};
