import test from 'ava';
import {
  type DiskUsage,
  diskStatus,
  nearlyFullReason,
  type PressureCause,
  type PressureSettings,
} from '../../../shared/disk/pressure.ts';
import { MIB } from '../../../shared/docker/units.ts';
import { HEALTHY_DISK } from '../../support/disk.ts';

const GIB = 1024 * MIB;
const causes = (
  usage: Partial<DiskUsage>,
  settings: PressureSettings = {},
  was?: PressureCause[],
) => diskStatus({ ...HEALTHY_DISK, ...usage }, settings, was).causes;

test('the default threshold is 5% of a small disk and 2 GiB of a large one', (t) => {
  t.deepEqual(causes({ totalBytes: 200 * MIB, freeBytes: 10 * MIB }), []);
  t.deepEqual(causes({ totalBytes: 200 * MIB, freeBytes: 9 * MIB }), ['space']);
  t.deepEqual(causes({ totalBytes: 4000 * GIB, freeBytes: 2 * GIB }), []);
  t.deepEqual(causes({ totalBytes: 4000 * GIB, freeBytes: 2 * GIB - 1 }), ['space']);
});

test('a disk is nearly full well before it is under pressure, and until it has clearly recovered', (t) => {
  const isNearlyFull = (freeGib: number, was = false, settings: PressureSettings = {}) => {
    const disk = { ...HEALTHY_DISK, totalBytes: 100 * GIB, freeBytes: freeGib * GIB };
    return nearlyFullReason(disk, settings, was) !== undefined;
  };
  t.deepEqual(
    [isNearlyFull(6.1), isNearlyFull(5.9), isNearlyFull(6.1, true), isNearlyFull(7, true)],
    [false, true, true, false],
  );
  t.false(isNearlyFull(0, false, { minFree: { amount: 0 } }));
  t.false(isNearlyFull(70, false, { minFree: { percent: 50 } }));
});

test('inodes count only on file systems that have a fixed number', (t) => {
  t.deepEqual(causes({ totalInodes: 1000, freeInodes: 49 }), ['inodes']);
  t.deepEqual(causes({ totalInodes: 1e8, freeInodes: 50_000 }), []);
  t.deepEqual(causes({ totalInodes: 0, freeInodes: 0 }, { minFreeInodes: { amount: 10 } }), []);
});

test('pressure ends only when a quarter more than the threshold is free', (t) => {
  const settings = { minFree: { amount: 100 } };
  t.deepEqual(causes({ freeBytes: 124 }, settings), []);
  t.deepEqual(causes({ freeBytes: 124 }, settings, ['space']), ['space']);
  t.deepEqual(causes({ freeBytes: 125 }, settings, ['space']), []);
});

test('pressure can end with a threshold close to the size of the disk', (t) => {
  const settings = { minFree: { percent: 90 } };
  t.deepEqual(causes({ totalBytes: 100, freeBytes: 95 }, settings, ['space']), []);
});

test('a threshold of 0 disables its check, but a read-only disk is always under pressure', (t) => {
  const settings = { minFree: { amount: 0 }, minFreeInodes: { amount: 0 } };
  t.deepEqual(causes({ freeBytes: 0, freeInodes: 0 }, settings), []);
  t.deepEqual(causes({ isWritable: false }, settings), ['read-only']);
});
