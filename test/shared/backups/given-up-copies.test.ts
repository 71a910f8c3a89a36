import test from 'ava';
import { expiryOf } from '../../../shared/backups/expiry.ts';
import { backupName, type NamedBackup, parseBackupName } from '../../../shared/backups/names.ts';
import { localSeries } from '../../../shared/backups/series.ts';
import { BackupSchedule } from '../../../shared/gen/shoal/v1/objects.ts';

const DAY_MS = 86_400_000;

/** Returns the days whose backups stay with `--keep 1`. The volume was on node `old` for two days, and then on `new`. */
function keptDays(dataKey: string, more: object): number[] {
  const backups = ['old', 'old', 'new', 'new'].map((node, day) => {
    const name = backupName(`volume-c-data@h.${node}${dataKey}`, (day + 1) * DAY_MS);
    return { ...(parseBackupName(name) as NamedBackup), bytes: 1_000 };
  });
  const described = {
    NodeKey: 'new',
    DataKey: 'key',
    Follows: true,
    OtherNodeKeys: [],
    OtherDataKeys: [],
    LeftNodeKeys: [],
    MovedNodeKeys: [],
    Abandoned: [],
    ...more,
  };
  const { verdicts } = expiryOf(
    localSeries('c', 'data', described, backups),
    backups,
    { ...(backups[3] as (typeof backups)[0]), isEmpty: false },
    BackupSchedule.fromPartial({ schedule: '@daily', keepCount: 1 }),
  );
  return backups.flatMap(({ name }, day) =>
    verdicts.some((one) => one.name === name && one.isKept) ? day + 1 : [],
  );
}

test('the backups of a volume that has moved expire together', (t) => {
  t.deepEqual(keptDays('@key', {}), [4]);
  t.deepEqual(keptDays('', { MovedNodeKeys: ['old'] }), [4]);
});

test('the last backup of a copy with data of its own stays', (t) => {
  t.deepEqual(keptDays('@key', { Abandoned: [{ NodeKey: 'old', UntilMs: 2.5 * DAY_MS }] }), [2, 4]);
  t.deepEqual(keptDays('', {}), [2, 4]);
});
