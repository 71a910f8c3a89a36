import { existsSync } from 'node:fs';
import { cpuDemandMs } from '../../../host/process/io/cpu-demand.ts';
import {
  descendants,
  processStartMs,
  readTextOrEmpty,
} from '../../../host/process/io/processes.ts';
import type { Activity } from '../haproxy/types.ts';

/** Returns the children of a process with one thread. Without the kernel's list, it returns all descendants, children first. */
export function childrenOf(pid: number): number[] {
  const list = `/proc/${pid}/task/${pid}/children`;
  return existsSync(list)
    ? (readTextOrEmpty(list).match(/\d+/g) ?? []).map(Number)
    : descendants([pid]);
}

/** Measures an HAProxy master and its newest worker. Older workers can be busy while the proxy hangs. */
export function activityOf(master: number): Activity {
  const [newest] = childrenOf(master).sort((a, b) => processStartMs(b, 0) - processStartMs(a, 0));
  return { pid: master, demandMs: cpuDemandMs(master) + (newest ? cpuDemandMs(newest) : 0) };
}
