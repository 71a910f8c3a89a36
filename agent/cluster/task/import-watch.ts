// The official PostgreSQL and MySQL images fill a new data directory through a server that listens only on a Unix socket.
// That server passes the usual health check, and the images do not repeat an import that was interrupted.
import { doubledMs } from '../../../shared/async/backoff.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { MAX_IMPORT_MS } from '../../../shared/model/http/stop-time.ts';
import { runsToCompletion } from '../../../shared/model/jobs/jobs.ts';
import { usesHostNetwork } from '../../../shared/model/network/host-network.ts';
import { hasComposeLifecycle } from '../../../shared/model/service/lifecycle.ts';
import { partitionPolicyOf } from '../../../shared/model/service/partition.ts';
import { writtenMounts } from '../../../shared/model/volume/incomplete-data.ts';
import type { ContainerConfig } from '../../containers/runtime/types.ts';
import { isTcp, type ReadPorts, withProtocol } from './listening.ts';

/** Reports whether a directory of the host is missing or has no content. Never rejects. */
export type IsEmpty = (path: string) => Promise<boolean>;

/** A process that has written nothing by then is not importing. It is often a worker that has the image of a server. */
const FIRST_WRITE_MS = 30_000;
const POLL_INTERVALS = { firstMs: 50, lastMs: 1_000 };

/**
 * Returns the TCP ports by which a task shows that its import has ended, or none if its stop never waits. The policy
 * `stop-after` promises that a task has stopped at a certain time.
 */
export function importPorts(task: Task, exposed: readonly string[]): string[] {
  const { serviceLabels: labels } = task;
  if (!hasComposeLifecycle(labels) || runsToCompletion(task)) return [];
  return partitionPolicyOf(labels).kind === 'stop-after'
    ? []
    : exposed.map(withProtocol).filter(isTcp);
}

/** Returns the host paths of a task's data that are still empty. Call it before the container is created. */
export async function newDataPaths(
  task: Task,
  { mounts }: ContainerConfig,
  isEmpty: IsEmpty,
): Promise<string[]> {
  const targets = new Set(writtenMounts(task.spec?.container?.mounts).map(({ target }) => target));
  const paths = mounts.flatMap((mount) =>
    (mount.type === 'volume' || mount.type === 'bind') && targets.has(mount.target)
      ? mount.source
      : [],
  );
  const results = await Promise.all(paths.map(isEmpty));
  return paths.filter((_, index) => results[index]);
}

type Options = Readonly<{
  task: Task;
  ports: readonly string[];
  /** The result of `newDataPaths`. */
  paths: readonly string[];
  readPorts: ReadPorts;
  isEmpty: IsEmpty;
  clock: Clock;
  /** How long the process has already been running. */
  ranMs: number;
  /** Aborts when the process has exited. */
  signal: AbortSignal;
}>;

/**
 * Waits until a process with new data can no longer be importing it. Returns true if the process listens then. A server
 * can be configured for a port that its image does not expose, so any TCP port of the task's own network counts.
 */
export async function untilImported(options: Options): Promise<boolean> {
  const { task, ports, paths, readPorts, isEmpty, clock, signal } = options;
  const startedAtMs = clock.monotonicMs() - options.ranMs;
  const counts = (port: string) =>
    usesHostNetwork(task.spec) ? ports.includes(port) : isTcp(port);
  let hasWritten = false;
  for (let polls = 1; !signal.aborted; polls += 1) {
    if ([...(await readPorts())].some(counts)) return true;
    const ranMs = clock.monotonicMs() - startedAtMs;
    if (ranMs >= MAX_IMPORT_MS) break;
    if (!hasWritten && ranMs >= FIRST_WRITE_MS) {
      if ((await Promise.all(paths.map(isEmpty))).every(Boolean)) break;
      hasWritten = true;
    }
    await sleepOrAbort(clock, doubledMs(polls, POLL_INTERVALS), signal);
  }
  return false;
}
