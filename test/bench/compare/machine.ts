// The load of the whole machine, which decides whether a round can be trusted.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { sum } from '../scale/measure.ts';

/** The share of all cores that idle clusters may use. */
const QUIET_SHARE = 0.2;
const SAMPLE_MS = 500;
const MAX_SAMPLES = 10;

/** Shares of the time of all cores. `stolen` is the time in which the hypervisor ran other machines instead. */
type Load = Readonly<{ busy: number; stolen: number }>;

function readTicks(): Readonly<{ total: number; idle: number; stolen: number }> {
  const [, ...words] = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9);
  const ticks = words.map(Number);
  const [, , , idle = 0, ioWait = 0, , , stolen = 0] = ticks;
  return { total: sum(ticks), idle: idle + ioWait, stolen };
}

export async function loadDuring(work: () => Promise<unknown>): Promise<Load> {
  const before = readTicks();
  await work();
  const after = readTicks();
  const total = Math.max(1, after.total - before.total);
  return {
    busy: 1 - (after.idle - before.idle) / total,
    stolen: (after.stolen - before.stolen) / total,
  };
}

/** Waits for up to 5 s until the work of the previous round has ended. Reports whether the machine became quiet. */
export async function settle(): Promise<boolean> {
  for (let sample = 0; sample < MAX_SAMPLES; sample++) {
    if ((await loadDuring(() => sleep(SAMPLE_MS))).busy <= QUIET_SHARE) return true;
  }
  return false;
}
