import test from 'ava';
import { changedSchedule } from '../../shared/backups/schedule-change.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import {
  freeName,
  type ScheduleValues,
  scheduleChange,
  scheduleValues,
} from '../../web/backup-schedule.ts';

const SETTINGS = {
  Schedule: '0 3 * * *',
  VerifySchedule: '@weekly',
  TimeZone: 'Europe/Berlin',
  Target: 's3://backups/shoal',
  Endpoint: 'https://s3.test',
  Region: 'eu',
  PassphraseSecret: 'key',
  CredentialsSecret: 'keys',
  CredentialsProfile: 'backup',
  VirtualHosted: true,
  CASecret: 'ca',
  KeepCount: 0,
  KeepForMs: 1000,
  Volumes: {
    Selected: ['db'],
    Labeled: false,
    All: false,
    Stacks: [],
    Excluded: ['cache'],
    MaxPauseMs: 5,
  },
};
const Status = { Requests: 0, MadeAtMs: 0, Name: '', Bytes: 0, FailedAtMs: 0, Error: '' };
const CURRENT: BackupJson = { ...SETTINGS, Accepted: [], Requests: 3, Suspended: false, Status };

/** Returns the settings after the form for `shown` is saved with `edits`, while the managers have `stored`. */
function saved(edits: Partial<ScheduleValues>, shown = CURRENT, stored = shown) {
  const { Status, Suspended, Accepted, Requests, ...settings } = stored;
  return changedSchedule(settings, scheduleChange(shown, { ...scheduleValues(shown), ...edits }));
}

test('an unchanged form keeps all settings, including those that it does not show', (t) => {
  t.deepEqual(saved({}), SETTINGS);
});

test('a form does not undo the changes that were stored while it was open', (t) => {
  const other = { KeepCount: 30, Region: 'us', Volumes: { ...SETTINGS.Volumes, All: true } };
  t.deepEqual(saved({ schedule: '@daily' }, CURRENT, { ...CURRENT, ...other }), {
    ...SETTINGS,
    ...other,
    Schedule: '@daily',
  });
});

test('selecting all volumes keeps the exclusions, and deselecting them leaves no empty selection', (t) => {
  t.deepEqual(saved({ allVolumes: true }).Volumes, { ...SETTINGS.Volumes, All: true });
  const all = { ...CURRENT, Volumes: { Selected: [], Labeled: false, All: true } };
  t.false('Volumes' in saved({ allVolumes: false }, all));
});

test('another kind of destination drops the settings of the previous one', (t) => {
  t.like(saved({ target: ' /mnt/backups ' }), {
    ...{ Target: '/mnt/backups', Endpoint: '', Region: '', CASecret: '', VirtualHosted: false },
    ...{ CredentialsSecret: '', CredentialsProfile: '', TimeZone: 'Europe/Berlin' },
  });
  t.like(saved({ target: 'restic:s3:s3.test/backups' }), {
    Endpoint: '',
    CredentialsSecret: 'keys',
  });
});

test('freeName() never returns the name of an existing secret', (t) => {
  t.deepEqual([freeName('key', ['other']), freeName('key', ['key', 'key-2'])], ['key', 'key-3']);
});
