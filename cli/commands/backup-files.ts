// The commands that write a single backup to a file on this machine, and restore such a file.
import { readTextFile } from '../../shared/text/io/text-file.ts';
import { passphrase } from '../backup/io/passphrase.ts';
import { oneArgument, switchOf, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { clearProgress, printLine, showBytes, showProgress } from '../output/io/output.ts';
import { recordCopy } from '../volume/io/locations.ts';
import { backupVolume, restoreVolume } from '../volume/io/volume-file.ts';
import { DRILL, PASSPHRASE } from './stored-backups.ts';

// Imported lazily, because loading the backup format would account for a third of the startup time of `shoal --help`.
const backups = () => import('../backup/cluster.ts');

export const createClusterFile = command({
  name: 'create cluster',
  about: 'Back up the cluster state to an encrypted file (managers only)',
  takes: 'FILE',
  flags: PASSPHRASE,
  examples: ['shoal backup create cluster monday.backup --passphrase-file secret.txt'],
  async run({ engine, flags, rest }) {
    const file = oneArgument(rest, 'a file');
    const { value } = await passphrase(flags['passphrase-file'], true);
    const { clusterBackup } = await backups();
    printLine(await clusterBackup(engine, file, value, showProgress('written')));
  },
});

export const restoreClusterFile = command({
  name: 'restore cluster',
  about: 'Restore a cluster from a file, on a host that is not part of a cluster',
  takes: 'FILE',
  flags: {
    ...PASSPHRASE,
    'advertise-addr': {
      value: 'ADDRESS',
      about: 'Address advertised to other nodes',
    },
    ...DRILL,
    'ca-key': {
      value: 'FILE',
      about: 'Private key of the root CA, for a cluster with an external CA. The key is not stored',
    },
  },
  failover: 'never',
  examples: ['shoal backup restore cluster monday.backup --advertise-addr 10.0.0.1'],
  async run({ engine, flags, rest }) {
    const { clusterRestore } = await backups();
    printLine(
      await clusterRestore(
        engine,
        oneArgument(rest, 'a file'),
        () => passphrase(flags['passphrase-file'], false),
        {
          advertiseAddress: flags['advertise-addr'] ?? '',
          ...(flags.drill && { drill: true }),
          ...(flags['ca-key'] && { caKeyPem: (await readTextFile(flags['ca-key'])).text }),
        },
        showProgress('read'),
      ),
    );
  },
});

export const createVolumeFile = command({
  name: 'create volume',
  about: 'Back up a volume on this host to an archive',
  takes: 'VOLUME FILE',
  flags: {
    pause: {
      about:
        'Pause the containers that use the volume, so that the backup is consistent (default, unless the volume has the label shoal.backup=live)',
    },
    'no-pause': {
      about:
        'Copy the files while the containers keep running. This is not a backup of a running database',
    },
  },
  failover: 'never',
  examples: ['shoal backup create volume data data.tar.gz'],
  async run({ engine, flags, rest }) {
    const [name, file] = volumeAndFile(rest);
    const bytes = await backupVolume(
      engine,
      name,
      file,
      switchOf(flags, 'pause'),
      showBytes('read'),
    );
    clearProgress();
    printLine(`backed up volume ${name} (${bytes} bytes) to ${file}`);
  },
});

export const restoreVolumeFile = command({
  name: 'restore volume',
  about: 'Restore an archive into a new volume, or into an empty volume that no container uses',
  takes: 'VOLUME FILE',
  failover: 'never',
  examples: ['shoal backup restore volume data data.tar.gz'],
  async run({ engine, rest }) {
    const [name, file] = volumeAndFile(rest);
    await restoreVolume(engine, name, file, showBytes('sent'));
    clearProgress();
    printLine(`restored volume ${name} from ${file}`);
    await recordCopy(engine, name);
  },
});

function volumeAndFile([name, file, ...more]: readonly string[]): readonly [string, string] {
  if (name === undefined || file === undefined || more.length > 0) {
    throw new UsageError('this command requires exactly two arguments: a volume and a file');
  }
  return [name, file];
}
