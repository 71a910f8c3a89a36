import { imageListFor, parseImageListName } from '../../shared/backups/image-names.ts';
import {
  backupName,
  type NamedBackup,
  newestBackups,
  parseBackupName,
  type StoredFile,
} from '../../shared/backups/names.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import { messageOf } from '../../shared/errors.ts';
import { readLocations } from '../../shared/project/resolve/volume-locations.ts';
import { readTextFile } from '../../shared/text/io/text-file.ts';
import { printable } from '../../shared/text/text.ts';
import { readCoverage } from '../backup/io/coverage.ts';
import { passphrase } from '../backup/io/passphrase.ts';
import type { ReviewOptions } from '../backup/io/review-restore.ts';
import { timeText } from '../backup/recovery/point-in-time.ts';
import type { Retention } from '../backup/retention-text.ts';
import { oneArgument, UsageError } from '../command-line/arguments.ts';
import { command, type Flags } from '../command-line/command.ts';
import { type Engine, EngineError } from '../engine/io/engine.ts';
import {
  clearProgress,
  printLine,
  printList,
  showBytes,
  showProgress,
  warn,
} from '../output/io/output.ts';

export const PASSPHRASE = {
  'passphrase-file': {
    value: 'FILE',
    about:
      'Read the passphrase from the first line of a file (default: $SHOAL_PASSPHRASE, or prompt)',
  },
} as const satisfies Flags;

export const SOURCE = {
  from: {
    value: 'TARGET',
    about:
      'Location of the backups: an absolute path on this machine, s3://BUCKET/PREFIX or restic:REPOSITORY (default: the destination of the scheduled backups)',
  },
  endpoint: { value: 'URL', about: 'URL of the S3 endpoint' },
  region: { value: 'REGION', about: 'S3 region (default: us-east-1)' },
  'credentials-file': {
    value: 'FILE',
    about:
      'File that contains an S3 access key as ID:KEY, an AWS credentials file, or the credentials of a restic repository (default for S3: $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY)',
  },
  profile: { value: 'NAME', about: 'Profile to use in the credentials file (default: default)' },
  'virtual-hosted': { about: 'Address the bucket as BUCKET.ENDPOINT instead of ENDPOINT/BUCKET' },
  'ca-file': {
    value: 'FILE',
    about: 'CA certificates of the S3 server or restic REST server, in PEM format',
  },
  ...PASSPHRASE,
} as const satisfies Flags;

export const DRILL = {
  drill: {
    about:
      'Restore the cluster as an isolated test copy, which does not connect to the external systems that the original cluster uses',
  },
} as const satisfies Flags;

type SourceFlags = Readonly<
  { [Name in Exclude<keyof typeof SOURCE, 'virtual-hosted'>]?: string | undefined } & {
    'virtual-hosted'?: boolean | undefined;
  }
>;

/** Opens the target that the flags or the schedule name. Its `passphrase` prompts at most once. */
export async function sourceOf(engine: Engine, flags: SourceFlags) {
  const schedule = flags.from === undefined ? await scheduleOf(engine) : undefined;
  // Imported lazily, like the backup format, to keep the startup of other commands fast.
  const { openSource } = await import('../backup/io/backup-source.ts');
  // The directory of the schedule is on the managers.
  const server = schedule !== undefined && engine.isRemote ? engine : undefined;
  let given: ReturnType<typeof passphrase> | undefined;
  const passphraseOnce = () => {
    given ??= passphrase(flags['passphrase-file'], false);
    return given;
  };
  const source = await openSource(
    {
      target: flags.from ?? schedule?.Target ?? '',
      endpoint: flags.endpoint ?? schedule?.Endpoint ?? '',
      region: flags.region ?? schedule?.Region ?? '',
      virtualHosted: flags['virtual-hosted'] || schedule?.VirtualHosted === true,
      credentialsProfile: flags.profile ?? '',
      credentialsFile: flags['credentials-file'],
      caFile: flags['ca-file'],
      passphrase: async () => (await passphraseOnce()).value,
    },
    server,
  );
  return { ...source, passphrase: passphraseOnce };
}

