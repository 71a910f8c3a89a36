// Reads and writes files through a container's own mounts. It uses /proc, because an exec for each access would cost more
// CPU time than the chores.

import { appendFileSync, existsSync, mkdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Host, TestCluster } from '../e2e/support/cluster.ts';
import { ROW_FILES } from './places.ts';
import { CONTAINER_FILES } from './project.ts';

type Inspected = Readonly<{ State?: Readonly<{ Status: string; Pid: number }> }>;

/** `root` is the path of the container's root directory on this machine, and `pid` is valid on the container's host. */
export type ContainerProcess = Readonly<{ root: string; pid: number }>;

/** Returns undefined if the container does not run. */
export async function processOf(
  cluster: TestCluster,
  host: Host,
  id: string,
): Promise<ContainerProcess | undefined> {
  const { body } = await cluster.api(host, 'GET', `/containers/${id}/json`);
  const { State } = body as Inspected;
  if (State?.Status !== 'running') return undefined;
  return { root: `${rootOfHost(host)}/proc/${State.Pid}/root`, pid: State.Pid };
}

/** Returns the path of a running host's root directory on this machine. */
export function rootOfHost({ socket }: Host): string {
  return `/proc/${readFileSync(join(dirname(socket), 'init.pid'), 'utf8').trim()}/root`;
}

/** Returns the rows in a directory of a container. Throws if the container has exited. */
export function readRows(root: string, target: string): string[] {
  const rows = ROW_FILES.map((file) => join(root, target, file))
    .filter((path) => existsSync(path))
    .flatMap((path) => readFileSync(path, 'utf8').split('\n').filter(Boolean));
  // The files of a container that has exited would appear to be missing.
  statSync(target === CONTAINER_FILES.target ? root : join(root, target));
  return rows;
}

/** Appends a row, and returns whether the write was acknowledged. It is not if the container has exited. */
export function appendRow(root: string, target: string, file: string, row: string): boolean {
  const path = join(root, target, file);
  try {
    for (const directory of [join(root, target), dirname(path)])
      if (!existsSync(directory)) mkdirSync(directory);
    appendFileSync(path, `${row}\n`);
    return true;
  } catch (error) {
    if (existsSync(root)) throw error;
    return false;
  }
}
