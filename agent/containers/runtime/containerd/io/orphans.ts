import { rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { isShoalError, ShoalError } from '../../../../../shared/errors.ts';
import { runChecked } from '../../../../../shared/io/run-program.ts';
import { SIGKILL } from '../../../../../shared/model/container/signal.ts';
import {
  commandLine,
  descendants,
  isAlive,
  isInOwnPidNamespace,
  killProcess,
  linkOf,
  processIds,
  processStartMs,
  readTextOrEmpty,
  socketPaths,
  workingDirectory,
} from '../../../../host/process/io/processes.ts';
import { type Bundle, bundlesIn, TASKS } from './bundles.ts';
import { type ShimClient, withShim } from './shim-client.ts';
import { toMs } from './task-events.ts';

/** Identifies the containerd and namespace that tasks belong to. `state` is containerd's state directory, if known. */
export type TaskOwner = Readonly<{
  address: string;
  namespace: string;
  state: string | undefined;
  /** The OCI runtime, and its state directory for this namespace. */
  command: string;
  root: string;
}>;

export type Shim = Readonly<{ pid: number; id: string; ageMs: number; sockets: readonly string[] }>;

const TIMEOUT_MS = 10_000;
const SHIM_TIMEOUT_MS = 5_000;

/**
 * Lists all task bundles, including those that containerd has lost track of. This takes a few milliseconds. Throws if a
 * directory is unreadable, because an incomplete list would cause the shims of the missing tasks to be killed.
 */
export function listBundles(owner: TaskOwner): Bundle[] {
  const directories = new Set(
    owner.state === undefined
      ? // A shim's working directory is the bundle of its first task.
        shimProcesses(owner).map(({ pid }) => dirname(workingDirectory(pid)))
      : [join(owner.state, TASKS, owner.namespace)],
  );
  return [...directories]
    .filter((directory) => basename(dirname(directory)) === TASKS)
    .flatMap((directory) => bundlesIn(directory));
}

export function listShims(owner: TaskOwner): Shim[] {
  const now = Date.now();
  return shimProcesses(owner).map(({ pid, id }) => ({
    pid,
    id,
    ageMs: now - processStartMs(pid, now),
    sockets: socketPaths(pid),
  }));
}

/** Waits for a task's exit by calling its shim. Throws if the shim cannot report it. */
export async function waitViaShim(
  { id, shim }: Bundle,
  owner: TaskOwner,
  signal: AbortSignal,
): Promise<Readonly<{ exitCode: number; atMs: number }>> {
  if (shim.kind !== 'socket')
    throw new ShoalError('unavailable', 'the address of the containerd shim is unknown');
  return withShim(optionsOf(shim, owner), async (client) => {
    const { exitStatus, exitedAt } = await client.wait(id, '', signal);
    return { exitCode: exitStatus, atMs: toMs(exitedAt) };
  });
}

/**
 * Kills and cleans up a task that containerd has lost. If containerd dies while it creates a task, it neither lists nor
 * kills that task, and it refuses to create it again. Throws `failed-precondition` without changing anything if the
 * task is not such an interrupted creation.
 */
export async function cleanUpTask(bundle: Bundle, owner: TaskOwner): Promise<void> {
  const { id, path, shim } = bundle;
  if (shim.kind === 'unknown') throw new ShoalError('failed-precondition', shim.why);
  const [running] = processIds().filter(
    (pid) => readTextOrEmpty(`/proc/${pid}/cgroup`).includes(id) && isStarted(pid, owner),
  );
  if (running !== undefined) {
    throw new ShoalError('failed-precondition', `container process ${running} is still running`);
  }
  // Stop the process that is still starting the shim or creating the container, so that it cannot continue after the
  // cleanup.
  if (shim.kind === 'none') {
    const own = shimProcesses(owner).filter((shim) => shim.id === id);
    await killTree(own.map(({ pid }) => pid));
  } else await withShim(optionsOf(shim, owner), (client) => killViaShim(client, id));
  const options = { timeoutMs: TIMEOUT_MS, env: { PATH: `${process.env.PATH}:/usr/sbin:/sbin` } };
  // Errors from the following `delete` and `umount` commands are ignored, because there may be nothing to clean up.
  const remove = ['--root', owner.root, 'delete', '--force', id];
  // Use the OCI runtime that containerd recorded, because the setting can have changed since the container was created.
  const command = readTextOrEmpty(join(path, 'runtime')).trim() || owner.command;
  await runChecked(command, remove, options).catch(() => undefined);
  await runChecked('umount', ['-l', join(path, 'rootfs')], options).catch(() => undefined);
  const work = linkOf(join(path, 'work'));
  await rm(path, { recursive: true, force: true });
  if (basename(work) === id) await rm(work, { recursive: true, force: true });
}

/**
 * Terminates a shim that no task refers to. It first requests a shutdown, which the shim refuses if it has containers.
 * If the shim is still alive and idle, it kills the shim and its descendants. Throws `failed-precondition` if a
 * container runs in the shim.
 */
export async function stopShim(
  { pid, id, sockets }: Shim,
  owner: TaskOwner,
  stillIdle: () => boolean,
): Promise<void> {
  for (const path of sockets.filter((each) => each.startsWith('/'))) {
    await withShim(optionsOf({ path }, owner), (client) => client.shutdown(id)).catch(
      () => undefined,
    );
  }
  for (let attempt = 0; attempt < 50 && isAlive(pid); attempt += 1) await delay(20);
  if (!isAlive(pid) || !stillIdle()) return;
  const running = descendants([pid]).find(
    (each) => !isInOwnPidNamespace(each) && isStarted(each, owner),
  );
  if (running !== undefined) {
    throw new ShoalError(
      'failed-precondition',
      `container process ${running} is still running under the shim`,
    );
  }
  await killTree([pid]);
}

/** Returns the client options for a shim. The version is unknown if only the socket path was found. */
function optionsOf(shim: Readonly<{ path: string; version?: number }>, { namespace }: TaskOwner) {
  return { ...shim, namespace, timeoutMs: SHIM_TIMEOUT_MS };
}

async function killViaShim(shim: ShimClient, id: string): Promise<void> {
  try {
    await shim.kill(id, '', SIGKILL);
  } catch (error) {
    // The kill fails if the task's creation failed or its process has exited. The task must still be deleted then,
    // unless the shim is unreachable.
    if (isShoalError(error, 'unavailable')) return;
  }
  for (let attempt = 0; attempt < 50; attempt += 1) {
    const error = await shim.delete(id).then(
      () => undefined,
      (thrown: unknown) => thrown,
    );
    if (!isShoalError(error, 'failed-precondition')) break;
    await delay(50);
  }
  await shim.shutdown(id).catch(() => undefined);
}

/** Kills processes and their descendants. Parents are killed first so that they cannot proceed to their next step. */
async function killTree(pids: readonly number[]): Promise<void> {
  const tree = [...pids, ...descendants(pids)];
  for (const pid of tree) killProcess(pid);
  for (let attempt = 0; attempt < 50 && tree.some((pid) => isAlive(pid)); attempt += 1)
    await delay(20);
}

/**
 * Reports whether a process runs the container's command. Until the task starts, the process is still the OCI runtime.
 */
function isStarted(pid: number, owner: TaskOwner): boolean {
  const program = linkOf(`/proc/${pid}/exe`);
  // runc runs from a copy of itself: "/memfd:runc_cloned:/proc/self/exe (deleted)".
  const isRuntime = program.split(/[/: ]|_cloned/).includes(basename(owner.command));
  return program !== '' && !isRuntime;
}

function shimProcesses(owner: TaskOwner): { pid: number; id: string }[] {
  return processIds().flatMap((pid) => {
    const args = commandLine(pid) ?? [];
    if (!basename(args[0] ?? '').startsWith('containerd-shim-')) return [];
    const option = (name: string) => args[args.indexOf(name, 1) + 1];
    const ours = option('-namespace') === owner.namespace && option('-address') === owner.address;
    const id = option('-id');
    // Skip the short-lived `delete` invocations that containerd runs for cleanup.
    if (!ours || id === undefined || args.includes('delete') || !isInOwnPidNamespace(pid))
      return [];
    return [{ pid, id }];
  });
}
