import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { ContainerRecord, ContainersService } from '../../../shared/gen/containerd/containers.ts';
import { Options } from '../../../shared/gen/containerd/runc-options.ts';
import { SnapshotsService } from '../../../shared/gen/containerd/snapshots.ts';
import { type TaskProcess, TasksService } from '../../../shared/gen/containerd/tasks.ts';
import type { Mount } from '../../../shared/gen/containerd/types.ts';
import { Limiter } from '../../../shared/limiter.ts';
import type { ContainerdClient } from '../../containerd/io/containerd.ts';
import type { FileTool } from '../../file-tool/io/file-tool.ts';
import { isSlice } from '../cgroup-place.ts';
import { type OciProcess, type OciResources, type OciSpec, ociJson } from '../oci.ts';
import { CONFIG_EXTENSION, CONFIG_TYPE, cgroupIn, decodeConfig, encodeConfig } from '../record.ts';
import type { ShimEndpoint } from '../shim-endpoint.ts';
import type { ContainerConfig } from '../types.ts';
import { type Bundle, shimOf, specOf } from './bundles.ts';
import { limitLayer } from './layer-limit.ts';
import {
  endOfTask,
  endShim,
  endTask,
  listBundles,
  listShims,
  type Shim,
  type TaskOwner,
} from './orphans.ts';
import { isMarked, markRoot } from './root-folder.ts';
import { withShim } from './shim-client.ts';

const RUNTIME = 'io.containerd.runc.v2';
const SPEC_TYPE = 'types.containerd.io/opencontainers/runtime-spec/1/Spec';
const RESOURCES_TYPE = 'types.containerd.io/opencontainers/runtime-spec/1/LinuxResources';
/** A shim is there before its task's folder says so. */
const SHIM_GROWN_MS = 1_500;
/** Creating takes 60 ms on an idle machine; seconds when a hundred are created at once. */
const CREATE_DEADLINE_MS = 120_000;
const START_TIMEOUT_MS = 30_000;
const LIST_DEADLINE_MS = 120_000;
/** Tasks that are asked for at once where a list of all is too long. */
const GETS_AT_ONCE = 16;

export type TaskStreams = Readonly<{
  output: string;
  tty: boolean;
  /** Path of a named pipe for a terminal; containerd has none for others beside a log helper. */
  stdin: string;
}>;

/** A container of ours and its cgroup, where its record names one. */
export type StoredContainer = Readonly<{ config: ContainerConfig; cgroup: string | undefined }>;

/** Containers and their tasks as containerd keeps them; each method is a call or two. */
export class ContainerStore {
  readonly #client: ContainerdClient;
  readonly #snapshotter: string;
  readonly #runcRoot: string;
  readonly #ociRuntime: string;
  readonly #fileTool: FileTool;
  readonly #owner: TaskOwner;

  /**
   * `runcRoot` belongs to one containerd namespace of one containerd alone; `ociRuntime` is a name in
   * containerd's PATH or a path.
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
   * The record first, then the snapshot: the record's key is what keeps a fresh snapshot from containerd's
   * garbage collector, which any deletion anywhere may set off.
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
      snapshotKey: config.id,
      createdAt: undefined,
      updatedAt: undefined,
      extensions: {
        [CONFIG_EXTENSION]: { typeUrl: CONFIG_TYPE, value: Buffer.from(encodeConfig(config)) },
      },
    };
    await this.#client.call(ContainersService.create, { container });
    return this.#makeSnapshot(config);
  }

  /** Replaces its configuration, and its specification where one is given. */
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

