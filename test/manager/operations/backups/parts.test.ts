import test from 'ava';
import { nextBackup, RETRY_MS } from '../../../../manager/operations/backups/due.ts';
import { backupPassphrase, backupTarget } from '../../../../shared/backups/backup-target.ts';
import { s3Keys } from '../../../../shared/backups/s3-keys.ts';
import { BackupSchedule, BackupStatus } from '../../../../shared/gen/shoal/v1/objects.ts';

const at = (text: string) => Date.parse(`2026-05-${text}Z`);
const daily = BackupSchedule.fromPartial({ schedule: '0 3 * * *', target: '/backups' });

const dueRows: [
  string,
  Partial<BackupSchedule>,
  Partial<BackupStatus>,
  string,
  ReturnType<typeof nextBackup>,
][] = [
  ['backups are disabled', { target: '' }, {}, '04T10:00', { kind: 'wait', untilMs: undefined }],
  [
    'the backup is not due yet',
    {},
    { doneUntilMs: at('04T09:00') },
    '04T10:00',
    { kind: 'wait', untilMs: at('05T03:00') },
  ],
  [
    'the backup is due',
    {},
    { doneUntilMs: at('04T03:00') },
    '05T03:00',
    { kind: 'now', due: { forMs: at('05T03:00'), requests: 0 } },
  ],
  [
    'several backups were missed, and only the last counts',
    {},
    { doneUntilMs: at('01T03:00') },
    '04T10:00',
    { kind: 'now', due: { forMs: at('04T03:00'), requests: 0 } },
  ],
  [
    'the schedule has a time zone',
    { timeZone: 'Asia/Tokyo' },
    { doneUntilMs: at('04T10:00') },
    '04T12:00',
    { kind: 'wait', untilMs: at('04T18:00') },
  ],
  [
    'a backup is requested manually',
    { requests: 2 },
    { requests: 1, doneUntilMs: at('04T03:00') },
    '04T10:00',
    { kind: 'now', due: { forMs: at('04T10:00'), requests: 2 } },
  ],
  [
    'the last backup just failed',
    {},
    { doneUntilMs: at('03T03:00'), failedAtMs: at('04T03:01'), error: 'full' },
    '04T03:05',
    { kind: 'wait', untilMs: at('04T03:01') + RETRY_MS },
  ],
  [
    'the last backup failed some time ago',
    {},
    { doneUntilMs: at('03T03:00'), failedAtMs: at('04T03:01'), error: 'full' },
    '04T03:11',
    { kind: 'now', due: { forMs: at('04T03:00'), requests: 0 } },
  ],
  [
    'the last failure has a future timestamp',
    {},
    { doneUntilMs: at('03T03:00'), failedAtMs: at('30T03:01'), error: 'full' },
    '04T03:11',
    { kind: 'now', due: { forMs: at('04T03:00'), requests: 0 } },
  ],
  [
    'a scheduled time follows a failure',
    {},
    { doneUntilMs: at('04T02:58'), failedAtMs: at('04T02:57'), error: 'full' },
    '04T03:00',
    { kind: 'now', due: { forMs: at('04T03:00'), requests: 0 } },
  ],
  [
    'the next scheduled time is earlier than the retry',
    { schedule: '*/5 * * * *' },
    { doneUntilMs: at('04T02:55'), failedAtMs: at('04T03:01'), error: 'full' },
    '04T03:02',
    { kind: 'wait', untilMs: at('04T03:05') },
  ],
  [
    'the clock was set back',
    {},
    { doneUntilMs: at('30T03:00') },
    '04T10:00',
    { kind: 'now', due: { forMs: at('04T10:00'), requests: 0 } },
  ],
  [
    'the backup after a clock correction just failed',
    {},
    { doneUntilMs: at('30T03:00'), failedAtMs: at('04T10:00'), error: 'full' },
    '04T10:01',
    { kind: 'wait', untilMs: at('04T10:10') },
  ],
  [
    "a new leader's clock is slightly behind",
    {},
    { doneUntilMs: at('04T03:00') },
    '04T02:59:50',
    { kind: 'wait', untilMs: at('04T03:00') },
  ],
];
for (const [when, schedule, status, now, expected] of dueRows) {
  test(`nextBackup() when ${when}`, (t) => {
    const found = nextBackup({ ...daily, ...schedule }, BackupStatus.fromPartial(status), at(now));
    t.deepEqual(found, expected);
  });
}

const s3 = { target: 's3://my-bucket/a/b/', endpoint: 'https://s3.example:9000' };
test('backupTarget() parses directories and buckets', (t) => {
  const of = (fields: Partial<BackupSchedule>) => backupTarget(BackupSchedule.fromPartial(fields));
  t.deepEqual(of({ target: '/mnt/backups' }), { kind: 'directory', path: '/mnt/backups' });
  t.like(of(s3), { kind: 's3', region: 'us-east-1', bucket: 'my-bucket', prefix: 'a/b/' });
  t.like(of({ ...s3, target: 's3://my-bucket' }), { prefix: '' });
  const wrong: [Partial<BackupSchedule>, RegExp][] = [
    [{ target: 'backups' }, /absolute path/],
    [{ target: '/a/../etc' }, /absolute path/],
    [{ target: '/a', region: 'x' }, /region apply only to S3/],
    [{ target: '/a', credentialsProfile: 'work' }, /only to S3 targets/],
    [{ ...s3, endpoint: 'http://10.0.0.1:9000', virtualHosted: true }, /not an IP address/],
    [{ ...s3, endpoint: 'http://[::1]:9000', virtualHosted: true }, /not an IP address/],
    [{ target: 's3://my-bucket' }, /requires an endpoint/],
    [{ ...s3, target: 's3://My_Bucket' }, /not a valid bucket name/],
    [{ ...s3, endpoint: 'https://s3.example/my-bucket' }, /must not have a path/],
    [{ ...s3, endpoint: 'https://id:key@s3.example' }, /password|credentials/],
    [{ ...s3, endpoint: 'ftp://s3.example' }, /not a valid URL/],
  ];
  for (const [fields, message] of wrong) t.throws(() => of(fields), { message }, `${message}`);
});

test('keys and passphrases are read in common file formats', (t) => {
  const bytes = (text: string, encoding: BufferEncoding = 'utf8') => Buffer.from(text, encoding);
  const keys = { id: 'AKID', secret: 'wJalr/XUtn+FEMI=', sessionToken: '' };
  t.deepEqual(s3Keys(bytes(`${keys.id}:${keys.secret}\r\n`)), keys);
  const file = `[default]\r\naws_access_key_id = ${keys.id}\r\nAWS_SECRET_ACCESS_KEY=${keys.secret}\r\n`;
  t.deepEqual(s3Keys(bytes(file)), keys);
  t.deepEqual(s3Keys(bytes(`\uFEFF${file}`, 'utf16le')), keys);
  const error = t.throws(() => s3Keys(bytes('only-a-key')), { message: /contains no keys/ });
  t.false(error.message.includes('only-a-key'));
  t.is(backupPassphrase(bytes('\uFEFFcorrect horse\r\nmore')), 'correct horse');
  t.throws(() => backupPassphrase(bytes('\n')), { message: /first line/ });
});
