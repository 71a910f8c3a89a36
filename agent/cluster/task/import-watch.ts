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
import { startsDatabase } from '../../../shared/model/service/server-command.ts';
import { isWithin } from '../../../shared/model/volume/bind-paths.ts';
import { writtenMounts } from '../../../shared/model/volume/incomplete-data.ts';
import type { ContainerConfig, Runtime } from '../../containers/runtime/types.ts';
import { isTcp, type ReadPorts, withProtocol } from './listening.ts';

/** Reports whether a directory of the host is missing or has no content. Never rejects. */
export type IsEmpty = (path: string) => Promise<boolean>;

export type WriteDeps = Readonly<{
  runtime: Pick<Runtime, 'list' | 'processes'>;
  /** Reports whether a directory of the host has a file that was modified after a time, except for `SCRATCH_FILES`. */
  hasNewFiles: (path: string, sinceMs: number) => Promise<boolean>;
  /** Returns the paths in its container that a process has opened for writing. Never rejects. */
  openFiles: (pid: number) => Promise<readonly string[]>;
}>;

/** The endings of files that are no data. */
export const SCRATCH_FILES = ['.log', '.pid', '.lock', '.pyc'];
const MAX_PROCESSES = 32;
/** Open files change, so the search for writes is repeated for this long before `FIRST_WRITE_MS`. */
const SEARCH_MS = 5_000;
/** A process that has written nothing by then is not importing. It is often a worker that has the image of a server. */
const FIRST_WRITE_MS = 30_000;
/** Replaces `MAX_IMPORT_MS` for a database server that keeps writing. */
const MAX_DATABASE_IMPORT_MS = 6 * 3_600_000;
const PROGRESS_CHECK_MS = 60_000;
/** With these options, a database never opens a TCP port, so its writes do not indicate an import. */
const SOCKET_ONLY =
  /--skip[-_]networking|listen[-_]addresses=(['"]{2}|localhost|127\.0\.0\.1)?(\s|$)|--port[= ]0\b/;
const POLL_INTERVALS = { firstMs: 50, lastMs: 1_000 };

export function canInitializeData(task: Task): boolean {
  return hasComposeLifecycle(task.serviceLabels) && !runsToCompletion(task);
}

/**
 * Returns the TCP ports by which a task shows that its import has ended, or none if its stop never waits. The policy
 * `stop-after` promises that a task has stopped at a certain time.
 */
export function importPorts(task: Task, exposed: readonly string[]): string[] {
  if (!canInitializeData(task)) return [];
  return partitionPolicyOf(task.serviceLabels).kind === 'stop-after'
    ? []
    : exposed.map(withProtocol).filter(isTcp);
}

/** Returns the maximum time from a task's start for which its import delays a stop. */
export function importLimitMs({ spec }: Task): number {
  const container = spec?.container;
  if (container === undefined || !startsDatabase(container)) return MAX_IMPORT_MS;
  const isSocketOnly = SOCKET_ONLY.test([...container.command, ...container.args].join(' '));
  return isSocketOnly ? MAX_IMPORT_MS : MAX_DATABASE_IMPORT_MS;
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

/**
 * Returns the targets of the new data that a container itself has written to since `sinceMs`. If another container can have written there,
 * only a file that the container has open shows that. Files from the image keep their older times.
 */
export async function ownWrites(
  config: ContainerConfig,
  deps: WriteDeps,
  sinceMs = config.createdAtMs,
): Promise<string[]> {
  const { id, newDataPaths: paths = [] } = config;
  const writable = ({ mounts }: ContainerConfig) =>
    mounts.flatMap((mount) =>
      (mount.type === 'volume' || mount.type === 'bind') && !mount.readOnly ? mount : [],
    );
  const others = (await deps.runtime.list())
    .filter(
      ({ config, state }) => config.id !== id && (state.pid > 0 || state.finishedAtMs > sinceMs),
    )
    .flatMap(({ config }) => writable(config));
  const isOpen = async (target: string) => {
    const pids = await deps.runtime.processes(id).catch(() => []);
    const files = (await Promise.all(pids.slice(0, MAX_PROCESSES).map(deps.openFiles))).flat();
    return files.some(
      (file) => isWithin(target, file) && !SCRATCH_FILES.some((end) => file.endsWith(end)),
    );
  };
  const written = writable(config)
    .filter(({ source }) => paths.includes(source))
    .map(async ({ source, target }) => {
      const isShared = others.some(
        (other) => isWithin(other.source, source) || isWithin(source, other.source),
      );
      return (await (isShared ? isOpen(target) : deps.hasNewFiles(source, sinceMs))) ? target : [];
    });
  return (await Promise.all(written)).flat();
}

type Options = Readonly<{
  task: Task;
  ports: readonly string[];
  readPorts: ReadPorts;
  /** Reports whether the process itself has written to its new data, by default since its creation. */
  isWriting: (sinceMs?: number) => Promise<boolean>;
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
  const { task, ports, readPorts, isWriting, clock, signal } = options;
  const startedAtMs = clock.monotonicMs() - options.ranMs;
  const counts = (port: string) =>
    usesHostNetwork(task.spec) ? ports.includes(port) : isTcp(port);
  const limitMs = importLimitMs(task);
  let hasWritten = false;
  let checkAtMs = MAX_IMPORT_MS;
  for (let polls = 1; !signal.aborted; polls += 1) {
    if ([...(await readPorts())].some(counts)) return true;
    const ranMs = clock.monotonicMs() - startedAtMs;
    if (ranMs >= checkAtMs) {
      if (ranMs >= limitMs || !(await isWriting(clock.now() - MAX_IMPORT_MS))) break;
      checkAtMs = ranMs + PROGRESS_CHECK_MS;
    }
    if (ranMs >= FIRST_WRITE_MS - SEARCH_MS) hasWritten ||= await isWriting();
    if (!hasWritten && ranMs >= FIRST_WRITE_MS) break;
    await sleepOrAbort(clock, doubledMs(polls, POLL_INTERVALS), signal);
  }
  return false;
}
