import { SUSPENDED_TEXT, shrunkText, unremovedText } from '../../shared/backups/messages.ts';
import { changeSchedule, DEFAULT_KEEP_COUNT } from '../../shared/backups/schedule-change.ts';
import { backupProblems, settingLines } from '../../shared/backups/status-lines.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import { parseDuration } from '../../shared/docker/duration.ts';
import { printable } from '../../shared/text/text.ts';
import { backupText } from '../backup/backup.ts';
import { coverageWarnings, omittedLines } from '../backup/coverage-text.ts';
import { readCoverage } from '../backup/io/coverage.ts';
import { runBackup, runPrune } from '../backup/io/run-backup.ts';
import { changeRecovery, readRecovery } from '../backup/recovery/io/progress.ts';
import { oneArgument, positiveInteger, switchOf, UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { readProblems } from '../engine/io/problems.ts';
import { exitWith, printLine, printOutput, warn } from '../output/io/output.ts';
import { withVolumeNames } from '../project/io/short-names.ts';
import {
  createClusterFile,
  createVolumeFile,
  restoreClusterFile,
  restoreVolumeFile,
} from './backup-files.ts';
import { recover } from './recover.ts';
import { ls, restore, verify } from './stored-backups.ts';

const PATH = '/cluster/backup-schedule';
const DAY_MS = 24 * 3600_000;

const schedule = command({
  name: 'schedule',
  about:
    'Back up the cluster state and its volumes on a cron schedule, or change that schedule. Settings that you omit keep their values, and an empty value such as --verify="" clears a setting',
  takes: '[SCHEDULE]',
  flags: {
    to: {
      value: 'TARGET',
      about:
        'Backup destination: a directory that exists on every manager, s3://BUCKET/PREFIX or restic:REPOSITORY (required for a new schedule)',
    },
    'passphrase-secret': {
      value: 'SECRET',
      about: 'Secret that contains the passphrase for encrypting backups',
    },
    endpoint: { value: 'URL', about: 'URL of the S3 endpoint' },
    region: { value: 'REGION', about: 'S3 region (default: us-east-1)' },
    'credentials-secret': {
      value: 'SECRET',
      about:
        'Secret that contains an S3 access key as ID:KEY, an AWS credentials file, or the credentials of a restic repository',
    },
    profile: { value: 'NAME', about: 'Profile to use in the credentials file (default: default)' },
    'virtual-hosted': { about: 'Address the bucket as BUCKET.ENDPOINT instead of ENDPOINT/BUCKET' },
    'no-virtual-hosted': { about: 'Address the bucket as ENDPOINT/BUCKET (default)' },
    'ca-secret': {
      value: 'SECRET',
      about:
        'Secret that contains the CA certificates of the S3 server or restic REST server, in PEM format',
    },
    'time-zone': {
      value: 'ZONE',
      about: 'Time zone of the schedule, for example Europe/Berlin (default: UTC)',
    },
    keep: {
      value: 'NUMBER',
      about: `Maximum number of backups to keep, or "all" (default: ${DEFAULT_KEEP_COUNT}, unless a new schedule has --keep-days)`,
    },
    'keep-days': {
      value: 'DAYS',
      about: 'Remove backups that are older than this number of days, or "all" for no limit',
    },
    'all-volumes': {
      about:
        'Back up all volumes that hold data, including volumes that later deployments create. Host paths are not volumes (default, unless a new schedule has --stack, --volume or --labeled-volumes)',
    },
    'no-all-volumes': {
      about: 'Back up only the volumes that --stack, --volume and --labeled-volumes select',
    },
    stack: {
      value: 'STACK',
      many: true,
      about:
        'Also back up all volumes of this stack that hold data, including volumes that later deployments create',
    },
    'stack-rm': { value: 'STACK', many: true, about: 'Remove a --stack from the schedule' },
    exclude: {
      value: 'VOLUME',
      many: true,
      about:
        'Do not back up this volume. Give the volume\'s name, or SERVICE:SOURCE with the service and the source that "shoal volume ls" shows',
    },
    'exclude-rm': { value: 'VOLUME', many: true, about: 'Remove an --exclude from the schedule' },
    volume: {
      value: 'VOLUME[:live]',
      many: true,
      about:
        'Also back up the volumes with this name. Their containers are paused while the files are copied, unless you add :live',
    },
    'volume-rm': { value: 'VOLUME', many: true, about: 'Remove a --volume from the schedule' },
    'labeled-volumes': {
      about: 'Also back up the volumes with the label shoal.backup=pause or shoal.backup=live',
    },
    'no-labeled-volumes': { about: 'Do not select volumes by their label (default)' },
    verify: {
      value: 'SCHEDULE',
      about: 'Read and check the newest backups on this cron schedule, for example @weekly',
    },
    'max-pause': {
      value: 'DURATION',
      about:
        'Maximum time for which a backup pauses the containers of a volume. If the copy takes longer, the backup of that volume fails (default: 10m)',
    },
  },
  examples: [
    'shoal backup schedule "0 3 * * *" --to /mnt/backups --passphrase-secret backup-key',
    'shoal backup schedule "0 4 * * *" --keep 30',
    'shoal backup schedule @hourly --to s3://backups/shoal --endpoint https://s3.example --credentials-secret s3-keys --passphrase-secret backup-key --keep-days 30 --stack blog --exclude blog_web:./cache',
    'shoal backup schedule @daily --to restic:sftp:backup@nas.example:shoal --credentials-secret sftp-key --passphrase-secret backup-key --keep 30',
  ],
  async run({ engine, flags, rest }) {
    const keepDays = limitOf('--keep-days', flags['keep-days']);
    await changeSchedule(
      { read: () => engine.getForUpdate(PATH), write: (body) => engine.post(PATH, body) },
      {
        Schedule:
          rest.length === 0
            ? undefined
            : oneArgument(rest, 'a cron schedule, for example "0 3 * * *"'),
        Target: flags.to,
        PassphraseSecret: flags['passphrase-secret'],
        Endpoint: flags.endpoint,
        Region: flags.region,
        CredentialsSecret: flags['credentials-secret'],
        CredentialsProfile: flags.profile,
        VirtualHosted: switchOf(flags, 'virtual-hosted'),
        CASecret: flags['ca-secret'],
        VerifySchedule: flags.verify,
        TimeZone: flags['time-zone'],
        KeepCount: limitOf('--keep', flags.keep),
        KeepForMs: keepDays && keepDays * DAY_MS,
        Volumes: {
          All: switchOf(flags, 'all-volumes'),
          Labeled: switchOf(flags, 'labeled-volumes'),
          Selected: { add: flags.volume, remove: flags['volume-rm'] },
          Stacks: { add: flags.stack, remove: flags['stack-rm'] },
          Excluded: { add: flags.exclude, remove: flags['exclude-rm'] },
          MaxPauseMs: maxPauseOf(flags['max-pause']),
        },
      },
    );
    const stored = await engine.get<BackupJson>(PATH);
    for (const [title, text] of settingLines(stored)) printLine(`${title}: ${text}`);
    if (flags.to?.startsWith('restic:'))
      printLine('make sure that restic is installed on every manager');
    printLine(
      stored.Suspended
        ? SUSPENDED_TEXT
        : 'backups are scheduled: to test the settings, run "shoal backup now"',
    );
    await warnOfOmissions(engine, stored);
  },
});

/** Parses a limit of the retention. 0 means no limit. */
function limitOf(flag: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  return text === 'all' ? 0 : positiveInteger(flag, text);
}

/** Parses `--max-pause`. 0 selects the default. */
function maxPauseOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const maxPauseMs = Math.ceil(parseDuration(text) ?? 0);
  if (text !== '' && maxPauseMs <= 0)
    throw new UsageError(`invalid --max-pause "${text}": expected a duration such as 30s or 5m`);
  return maxPauseMs;
}