async function scheduleOf(engine: Engine): Promise<BackupJson> {
  const schedule = await engine
    .get<BackupJson>('/cluster/backup-schedule')
    .catch((error: unknown) => {
      throw new Error(
        `--from is required, because the schedule cannot be read: ${messageOf(error)}`,
      );
    });
  if (schedule.Target === '')
    throw new UsageError('--from is required, because no backups are scheduled');
  return schedule;
}

function namedBackup(name: string): NamedBackup {
  const backup = name.includes('/') ? undefined : parseBackupName(name);
  if (backup === undefined)
    throw new UsageError(`"${name}" is not the name of a backup: see "shoal backup ls"`);
  return backup;
}

export const ls = command({
  name: 'ls',
  about:
    'List the stored backups, each with the reason why the retention rules keep it. With --from, the command works without a cluster, but does not show the reasons',
  flags: { ...SOURCE, volume: { value: 'VOLUME', about: 'List only the backups of this volume' } },
  examples: [
    'shoal backup ls',
    'shoal backup ls --from s3://backups/shoal --endpoint https://s3.example --credentials-file keys.txt',
  ],
  async run({ engine, flags }) {
    const source = await sourceOf(engine, flags);
    const names = (await source.list()).sort();
    const retention =
      flags.from === undefined ? await readRetention(engine, await source.files()) : undefined;
    const imageLists = new Map(
      names
        .flatMap((name) => parseImageListName(name) ?? [])
        .map(({ name, clusterId, atMs }) => [backupName(clusterId, atMs), name]),
    );
    const records =
      flags.volume === undefined || flags.from !== undefined
        ? []
        : await readLocations(engine, { volume: flags.volume });
    const selected = [flags.volume, ...records.flatMap(({ FormerVolumes = [] }) => FormerVolumes)];
    const found = names
      .flatMap((name) => parseBackupName(name) ?? [])
      .filter(({ volume }) => flags.volume === undefined || selected.includes(volume))
      .sort(
        (a, b) =>
          a.volume.localeCompare(b.volume) ||
          a.clusterId.localeCompare(b.clusterId) ||
          a.atMs - b.atMs,
      )
      .map(({ name, clusterId, volume, node, atMs }) => ({
        Name: name,
        ClusterID: clusterId,
        Volume: volume,
        Node: node,
        Images: imageLists.get(name) ?? '',
        Time: timeText(atMs),
        Retention: retention?.get(name),
      }));
    printList(flags, found, {
      headings: ['TIME', 'CONTENT', 'NODE', 'NAME', ...(retention ? ['RETENTION'] : [])],
      rows: found.map(({ Time, Volume, Node, Name, Images, Retention }) => [
        Time,
        Volume === '' ? `cluster${Images && ' and images'}` : `volume ${Volume}`,
        Node || '-',
        Name,
        ...(retention
          ? [Retention ? `${Retention.Kept ? 'kept' : 'expired'}: ${Retention.Reason}` : '-']
          : []),
      ]),
    });
  },
});

async function readRetention(
  engine: Engine,
  files: readonly StoredFile[],
): Promise<Map<string, Retention>> {
  const schedule = await scheduleOf(engine);
  const isOfVolume = ({ name }: StoredFile) => Boolean(parseBackupName(name)?.volume);
  const overview = files.some(isOfVolume) ? await readCoverage(engine) : undefined;
  for (const warning of overview?.Warnings ?? []) warn(warning);
  const known = overview?.HostPaths ? files : files.filter((file) => !isOfVolume(file));
  const { retentionOf } = await import('../backup/retention-text.ts');
  return retentionOf(known, schedule, overview?.Volumes ?? [], Date.now());
}

