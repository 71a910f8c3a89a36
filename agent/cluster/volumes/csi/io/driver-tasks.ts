import { chmod, mkdir, readFile, realpath, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { Limiter } from '../../../../../shared/async/limiter.ts';
import { driverServiceOf } from '../../../../../shared/csi/driver-labels.ts';
import { ShoalError } from '../../../../../shared/errors.ts';
import type { Task } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { replaceFile } from '../../../../../shared/io/replace-file.ts';
import { runChecked } from '../../../../../shared/io/run-program.ts';
import { propagationProblem } from '../../../../containers/runtime/mounts/propagation.ts';
import type { ContainerConfig } from '../../../../containers/runtime/types.ts';
import { namesIn } from '../../../../host/process/io/processes.ts';
import { asDriverContainer } from '../driver-container.ts';
import type { CsiDrivers } from '../drivers.ts';
import type { DriverEndpoint } from '../types.ts';

const MOUNT_TIMEOUT_MS = 30_000;
const MAX_SOCKET_PATH_BYTES = 107;

/**
 * Prepares the tasks of driver services and lists them in the table of drivers. Each task has a record in the run
 * directory, so that a restarted shoald finds its socket without a manager.
 */
export class DriverTasks {
  readonly #directory: string;
  readonly #drivers: CsiDrivers;
  readonly #endpoints = new Map<string, DriverEndpoint>();
  readonly #mounting = new Limiter(1);

  constructor(directory: string, drivers: CsiDrivers) {
    this.#directory = directory;
    this.#drivers = drivers;
  }

  /** Reads the records of the previous shoald, and deletes those of tasks that have terminated. */
  async adopt(exists: (taskId: string) => Promise<boolean>): Promise<void> {
    const tasks = join(this.#directory, 'tasks');
    for (const name of namesIn(tasks)) {
      if (!name.endsWith('.json')) continue;
      const endpoint: DriverEndpoint = JSON.parse(await readFile(join(tasks, name), 'utf8'));
      this.#endpoints.set(endpoint.key, endpoint);
      if (!(await exists(endpoint.key))) await this.release(endpoint.key);
    }
    this.#publish();
  }

  /** Returns the configuration for a task's container. Only the configuration of a driver is changed. */
  async prepare(task: Task, config: ContainerConfig): Promise<ContainerConfig> {
    const service = driverServiceOf(task.serviceLabels);
    if (service === undefined) return config;
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    const directory = await realpath(this.#directory);
    const socket = join(directory, 'tasks', task.id, basename(service.socket));
    if (Buffer.byteLength(socket) > MAX_SOCKET_PATH_BYTES) {
      const why = `the socket path ${socket} is too long: use a shorter --run-dir`;
      throw new ShoalError('invalid-argument', why);
    }
    await mkdir(dirname(socket), { recursive: true });
    await chmod(dirname(socket), 0o777); // A controller can run as any user.
    const hostDir = join(directory, 'mounts', service.name);
    if (service.node) await this.#mounting.run(() => createSharedDirectory(hostDir));
    const endpoint = { ...service, key: task.id, socket, hostDir, driverDir: hostDir };
    await replaceFile(`${dirname(socket)}.json`, JSON.stringify(endpoint));
    this.#endpoints.set(task.id, endpoint);
    this.#publish();
    return asDriverContainer(config, service, endpoint);
  }

  /** Removes the socket of a task that has terminated. The driver's mounts stay for its next task. */
  async release(taskId: string): Promise<void> {
    if (!this.#endpoints.delete(taskId)) return;
    this.#publish();
    const directory = join(this.#directory, 'tasks', taskId);
    await rm(directory, { recursive: true, force: true });
    await rm(`${directory}.json`, { force: true });
  }

  #publish(): void {
    this.#drivers.setSource('services', [...this.#endpoints.values()]);
  }
}

/** Creates a directory through which a container's mounts propagate to the host. */
async function createSharedDirectory(path: string): Promise<void> {
  await mkdir(path, { recursive: true });
  const mountinfo = await readFile('/proc/self/mountinfo', 'utf8');
  if (propagationProblem(path, 'rshared', mountinfo) === undefined) return;
  await runChecked('mount', ['--rbind', '--make-rshared', path, path], {
    timeoutMs: MOUNT_TIMEOUT_MS,
  });
}