async function warnOfOmissions(engine: Engine, schedule: BackupJson): Promise<void> {
  const overview = await readCoverage(engine);
  for (const warning of [...coverageWarnings(schedule, overview), ...overview.Warnings])
    warn(warning);
}

const now = command({
  name: 'now',
  about: 'Write a backup to the scheduled destination now, and wait for it to finish',
  flags: {
    'new-target': {
      about:
        'Write the backup even if none of the earlier backups is at the destination any more. Without this flag, the backup then fails',
    },
  },
  waits: true,
  examples: ['shoal backup now'],
  async run({ engine, flags }) {
    const result = await runBackup(engine, PATH, flags['new-target']);
    const { Target, Status } = result;
    printLine(`wrote backup ${Status.Name} (${Status.Bytes} bytes) to ${Target}`);
    if (Status.Volumes) printLine(`volumes backed up: ${Status.Volumes.Stored}`);
    if (Status.Images) printLine(`images and shipped files backed up: ${Status.Images.Stored}`);
    for (const warning of Status.Volumes?.Warnings ?? []) warn(printable(warning));
    for (const name of Status.Shrunk ?? []) warn(shrunkText(name));
    if (Status.Unremoved) warn(unremovedText(Status.Unremoved));
    await warnOfOmissions(engine, result);
  },
});

