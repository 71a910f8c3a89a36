import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Config, KeptFile, Secret, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import {
  type FileContent,
  fileContents,
  type HostFacts,
  specOf,
} from '../../containers/common/task-template.ts';
import { survivesReboot } from '../../containers/runtime/record.ts';
import type { ContainerConfig, Runtime } from '../../containers/runtime/types.ts';
import type { ShippedFiles } from '../../containers/shipped/types.ts';
import type { DriverSecrets } from './driver-secrets.ts';
import { isInMemory, memoryFiles } from './memory-files.ts';
import { type Preparation, whileUnavailable } from './preparation.ts';
import { splitShipped } from './shipped-secrets.ts';

export type TaskFilesDeps = Readonly<{
  runtime: Runtime;
  /** Unpacks the files that a stack ships in secrets. */
  shipped?: ShippedFiles;
  /** Copies the files that an exited container has written to a new container. */
  copyFiles?(fromId: string, toId: string, signal: AbortSignal): Promise<void>;
  host: HostFacts;
  secret(id: string): Secret | undefined;
  config(id: string): Config | undefined;
  driverSecrets: Pick<DriverSecrets, 'get'>;
  clock: Clock;
  log: Log;
}>;

/** How long the restart after a crash waits for the secrets of drivers. */
const REFRESH_MS = 2_000;

/** Provides the secrets, configs, shipped files and inherited files of one task's container. */
export class TaskFiles {
  readonly #deps: TaskFilesDeps;
  readonly #task: () => Task;
  readonly #stop: AbortSignal;
  /** The version of the task for which the container's secrets were fetched. */
  #secretsVersion: number;
  /** The files of writable binds that lack the task's version because of a conflict. */
  kept: readonly KeptFile[] = [];
  /** When the task whose files this one has inherited first became ready. Files that changed after it count as data. */
  inheritedReadyAtMs: number | undefined;

  constructor(deps: TaskFilesDeps, task: () => Task, stop: AbortSignal) {
    this.#deps = deps;
    this.#task = task;
    this.#stop = stop;
    this.#secretsVersion = task().specVersion;
  }

  /** Returns the contents of the task's secrets and configs, or only of those that `isNeeded` selects. */
  fetch(
    steps: Preparation,
    isNeeded?: readonly boolean[],
    signal = this.#stop,
  ): Promise<FileContent[]> {
    const deps = this.#deps;
    // Keep fetched secrets across retries, because a secret driver can issue new credentials for each request.
    const fetched = new Map<string, Secret>();
    const secret = (id: string) => fetched.get(id) ?? deps.secret(id);
    const attempt = async () => {
      for (const { secretId, secretName } of this.#task().spec?.container?.secrets ?? []) {
        const known = secret(secretId);
        const spec = specOf('secret', secretName, known);
        if (!known?.spec?.driver || fetched.has(secretId)) continue;
        const data = await deps.driverSecrets.get(this.#task(), secretId, signal);
        fetched.set(secretId, { ...known, spec: { ...spec, data } });
      }
      return fileContents(this.#task(), deps.host, { secret, config: deps.config }, isNeeded);
    };
    return steps.during('fetching secrets and configs', (note) =>
      whileUnavailable(deps.clock, attempt, note, signal),
    );
  }

  /** Replaces the secrets that hold shipped files with those files. */
  async unpack(packed: ContainerConfig, all: readonly FileContent[], steps: Preparation) {
    const { shipped: store, secret, clock } = this.#deps;
    const task = this.#task();
    const data = all.map((file) => file.data);
    const { shipped, files, contents } = splitShipped(task, packed, data, secret);
    if (store === undefined || shipped.length === 0) return { config: packed, contents: data };
    const { mounts, kept } = await steps.during('unpacking shipped files', (note) =>
      whileUnavailable(
        clock,
        () => store.prepare(task.id, packed, shipped, this.#stop),
        note,
        this.#stop,
      ),
    );
    this.kept = kept;
    return { config: { ...packed, files, mounts: [...packed.mounts, ...mounts] }, contents };
  }

  /** Copies the files of the container in `Task.files_of`, unless a user has removed it or it has another image. */
  async inherit({ id, imageId }: ContainerConfig, steps: Preparation): Promise<void> {
    const { runtime, copyFiles } = this.#deps;
    const { filesOf } = this.#task();
    const ended = filesOf === undefined ? undefined : (await runtime.get(filesOf))?.config;
    if (ended?.imageId !== imageId || !survivesReboot(ended)) return;
    await steps.during('copying the files of the previous container', async () =>
      copyFiles?.(ended.id, id, this.#stop),
    );
    this.inheritedReadyAtMs = ended.runs?.firstReadyAtMs;
  }

  /** Writes the secrets and unpacks the shipped files that a reboot has deleted. */
  async restore(config: ContainerConfig, steps: Preparation): Promise<void> {
    const { runtime, shipped: store, secret, clock } = this.#deps;
    const task = this.#task();
    const isNeeded = isInMemory(task, config);
    if (isNeeded.includes(true)) {
      const contents = await this.fetch(steps, isNeeded);
      const { data, shipped } = memoryFiles(task, config, contents, secret);
      await runtime.restoreSecrets(config.id, data);
      if (store !== undefined && shipped.length > 0)
        await steps
          .during('unpacking shipped files', (note) =>
            whileUnavailable(
              clock,
              () => store.prepare(task.id, config, shipped, this.#stop),
              note,
              this.#stop,
            ),
          )
          .finally(() => void store.release(config.id));
    }
  }

  /**
   * Fetches the secrets of drivers again, as a new task would. After a crash, the container keeps its values if that
   * fails. After `shoal restart`, which changes the task's version, the start waits for the new ones.
   */
  async refreshSecrets(config: ContainerConfig, steps: Preparation): Promise<void> {
    const { runtime, secret, clock, log } = this.#deps;
    const task = this.#task();
    const references = task.spec?.container?.secrets ?? [];
    if (!references.some(({ secretId }) => secret(secretId)?.spec?.driver)) return;
    const isRequired = task.specVersion !== this.#secretsVersion;
    const late = new AbortController();
    const timer = isRequired ? undefined : clock.after(REFRESH_MS, () => late.abort());
    try {
      const signal = AbortSignal.any([this.#stop, late.signal]);
      const contents = await this.fetch(steps, isInMemory(task, config), signal);
      await runtime.restoreSecrets(config.id, memoryFiles(task, config, contents, secret).data);
      this.#secretsVersion = task.specVersion;
    } catch (error) {
      if (isRequired || this.#stop.aborted) throw error;
      log.warn('cannot fetch the secrets of a task again', {
        task: task.id,
        error: messageOf(error),
      });
    } finally {
      timer?.cancel();
    }
  }
}
