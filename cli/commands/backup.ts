import { type BackupJson, backupText } from '../backup/backup.ts';
import { backupMade } from '../backup/io/backup-made.ts';
import { one, UsageError, wholeNumber } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import { printLine, put } from '../output/io/output.ts';

const PATH = '/cluster/backup-schedule';
const DAY_MS = 24 * 3600_000;

const schedule = command({
  name: 'schedule',
  about: "Have the cluster back up its state by itself, at cron's times",
  takes: 'TIMES',
  flags: {
    to: { value: 'TARGET', about: 'A folder that each manager has, or s3://BUCKET/PREFIX' },
    'passphrase-secret': {
      value: 'SECRET',
      about: 'Seal backups with the passphrase in this secret of the cluster',
    },
    endpoint: { value: 'URL', about: 'Use the S3 store at this URL' },
    region: { value: 'REGION', about: 'Region of the S3 store (default: us-east-1)' },
    'credentials-secret': {
      value: 'SECRET',
      about: "Keys of the S3 store: ID:KEY, or a credentials file of AWS's tools",
    },
    profile: { value: 'NAME', about: 'Profile to use in the credentials file (default: default)' },
    'virtual-hosted': { about: 'Address the bucket as BUCKET.ENDPOINT instead of ENDPOINT/BUCKET' },
    'ca-secret': { value: 'SECRET', about: 'Root certificates that vouch for the S3 store, PEM' },
    'time-zone': { value: 'ZONE', about: 'Go by the clocks of Europe/Berlin, say (default: UTC)' },
    keep: { value: 'NUMBER', about: 'Remove the oldest beyond so many' },
    'keep-days': { value: 'DAYS', about: 'Remove those that are older' },
  },
  examples: [
    'shoal backup schedule "0 3 * * *" --to /mnt/backups --passphrase-secret backup-key --keep 14',
    'shoal backup schedule @hourly --to s3://backups/shoal --endpoint https://s3.example --credentials-secret s3-keys --passphrase-secret backup-key --keep-days 30',
  ],
  async run({ engine, flags, rest }) {
    if (flags.to === undefined) throw new UsageError('use --to FOLDER or --to s3://BUCKET/PREFIX');
    await engine.post(PATH, {
      Schedule: one(rest, 'the times, for example "0 3 * * *"'),
      Target: flags.to,
      PassphraseSecret: flags['passphrase-secret'] ?? '',
      Endpoint: flags.endpoint ?? '',
      Region: flags.region ?? '',
      CredentialsSecret: flags['credentials-secret'] ?? '',
      CredentialsProfile: flags.profile ?? '',
      VirtualHosted: flags['virtual-hosted'] ?? false,
      CASecret: flags['ca-secret'] ?? '',
      TimeZone: flags['time-zone'] ?? '',
      KeepCount: wholeNumber('--keep', flags.keep),
      KeepForMs: wholeNumber('--keep-days', flags['keep-days']) * DAY_MS,
    });
    printLine('backups are scheduled; try it: shoal backup now');
  },
});

const now = command({
  name: 'now',
  about: 'Make a backup where the scheduled ones go, and wait for it',
  examples: ['shoal backup now'],
  async run({ engine }) {
    const { Target, Status } = await backupMade(engine, PATH);
    printLine(`${Status.Name} (${Status.Bytes} bytes) is in ${Target}`);
  },
});

const status = command({
  name: 'status',
  about: 'Show what is scheduled, and how the last backup went',
  examples: ['shoal backup status'],
  async run({ engine, flags }) {
    const found = await engine.get<BackupJson>(PATH);
    put(flags, { json: found, text: backupText(found, Date.now()) });
  },
});

const off = command({
  name: 'off',
  about: 'Make no more backups; those that are there stay',
  examples: ['shoal backup off'],
  async run({ engine }) {
    await engine.post(PATH, {});
  },
});

export const backup: Group = {
  name: 'backup',
  about: 'Backups that the cluster makes by itself (by hand: shoal cluster backup)',
  commands: [schedule, now, status, off],
};