export const verify = command({
  name: 'verify',
  about:
    'Read and check stored backups. By default, the command checks the newest backup of the cluster, including its images, and the newest backup of each volume',
  takes: '[BACKUP...]',
  flags: { ...SOURCE, all: { about: 'Check all stored backups, instead of only the newest ones' } },
  examples: ['shoal backup verify', 'shoal backup verify --all --from /mnt/backups'],
  async run({ engine, flags, rest }) {
    if (flags.all && rest.length > 0)
      throw new UsageError('--all cannot be combined with the names of backups');
    let backups = rest.map(namedBackup);
    const source = await sourceOf(engine, flags);
    const needsListing = rest.length === 0 || backups.some(({ volume }) => volume === '');
    const names = needsListing ? (await source.list()).sort() : [];
    if (rest.length === 0) {
      const stored = names.flatMap((name) => parseBackupName(name) ?? []);
      backups = flags.all ? stored : newestBackups(stored, Date.now());
    }
    if (backups.length === 0) throw new Error('the target contains no backups');
    const { value } = await source.passphrase();
    const { verifyBackup } = await import('../../shared/backups/io/verify-backup.ts');
    const { verifyImages } = await import('../../shared/backups/io/verify-images.ts');
    const checks = new Map<string, () => Promise<void>>();
    const intact = new Set<string>();
    for (const backup of backups) {
      checks.set(backup.name, async () =>
        verifyBackup(backup, await source.read(backup.name), value, source.holdsTar),
      );
      const images = backup.volume === '' ? imageListFor(names, backup) : undefined;
      if (images) checks.set(images.name, () => verifyImages(images, source.read, value, intact));
    }
    let failed = 0;
    for (const [name, check] of checks) {
      try {
        await check();
        printLine(printable(`ok      ${name}`));
      } catch (error) {
        failed++;
        printLine(printable(`FAILED  ${name}: ${messageOf(error)}`));
      }
    }
    if (failed > 0) throw new Error(`${failed} of ${checks.size} backups failed the check`);
  },
});

