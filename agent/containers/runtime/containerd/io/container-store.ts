import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Limiter } from '../../../../../shared/async/limiter.ts';
import { isShoalError, messageOf, ShoalError } from '../../../../../shared/errors.ts';
import {
  ContainerRecord,
  ContainersService,
} from '../../../../../shared/gen/containerd/containers.ts';
import { Options } from '../../../../../shared/gen/containerd/runc-options.ts';
import { SnapshotsService } from '../../../../../shared/gen/containerd/snapshots.ts';
import { type TaskProcess, TasksService } from '../../../../../shared/gen/containerd/tasks.ts';
import type { Mount } from '../../../../../shared/gen/containerd/types.ts';
import type { ContainerdClient } from '../../../../host/containerd/io/containerd.ts';
import type { FileTool } from '../../../../host/file-tool/io/file-tool.ts';
import { isSlice } from '../../cgroups/cgroup-location.ts';
import { isMarked, markRoot } from '../../mounts/io/root-marker.ts';
import {
  apparmorProfileIn,
  CONFIG_EXTENSION,
  CONFIG_TYPE,
  cgroupIn,
  decodeConfig,
  encodeConfig,
} from '../../record.ts';
import { type OciProcess, type OciResources, type OciSpec, ociJson } from '../../spec/oci.ts';
import type { ContainerConfig } from '../../types.ts';
import type { ShimEndpoint } from '../shim-endpoint.ts';
import { type Bundle, shimOf, specOf } from './bundles.ts';
import { limitLayer } from './layer-limit.ts';
import {
  cleanUpTask,
  listBundles,
  listShims,
  type Shim,
  stopShim,
  type TaskOwner,
  waitViaShim,
} from './orphans.ts';
import { withShim } from './shim-client.ts';

const RUNTIME = 'io.containerd.runc.v2';
const SPEC_TYPE = 'types.containerd.io/opencontainers/runtime-spec/1/Spec';
const RESOURCES_TYPE = 'types.containerd.io/opencontainers/runtime-spec/1/LinuxResources';
/**
 * Minimum age at which a containerd shim can count as idle. A new shim would look unused, because it starts before its
 * address is recorded in the task's bundle directory.
 */
const MIN_SHIM_AGE_MS = 1_500;
/** Creating a task takes 60 ms on an idle host, but several seconds when 100 are created at once. */
const CREATE_DEADLINE_MS = 120_000;
const START_TIMEOUT_MS = 30_000;
export const LIST_DEADLINE_MS = 120_000;
/** Concurrency for fetching tasks individually when the full list is too large for one message. */
const GET_CONCURRENCY = 16;

export type TaskStreams = Readonly<{
  output: string;
  tty: boolean;
  /**
   * Path of the stdin FIFO, for a container with a terminal. Without a terminal, containerd cannot combine a stdin FIFO
   * with a logging binary.
   */
  stdin: string;
}>;

/** A Shoal container and its cgroup path and AppArmor profile, if the stored spec has them. */
export type StoredContainer = Readonly<{
  config: ContainerConfig;
  cgroup: string | undefined;
  apparmorProfile: string | undefined;
}>;

/** A thin wrapper around containerd's container, snapshot and task APIs. */
export class ContainerStore {
  readonly #client: ContainerdClient;
  readonly #snapshotter: string;
  readonly #runcRoot: string;
  readonly #ociRuntime: string;
  readonly #fileTool: FileTool;
  readonly #owner: TaskOwner;