const prune = command({
  name: 'prune',
  about:
    "Remove old backups now, according to the schedule's --keep and --keep-days limits, without taking a new backup",
  waits: true,
  examples: ['shoal backup prune'],
  async run({ engine }) {
    const { removed, Status, KeepCount, KeepForMs } = await runPrune(engine, PATH);
    printLine(`removed ${removed} expired ${removed === 1 ? 'backup' : 'backups'}`);
    if (KeepCount + KeepForMs === 0)
      warn('no backup expires, because the schedule has neither --keep nor --keep-days');
    if (Status.Unremoved) throw new Error(unremovedText(Status.Unremoved));
  },
});

const status = command({
  name: 'status',
  about:
    'Show the backup schedule and the result of the last backup. Exits with 1 if backups have failed, are overdue or are suspended',
  examples: ['shoal backup status'],
  async run({ engine, flags }) {
    const found = await engine.get<BackupJson>(PATH);
    const overview = found.Target === '' ? undefined : await readCoverage(engine);
    const LeftOut = overview ? omittedLines(overview) : [];
    const Problems = backupProblems((await readProblems(engine)).Problems);
    printOutput(flags, {
      json: { ...found, LeftOut, Problems },
      text: backupText(found, Date.now(), LeftOut, Problems),
    });
    for (const warning of overview?.Warnings ?? []) warn(warning);
    if (found.Target !== '' && (found.Status.Error !== '' || Problems.length > 0)) exitWith(1);
  },
});

const accept = command({
  name: 'accept',
  about:
    'Confirm that an unusually small backup is correct, because the data has really shrunk. Until you confirm it, Shoal keeps the earlier backups instead of letting them expire',
  takes: 'BACKUP',
  examples: ['shoal backup accept shoal-volume-k3x9-pgdata-20260105T030000Z.backup'],
  async run({ engine, rest }) {
    const name = oneArgument(rest, 'the name of a backup');
    await engine.post(`${PATH}/accept?${new URLSearchParams({ name })}`);
    printLine(`accepted ${name}: retention applies to the earlier backups again`);
  },
});

const resume = command({
  name: 'resume',
  about:
    "Resume the scheduled backups, which are suspended after a cluster is restored. Restore the cluster's volumes before you run this command",
  examples: ['shoal backup resume'],
  async run({ engine }) {
    await engine.post(`${PATH}/resume`);
    printLine('backups continue at the next scheduled time');
  },
});

const release = command({
  name: 'release',
  about:
    'Start services that are held after "shoal backup restore" of a cluster. Restore their data first, because they can otherwise start with empty volumes',
  takes: '[SERVICE...]',
  flags: { all: { about: 'Release all services that the restore has held' } },
  examples: ['shoal backup release shop_db', 'shoal backup release --all'],
  async run({ engine, flags, rest }) {
    if (Boolean(flags.all) === rest.length > 0)
      throw new UsageError('this command requires either the names of services or --all');
    const { Held } = await readRecovery(engine);
    for (const Name of flags.all ? Held.map((one) => one.Name) : rest) {
      const held = Held.find((one) => one.Name === Name || one.ID === Name);
      if (held === undefined) throw new Error(`no service ${Name} is held`);
      if (held.Reason !== '')
        throw new Error(`a recovery holds the service ${Name}: run "shoal backup recover" again`);
      await changeRecovery(engine, { Action: 'release', Name: held.ID });
      printLine(printable(`released service ${held.Name}`));
    }
  },
});

const off = command({
  name: 'off',
  about: 'Disable scheduled backups. Existing backups are kept',
  examples: ['shoal backup off'],
  async run({ engine }) {
    await engine.post(PATH, {});
  },
});

export const backup: Group = {
  name: 'backup',
  about: 'Back up and restore the cluster and its volumes, on a schedule or manually to a file',
  commands: [
    schedule,
    now,
    status,
    ls,
    verify,
    restore,
    release,
    recover,
    prune,
    accept,
    resume,
    off,
    createClusterFile,
    withVolumeNames(createVolumeFile),
    restoreClusterFile,
    withVolumeNames(restoreVolumeFile, { creates: true }),
  ],
};