  /** The first process of a container that runs, which further ones take after; also while containerd is away. */
  async firstProcess(id: string): Promise<OciProcess> {
    return (specOf(id, this.#owner) ?? (await this.specification(id))).process;
  }

  async specification(id: string): Promise<OciSpec> {
    const { container } = await this.#client.call(ContainersService.get, { id });
    return JSON.parse(container?.spec?.value.toString() ?? '{}') as OciSpec;
  }

  /** Of a container made earlier; does what a crash kept from being done after its record was made. */
  async mounts(config: ContainerConfig): Promise<readonly Mount[]> {
    const key = { snapshotter: this.#snapshotter, key: config.id };
    try {
      const { mounts } = await this.#client.call(SnapshotsService.mounts, key);
      if (!isMarked(mounts)) await this.#prepareLayer(config, mounts);
      return mounts;
    } catch (error) {
      if (!isShoalError(error, 'not-found')) throw error;
      return this.#makeSnapshot(config);
    }
  }

  async #makeSnapshot(config: ContainerConfig): Promise<readonly Mount[]> {
    const { id, chainId } = config;
    const prepare = { snapshotter: this.#snapshotter, key: id, parent: chainId, labels: {} };
    const { mounts } = await this.#client.call(SnapshotsService.prepare, prepare);
    await this.#prepareLayer(config, mounts);
    return mounts;
  }

  /** The mark comes last: it tells that all was done. */
  async #prepareLayer({ storageBytes }: ContainerConfig, mounts: readonly Mount[]): Promise<void> {
    if (storageBytes !== undefined) await limitLayer(this.#fileTool, mounts, storageBytes);
    markRoot(mounts);
  }

  async writtenBytes(id: string): Promise<number> {
    const snapshot = { snapshotter: this.#snapshotter, key: id };
    return (await this.#client.call(SnapshotsService.usage, snapshot)).size;
  }

  /**
   * Its task must be gone. containerd's garbage collector takes the snapshot within a second, with those of all others that
   * went meanwhile: nothing refers to it any more.
   */
  async remove(id: string): Promise<void> {
    await ignoreMissing(this.#client.call(ContainersService.delete, { id }));
  }

  /** What the OCI runtime left of a container whose shim was killed. */
  async removeRuntimeState(id: string): Promise<void> {
    await rm(this.runtimeState(id), { recursive: true, force: true });
  }

  /** Returns the directory in which the OCI runtime keeps the state of a container. */
  runtimeState(id: string): string {
    return join(this.#owner.root, id);
  }

  /** Tasks of which something is there, whether or not containerd knows them. */
  bundles(): Bundle[] {
    return listBundles(this.#owner);
  }

  /** To speak to past containerd. */
  shimOf(id: string): ShimEndpoint {
    return shimOf(id, this.#owner);
  }

  /** Resolves with a task's end, past containerd. Throws when its shim cannot tell. */
  endOfTask(bundle: Bundle, signal: AbortSignal) {
    return endOfTask(bundle, this.#owner, signal);
  }

  /** Ends what containerd has lost of a task. Throws `failed-precondition` for one that must be left alone. */
  endLostTask(bundle: Bundle): Promise<void> {
    return endTask(bundle, this.#owner);
  }

  /**
   * Ends shims that no task refers to (any more); not those that have only just begun. Gives those that are left
   * alone, with the reason.
   */
  async endIdleShims(): Promise<readonly Readonly<{ pid: number; why: string }>[]> {
    const isIdle = ({ ageMs, sockets }: Shim) => {
      const shims = this.bundles().map(({ shim }) => shim);
      // Any shim may be that of a task whose folder we do not understand.
      if (shims.some(({ kind }) => kind === 'unknown')) return false;
      const used = new Set(shims.flatMap((shim) => (shim.kind === 'socket' ? [shim.path] : [])));
      // Each has a socket from its first moment on: without one we have failed to see it.
      return ageMs > SHIM_GROWN_MS && sockets.length > 0 && !sockets.some((path) => used.has(path));
    };
    const left: { pid: number; why: string }[] = [];
    for (const shim of listShims(this.#owner)) {
      if (!isIdle(shim)) continue;
      try {
        await endShim(shim, this.#owner, () => isIdle(shim));
      } catch (error) {
        left.push({ pid: shim.pid, why: messageOf(error) });
      }
    }
    return left;
  }

  /**
   * All records of this namespace. Those without a configuration were made by others, or by a version of ours that
   * we do not know: their containers may run all the same.
   */
  async records(): Promise<ReadonlyMap<string, StoredContainer | undefined>> {
    const records = new Map<string, StoredContainer | undefined>();
    const call = { deadlineMs: LIST_DEADLINE_MS };
    const stream = this.#client.stream(ContainersService.listStream, { filters: [] }, call);
    for await (const { container } of stream) {
      if (container === undefined) continue;
      const { id, extensions, spec } = container;
      const config = decodeConfig(extensions[CONFIG_EXTENSION]?.value);
      records.set(id, config && { config, cgroup: cgroupIn(spec?.value) });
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

  /** By its shim where that is known, as execs are. */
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
      // As containerd says it: `unavailable` would be its own absence, after which the container may run.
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

  /** Also one that runs or was never started. */
  async killAndDeleteTask(id: string): Promise<boolean> {
    await this.kill(id, 9);
    const wait = { containerId: id, execId: '' };
    await ignoreMissing(this.#client.call(TasksService.wait, wait, { deadlineMs: 10_000 }));
    return this.deleteTask(id);
  }

  /** False when there was none. */
  deleteTask(id: string): Promise<boolean> {
    return ignoreMissing(this.#client.call(TasksService.delete, { containerId: id }));
  }

  /** No error when the process has ended. */
  async kill(id: string, signal: number): Promise<void> {
    const request = { containerId: id, execId: '', signal, all: false };
    await ignoreMissing(this.#client.call(TasksService.kill, request));
  }

  /** Waits for the end of a task's first process; false when it did not end in time. */
  async ends(id: string, withinMs: number): Promise<boolean> {
    if (withinMs <= 0) return false; // no deadline would be a wait for ever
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

  /** Those of `ids`, and maybe others. */
  async tasks(ids: Iterable<string>): Promise<ReadonlyMap<string, TaskProcess>> {
    try {
      const call = { deadlineMs: LIST_DEADLINE_MS };
      const { tasks } = await this.#client.call(TasksService.list, { filter: '' }, call);
      return new Map(tasks.map((task) => [task.id || task.containerId, task]));
    } catch (error) {
      // All come in one message, and containerd sends none of more than 16 MiB: about 25,000 tasks.
      if (!isShoalError(error, 'resource-exhausted')) throw error;
    }
    const found = new Map<string, TaskProcess>();
    const limiter = new Limiter(GETS_AT_ONCE);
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

  async pids(id: string): Promise<number[]> {
    const { processes } = await this.#client.call(TasksService.listPids, { containerId: id });
    return processes.map(({ pid }) => pid);
  }
}

/** False when what it was to change is not there. */
async function ignoreMissing(call: Promise<unknown>): Promise<boolean> {
  try {
    await call;
    return true;
  } catch (error) {
    if (isShoalError(error, 'not-found')) return false;
    throw error;
  }
}