  /**
   * `runcRoot` must be used by only one namespace of one containerd. `ociRuntime` is a path or a name in containerd's
   * PATH.
   */
  constructor(
    client: ContainerdClient,
    options: Readonly<{
      snapshotter: string;
      runcRoot: string;
      ociRuntime: string;
      containerdState: string | undefined;
      fileTool: FileTool;
    }>,
  ) {
    const { address, namespace } = client;
    this.#owner = {
      address,
      namespace,
      state: options.containerdState,
      command: options.ociRuntime,
      root: join(options.runcRoot, namespace),
    };
    this.#client = client;
    this.#snapshotter = options.snapshotter;
    this.#runcRoot = options.runcRoot;
    this.#ociRuntime = options.ociRuntime;
    this.#fileTool = options.fileTool;
  }

  /**
   * Creates the container's record in containerd and then its snapshot. The record's snapshot key protects the new
   * snapshot from containerd's garbage collector, which any deletion can trigger.
   */
  async create(
    config: ContainerConfig,
    spec: OciSpec,
    ociRuntime = this.#ociRuntime,
  ): Promise<readonly Mount[]> {
    const snapshotter = this.#snapshotter;
    const options = Options.encode(
      Options.fromPartial({
        binaryName: ociRuntime,
        root: this.#runcRoot,
        systemdCgroup: isSlice(config.cgroupParent ?? ''),
      }),
    ).finish();
    const container: ContainerRecord = {
      id: config.id,
      labels: {},
      image: config.image,
      runtime: {
        name: RUNTIME,
        options: { typeUrl: 'containerd.runc.v1.Options', value: Buffer.from(options) },
      },
      spec: { typeUrl: SPEC_TYPE, value: Buffer.from(ociJson(spec)) },
      snapshotter,
      snapshotKey: config.rootDirectory === undefined ? config.id : '',
      createdAt: undefined,
      updatedAt: undefined,
      extensions: {
        [CONFIG_EXTENSION]: { typeUrl: CONFIG_TYPE, value: Buffer.from(encodeConfig(config)) },
      },
    };
    await this.#client.call(ContainersService.create, { container });
    return directoryMounts(config) ?? this.#createSnapshot(config);
  }

  /** Replaces the stored configuration, and the OCI spec if one is given. */
  async configure(config: ContainerConfig, spec?: OciSpec): Promise<void> {
    const value = Buffer.from(encodeConfig(config));
    const paths = [`extensions.${CONFIG_EXTENSION}`, ...(spec === undefined ? [] : ['spec'])];
    await this.#client.call(ContainersService.update, {
      container: ContainerRecord.fromPartial({
        id: config.id,
        extensions: { [CONFIG_EXTENSION]: { typeUrl: CONFIG_TYPE, value } },
        ...(spec && { spec: { typeUrl: SPEC_TYPE, value: Buffer.from(ociJson(spec)) } }),
      }),
      updateMask: { paths },
    });
  }

  /**
   * Returns the init process spec of a running container, which execs inherit from. This also works while containerd is
   * down.
   */
  async firstProcess(id: string): Promise<OciProcess> {
    return (specOf(id, this.#owner) ?? (await this.specification(id))).process;
  }

  async specification(id: string): Promise<OciSpec> {
    const { container } = await this.#client.call(ContainersService.get, { id });
    return JSON.parse(container?.spec?.value.toString() ?? '{}') as OciSpec;
  }

  /** Returns the root mounts of an existing container. Finishes creating the snapshot if a crash interrupted that. */
  async mounts(config: ContainerConfig): Promise<readonly Mount[]> {
    const own = directoryMounts(config);
    if (own !== undefined) return own;
    const key = { snapshotter: this.#snapshotter, key: config.id };
    try {
      const { mounts } = await this.#client.call(SnapshotsService.mounts, key);
      if (!isMarked(mounts)) await this.#prepareLayer(config, mounts);
      return mounts;
    } catch (error) {
      if (!isShoalError(error, 'not-found')) throw error;
      return this.#createSnapshot(config);
    }
  }

  async #createSnapshot(config: ContainerConfig): Promise<readonly Mount[]> {
    const { id, chainId } = config;
    const prepare = { snapshotter: this.#snapshotter, key: id, parent: chainId, labels: {} };
    const { mounts } = await this.#client.call(SnapshotsService.prepare, prepare);
    await this.#prepareLayer(config, mounts);
    return mounts;
  }

  /**
   * Prepares a container's new writable layer. `/.dockerenv` is written last, so its presence means that the layer is
   * complete.
   */
  async #prepareLayer({ storageBytes }: ContainerConfig, mounts: readonly Mount[]): Promise<void> {
    if (storageBytes !== undefined) await limitLayer(this.#fileTool, mounts, storageBytes);
    markRoot(mounts);
  }

  async writtenBytes(id: string): Promise<number> {
    const snapshot = { snapshotter: this.#snapshotter, key: id };
    return (await this.#client.call(SnapshotsService.usage, snapshot)).size;
  }

  /**
   * Deletes a container from containerd. Its task must already be deleted. containerd's garbage collector removes the
   * unreferenced snapshot within a second, together with other snapshots.
   */
  async remove(id: string): Promise<void> {
    await ignoreMissing(this.#client.call(ContainersService.delete, { id }));
  }

  /** Removes the state that the OCI runtime leaves behind when a container's shim is killed. */
  async removeRuntimeState(id: string): Promise<void> {
    await rm(this.runtimeState(id), { recursive: true, force: true });
  }

  /** Returns the directory in which the OCI runtime keeps the state of a container. */
  runtimeState(id: string): string {
    return join(this.#owner.root, id);
  }

  /** Lists all task bundles on disk, including those that containerd has lost track of. */
  bundles(): Bundle[] {
    return listBundles(this.#owner);
  }

  /** Returns the endpoint for calling a container's shim directly. */
  shimOf(id: string): ShimEndpoint {
    return shimOf(id, this.#owner);
  }

  /** Waits for a task's exit by calling its shim directly. Throws if the shim cannot report it. */
  waitViaShim(bundle: Bundle, signal: AbortSignal) {
    return waitViaShim(bundle, this.#owner, signal);
  }

  /** Cleans up a task that containerd has lost. Throws `failed-precondition` if it is not safe to do so. */
  cleanUpLostTask(bundle: Bundle): Promise<void> {
    return cleanUpTask(bundle, this.#owner);
  }

  /**
   * Terminates shims that no task refers to, except those that have just started. Returns the shims that could not be
   * terminated, each with the reason.
   */
  async stopIdleShims(): Promise<readonly Readonly<{ pid: number; why: string }>[]> {
    const isIdle = ({ ageMs, sockets }: Shim) => {
      const shims = this.bundles().map(({ shim }) => shim);
      // If a task's bundle has an unknown format, any shim could belong to that task, so none counts as idle.
      if (shims.some(({ kind }) => kind === 'unknown')) return false;
      const used = new Set(shims.flatMap((shim) => (shim.kind === 'socket' ? [shim.path] : [])));
      // Every shim has a socket as soon as it starts. If no socket was found, the lookup failed, and the shim does not
      // count as idle.
      return (
        ageMs > MIN_SHIM_AGE_MS && sockets.length > 0 && !sockets.some((path) => used.has(path))
      );
    };
    const left: { pid: number; why: string }[] = [];
    for (const shim of listShims(this.#owner)) {
      if (!isIdle(shim)) continue;
      try {
        await stopShim(shim, this.#owner, () => isIdle(shim));
      } catch (error) {
        left.push({ pid: shim.pid, why: messageOf(error) });
      }
    }
    return left;
  }

  /**
   * Returns all container records in the namespace. The value is undefined for a record that another client or an
   * unknown Shoal version created. Such a container may still be running.
   */
  async records(): Promise<ReadonlyMap<string, StoredContainer | undefined>> {
    const records = new Map<string, StoredContainer | undefined>();
    const call = { deadlineMs: LIST_DEADLINE_MS };
    const stream = this.#client.stream(ContainersService.listStream, { filters: [] }, call);
    for await (const { container } of stream) {
      if (container === undefined) continue;
      const { id, extensions, spec } = container;
      const config = decodeConfig(extensions[CONFIG_EXTENSION]?.value);
      records.set(
        id,
        config && {
          config,
          cgroup: cgroupIn(spec?.value),
          apparmorProfile: apparmorProfileIn(spec?.value),
        },
      );
    }
    return records;
  }

  async exists(id: string): Promise<boolean> {
    try {
      await this.#client.call(ContainersService.get, { id });
      return true;
    } catch (error) {
      if (isShoalError(error, 'not-found')) return false;
      throw error;
    }
  }

  async createTask(
    id: string,
    rootfs: readonly Mount[],
    { output, tty, stdin }: TaskStreams,
  ): Promise<number> {
    const request = {
      containerId: id,
      rootfs: [...rootfs],
      stdin,
      stdout: output,
      stderr: output,
      terminal: tty,
      options: undefined,
    };
    const call = { deadlineMs: CREATE_DEADLINE_MS };
    return (await this.#client.call(TasksService.create, request, call)).pid;
  }

  /** Starts a task. Like execs, this calls the shim directly if its address is known. */
  async startTask(id: string): Promise<void> {
    const shim = this.shimOf(id);
    if (shim.kind !== 'socket') {
      await this.#client.call(TasksService.start, { containerId: id, execId: '' });
      return;
    }
    const { namespace } = this.#owner;
    try {
      await withShim({ ...shim, namespace, timeoutMs: START_TIMEOUT_MS }, (client) =>
        client.start(id),
      );
    } catch (error) {
      // Report an unreachable shim as `internal`, as containerd would. Callers take `unavailable` to mean that
      // containerd is down and that the container may be running.
      if (!isShoalError(error, 'unavailable')) throw error;
      throw new ShoalError('internal', error.message, { cause: error });
    }
  }

  async pauseTask(id: string): Promise<void> {
    await this.#client.call(TasksService.pause, { containerId: id });
  }

  async resumeTask(id: string): Promise<void> {
    await this.#client.call(TasksService.resume, { containerId: id });
  }

  async updateTask(id: string, limits: OciResources): Promise<void> {
    const resources = { typeUrl: RESOURCES_TYPE, value: Buffer.from(JSON.stringify(limits)) };
    await this.#client.call(TasksService.update, { containerId: id, resources });
  }

  async resizeTask(id: string, width: number, height: number): Promise<void> {
    const request = { containerId: id, execId: '', width, height };
    await this.#client.call(TasksService.resizePty, request);
  }

  /** Kills and deletes a task in any state. Returns false if there was no task. */
  async killAndDeleteTask(id: string): Promise<boolean> {
    await this.kill(id, 9);
    const wait = { containerId: id, execId: '' };
    await ignoreMissing(this.#client.call(TasksService.wait, wait, { deadlineMs: 10_000 }));
    return this.deleteTask(id);
  }

  /** Deletes an exited task. Returns false if there was no task. */
  deleteTask(id: string): Promise<boolean> {
    return ignoreMissing(this.#client.call(TasksService.delete, { containerId: id }));
  }

  /** Signals the init process. Succeeds if the process has already exited. */
  async kill(id: string, signal: number): Promise<void> {
    const request = { containerId: id, execId: '', signal, all: false };
    await ignoreMissing(this.#client.call(TasksService.kill, request));
  }

  /** Waits for a task's init process to exit. Returns false on timeout. */
  async waitForExit(id: string, withinMs: number): Promise<boolean> {
    if (withinMs <= 0) return false; // A deadline of 0 would wait forever.
    const request = { containerId: id, execId: '' };
    const call = this.#client.call(TasksService.wait, request, { deadlineMs: withinMs });
    try {
      await ignoreMissing(call);
      return true;
    } catch (error) {
      if (isShoalError(error, 'deadline-exceeded')) return false;
      throw error;
    }
  }

  /** Returns the tasks of `ids`. The result can include other tasks. */
  async tasks(ids: Iterable<string>): Promise<ReadonlyMap<string, TaskProcess>> {
    try {
      const call = { deadlineMs: LIST_DEADLINE_MS };
      const { tasks } = await this.#client.call(TasksService.list, { filter: '' }, call);
      return new Map(tasks.map((task) => [task.id || task.containerId, task]));
    } catch (error) {
      // containerd returns its task list as a single message, which is limited to 16 MiB or about 25,000 tasks. If the
      // list is larger, fetch the tasks individually.
      if (!isShoalError(error, 'resource-exhausted')) throw error;
    }
    const found = new Map<string, TaskProcess>();
    const limiter = new Limiter(GET_CONCURRENCY);
    const get = async (id: string) => {
      const task = await this.task(id);
      if (task !== undefined) found.set(id, task);
    };
    await Promise.all([...ids].map((id) => limiter.run(() => get(id))));
    return found;
  }

  async task(id: string): Promise<TaskProcess | undefined> {
    try {
      const request = { containerId: id, execId: '' };
      return (await this.#client.call(TasksService.get, request)).process;
    } catch (error) {
      if (isShoalError(error, 'not-found')) return undefined;
      throw error;
    }
  }
}

/** Returns the root mounts of a container whose root is a host directory, or undefined if it uses a snapshot. */
function directoryMounts({ rootDirectory }: ContainerConfig): Mount[] | undefined {
  if (rootDirectory === undefined) return undefined;
  return [{ type: 'bind', source: rootDirectory, target: '', options: ['bind', 'rw'] }];
}

/** Returns false if the call failed with `not-found`. */
async function ignoreMissing(call: Promise<unknown>): Promise<boolean> {
  try {
    await call;
    return true;
  } catch (error) {
    if (isShoalError(error, 'not-found')) return false;
    throw error;
  }
}