export const restore = command({
  name: 'restore',
  about:
    'Restore a cluster with its images, or a volume, from a stored backup. Existing data is never deleted',
  takes: 'BACKUP...',
  flags: {
    ...SOURCE,
    replace: {
      about:
        'Restore over the content of existing local volumes. The tasks that use the volumes stop, and start again with the restored data. The previous content is kept, and "volume revert" brings it back',
    },
    stack: {
      value: 'STACK',
      about:
        'With --replace, restore all volumes of this stack, using the volume backups that were taken in the same backup run as BACKUP',
    },
    volume: {
      value: 'VOLUME',
      about:
        'Volume to restore into. It must be new or empty, unless you pass --replace (default: the original name)',
    },
    node: {
      value: 'NODE',
      about:
        'Node on which to restore a local volume (default: this host. With --replace, the default is the node that has the volume)',
    },
    yes: { short: 'y', about: 'Do not ask before restoring the volumes of services' },
    'allow-shared-volumes': {
      about: 'With --stack or --volume, also restore into a volume that belongs to another stack',
    },
    output: {
      value: 'FILE',
      about:
        "Write the files of a volume's backup to a new .tar.gz archive, instead of restoring them into a volume",
    },
    'images-only': {
      about:
        'Do not restore the cluster, but only load the images and the uploaded project files from a cluster backup onto this host',
    },
    'advertise-addr': {
      value: 'ADDRESS',
      about: 'Address that a restored cluster advertises to other nodes',
    },
    ...DRILL,
    'ca-key': {
      value: 'FILE',
      about: 'Private key of the root CA, for a cluster with an external CA',
    },
  },
  failover: 'never',
  waitsWith: 'replace',
  examples: [
    'shoal backup restore shoal-k3x9-20260105T030000Z.backup --from /mnt/backups --advertise-addr 10.0.0.1',
    'shoal backup restore shoal-volume-k3x9-pgdata-20260105T030000Z.backup --volume pgdata2',
    'shoal backup restore shoal-k3x9-20260105T030000Z.backup --stack shop --replace',
  ],
  async run({ engine, flags, rest }) {
    if (flags.replace) return replace(engine, flags, rest.map(namedBackup));
    if (flags.stack !== undefined) throw new UsageError('--stack requires --replace');
    const name = oneArgument(rest, 'the name of a backup');
    const backup = namedBackup(name);
    const { volume, node, output, 'advertise-addr': address, 'ca-key': caKey, drill } = flags;
    if (backup.volume === '' ? (volume ?? node ?? output) : (address ?? caKey ?? drill)) {
      throw new UsageError(
        '--volume, --node and --output apply only to the backup of a volume, and --advertise-addr, --ca-key and --drill only to that of a cluster',
      );
    }
    if (output && (volume ?? node))
      throw new UsageError('--output cannot be combined with --volume or --node');
    if (flags['images-only'] && (backup.volume || address || caKey || drill)) {
      throw new UsageError(
        '--images-only applies only to the backup of a cluster, and cannot be combined with --advertise-addr, --ca-key or --drill',
      );
    }
    const source = await sourceOf(engine, flags);
    const given = await source.passphrase();
    const secret = async () => given;
    const { restoreVolumeBackup, withDownload } = await import('../backup/io/restore.ts');
    if (backup.volume === '') {
      const { clusterRestore } = await import('../backup/cluster.ts');
      const options = {
        advertiseAddress: address ?? '',
        ...(drill && { drill }),
        ...(caKey && { caKeyPem: (await readTextFile(caKey)).text }),
      };
      if (!flags['images-only']) {
        printLine(
          await withDownload(source, name, (file) =>
            clusterRestore(engine, file, secret, options, showProgress('read')),
          ),
        );
      }
      const { loadBackupImages } = await import('../backup/io/load-images.ts');
      const count = await loadBackupImages(engine, source, backup, given.value);
      if (count === 0 && flags['images-only']) printLine(`${name} has no images`);
      return;
    }
    if (output === undefined) {
      const { reviewRestore } = await import('../backup/io/review-restore.ts');
      const options = {
        stack: undefined,
        own: { source, passphrase: given.value },
        consent: flags,
      };
      const wanted = [{ backup, Volume: volume ?? backup.volume, Node: node }];
      await reviewRestore(engine, wanted, options, false);
    }
    const from = { source, name, volume: backup.volume, passphrase: given.value };
    const mustExist = backup.node === '' && volume === undefined;
    const to =
      output === undefined
        ? { volume: volume ?? backup.volume, node, mustExist }
        : { file: output };
    const result = await restoreVolumeBackup(engine, from, to, showBytes('read')).catch(
      (error: unknown) => {
        // Only the present content or its containers can conflict with the restore of a local volume.
        if (!(error instanceof EngineError) || error.status !== 409 || backup.node === '')
          throw error;
        const target = [volume && `--volume ${volume}`, node && `--node ${node}`].filter(Boolean);
        const command = ['shoal backup restore', name, '--replace', ...target].join(' ');
        throw new Error(
          `${error.message}\nTo set the present content aside instead, run "${command}"`,
        );
      },
    );
    clearProgress();
    printLine(result);
  },
});

type ReplaceFlags = SourceFlags &
  ReviewOptions['consent'] &
  Readonly<Partial<Record<'stack' | 'volume' | 'node', string | undefined>>>;

async function replace(
  engine: Engine,
  flags: ReplaceFlags & Readonly<Record<string, unknown>>,
  backups: readonly NamedBackup[],
): Promise<void> {
  const { stack, volume, node } = flags;
  const other = ['output', 'images-only', 'advertise-addr', 'drill', 'ca-key'].find(
    (name) => flags[name],
  );
  if (other !== undefined) throw new UsageError(`--replace cannot be combined with --${other}`);
  if (backups.length === 0) throw new UsageError('this command requires the name of a backup');
  if ((stack ?? volume) !== undefined && (backups.length > 1 || (stack && volume)))
    throw new UsageError('--stack and --volume each require one backup, and cannot be combined');
  if (stack === undefined && backups.some((one) => one.volume === ''))
    throw new UsageError(
      "--replace restores volumes: name their backups, or add --stack STACK for all of a stack's volumes",
    );
  // The leader has the target and the passphrase of the schedule.
  const source = Object.keys(SOURCE).some((name) => flags[name]) && (await sourceOf(engine, flags));
  const own = source ? { source, passphrase: (await source.passphrase()).value } : undefined;
  const { restoreInPlace } = await import('../backup/io/replace.ts');
  await restoreInPlace(engine, backups, { stack, volume, node, own, consent: flags });
}
