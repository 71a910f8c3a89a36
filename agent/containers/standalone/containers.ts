import { finishAll } from '../../../shared/async/finish-all.ts';
import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { newHexId } from '../../../shared/ids.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isLogPlugin } from '../../../shared/model/logging/log-driver.ts';
import type { Random } from '../../../shared/random.ts';
import { isDiskFault } from '../../../shared/reasons/disk-errors.ts';
import type { ImageGate } from '../../image/trust/types.ts';
import type { Image, Images } from '../../image/types.ts';
import type { HostNetworks } from '../../network/bridge/types.ts';
import type { VolumeClaims } from '../common/volume-claims.ts';
import { containerEvent } from '../events/container-events.ts';
import type { EventBus } from '../events/events.ts';
import { checkLogTag } from '../log-drivers/origin.ts';
import type { Container, ContainerConfig, Runtime } from '../runtime/types.ts';
import type { Volumes } from '../volume/types.ts';
import type { Lifecycle } from './lifecycle.ts';
import { checkName, nameTaken, randomName } from './names.ts';
import { type OptionsHost, planContainer } from './options/container-config.ts';
import { finder } from './options/find.ts';
import { linkOf } from './options/networks.ts';
import { checkPlatform } from './options/platform.ts';
import { type CreateRequest, checkRequest, requestOf } from './options/request.ts';
import { updateOf } from './options/update-request.ts';
import { type RemoveOptions, removeStandalone } from './removal.ts';

/** Records container creations and removals in progress, so that the daemon can clean up after a crash. */
export interface PendingOperations {
  begin(work: Readonly<{ id: string; volumes: readonly string[] }>): void;
  end(id: string): void;
  /** Syncs to disk, so that operations completed with `end` do not reappear as pending after a power loss. */
  sync(): Promise<void>;
  leftovers(): readonly Readonly<{ id: string; volumes: readonly string[]; sinceMs: number }>[];
}

export type StandaloneDeps = Readonly<{
  runtime: Runtime;
  lifecycle: Lifecycle;
  images: Images;
  gate: ImageGate;
  /** Throws unless the name refers to an enabled log plugin. */
  checkLogPlugin: (name: string) => void;
  volumes: Volumes;
  volumeClaims: VolumeClaims;
  networks: Pick<HostNetworks, 'rename' | 'unlink'>;
  pendingOperations: PendingOperations;
  events: EventBus;
  host: () => Promise<OptionsHost>;
  clock: Clock;
  random: Random;
  log: Log;
}>;

/** Creates, renames, updates and removes standalone containers, which belong to no service. */
export class StandaloneContainers {
  readonly #deps: StandaloneDeps;
  /** Maps names to ids for containers that are being created or renamed, so that no two get the same name. */
  readonly #names = new Map<string, string>();
  /**
   * Containers whose creation is incomplete. The value is `making` while the creation is in progress, and `left` if it
   * failed because containerd was unavailable.
   */
  readonly #incomplete = new Map<string, 'making' | 'left'>();

  constructor(deps: StandaloneDeps) {
    this.#deps = deps;
  }

  /** Removes containers that an earlier process left partially created or removed. Call it first at startup. */
  async open(): Promise<void> {
    for (const left of this.#deps.pendingOperations.leftovers()) {
      await this.#removeIncomplete(left).catch((error: unknown) => {
        if (!isDiskFault(error)) throw error;
        const fields = { id: left.id, error: messageOf(error) };
        this.#deps.log.warn('failed to finish removing a container', fields);
      });
    }
  }

  /** Removes partially created containers whenever containerd becomes available again. Runs until the signal aborts. */
  async follow(signal: AbortSignal): Promise<void> {
    const { runtime, pendingOperations, log } = this.#deps;
    for await (const event of runtime.events(signal)) {
      if (event.kind !== 'resync') continue;
      for (const left of pendingOperations.leftovers()) {
        if (this.#incomplete.get(left.id) !== 'left') continue;
        await this.#removeIncomplete(left).catch((error: unknown) =>
          log.warn('failed to remove a partially created container', {
            id: left.id,
            error: messageOf(error),
          }),
        );
      }
    }
  }

  /**
   * Reports whether a container's creation is in progress or has failed. Such a container must be hidden from users.
   */
  isIncomplete(id: string): boolean {
    return this.#incomplete.has(id);
  }

  async #removeIncomplete({
    id,
    volumes: own,
    sinceMs,
  }: ReturnType<PendingOperations['leftovers']>[number]) {
    const { runtime, volumes, volumeClaims, pendingOperations } = this.#deps;
    const startedAtMs = (await runtime.get(id))?.state.startedAtMs ?? 0;
    // Do not remove a container that was started after its creation or removal was recorded as pending. In that case,
    // the removal failed, and the user has already received that error.
    if (startedAtMs <= sinceMs) {
      await runtime.remove(id, { force: true });
      await volumes.removeAnonymous(own);
    }
    pendingOperations.end(id);
    this.#incomplete.delete(id);
    volumeClaims.release(id);
  }

  /**
   * Creates a container and returns its id. An empty name generates a random one, and an empty `platform` accepts any
   * image. The operation continues if the client disconnects, so it leaves no partial container. `checkVolumes` can
   * reject the container's volumes before they are created, and returns warnings.
   */
  async create(
    requested: string,
    body: unknown,
    platform = '',
    checkVolumes?: (
      volumes: readonly Readonly<{ name: string; driver?: string }>[],
    ) => Promise<string[]>,
  ): Promise<{ id: string; warnings: string[] }> {
    const { runtime, images, volumes, volumeClaims, pendingOperations, events, clock, random } =
      this.#deps;
    const request = checkRequest(body);
    const image = await images.get(request.config.image);
    checkPlatform(image, request.config.image, platform);
    const candidate = { image, name: request.config.image };
    await this.#deps.gate.admit(candidate, new AbortController().signal);
    const containerId = newHexId(random);
    return this.#withName(requested, containerId, async (name) => {
      const find = finder(await runtime.list());
      const host = await this.#deps.host();
      const mountedImages = await this.#imagesOf(request);
      const nowMs = clock.now();
      const context = { containerId, name, nowMs, image, host, find, mountedImages };
      const planned = planContainer(request, context);
      const volumeWarnings = (await checkVolumes?.(planned.volumes)) ?? [];
      const wanted = planned.volumes.map((each) =>
        each.name === '' ? { ...each, name: newHexId(random), anonymous: true } : each,
      );
      const own = wanted.flatMap((each) => ('anonymous' in each ? [each.name] : []));
      pendingOperations.begin({ id: containerId, volumes: own });
      this.#incomplete.set(containerId, 'making');
      volumeClaims.add(
        containerId,
        wanted.map((each) => each.name),
      );
      try {
        const created = await finishAll(
          wanted.map(({ name: volume, ...options }) => volumes.ensure(volume, options)),
        );
        const config = planned.configWith(created);
        checkLogTag(config, host.hostname);
        const { logDriver } = config;
        if (isLogPlugin(logDriver)) this.#deps.checkLogPlugin(logDriver);
        await runtime.create(config, image, [], new AbortController().signal);
        events.publish(containerEvent(config, 'create'));
      } catch (error) {
        // containerd is unavailable, so the partial container can only be removed later.
        if (isShoalError(error, 'unavailable')) {
          this.#incomplete.set(containerId, 'left');
          throw error;
        }
        await volumes.removeAnonymous(own);
        this.#finishCreate(containerId);
        throw error;
      }
      this.#finishCreate(containerId);
      if (!request.hostConfig.autoRemove) await pendingOperations.sync();
      return { id: containerId, warnings: [...planned.warnings, ...volumeWarnings] };
    });
  }

  /** Marks a container's creation as no longer in progress, after success or failure. */
  #finishCreate(id: string): void {
    this.#deps.pendingOperations.end(id);
    this.#incomplete.delete(id);
    this.#deps.volumeClaims.release(id);
  }

  /**
   * Removes a container. With `volumes`, also removes its anonymous volumes. Unless `force` is set, throws Docker's
   * error if it is running.
   */
  remove(id: string, options: RemoveOptions): Promise<void> {
    return removeStandalone(this.#deps, this.#deps.lifecycle, id, options);
  }

  /** Looks up the images that a create request mounts with `--mount type=image`. */
  async #imagesOf({ hostConfig: { mounts } }: CreateRequest): Promise<Map<string, Image>> {
    const names = mounts.flatMap(({ type, source }) => (type === 'image' ? [source] : []));
    const get = async (name: string) => {
      try {
        return [name, await this.#deps.images.get(name)] as const;
      } catch (error) {
        if (!isShoalError(error, 'not-found')) throw error;
        // Do not return 404 for a missing mount image. Clients would respond by pulling the container's main image.
        throw new ShoalError('invalid-argument', error.message, { cause: error });
      }
    };
    return new Map(await Promise.all(names.map(get)));
  }

  async rename(id: string, requested: string): Promise<void> {
    const { runtime, events } = this.#deps;
    const { config } = await this.#require(id);
    rejectIfTask(config, 'rename');
    if (requested === '' || requested === '/') {
      throw new ShoalError('invalid-argument', 'Neither old nor new names may be empty');
    }
    if (checkName(requested) === config.name) {
      throw new ShoalError(
        'invalid-argument',
        'Renaming a container with the same name as its current name',
      );
    }
    await this.#withName(requested, id, async (name) => {
      await runtime.configure(id, { name });
      await this.#deps.networks.rename(id, name);
      const extra = { oldName: `/${config.name}` };
      events.publish(containerEvent({ ...config, name }, 'rename', extra));
    });
  }

  /** Changes a container's restart policy and resource limits. The limits apply immediately if it is running. */
  async update(id: string, body: unknown): Promise<string[]> {
    const { runtime, lifecycle, events } = this.#deps;
    return lifecycle.change(id, async () => {
      const { config } = await this.#require(id);
      const { resources, standalone } = config;
      if (standalone === undefined) throw taskContainerError(config, 'update');
      const { limits } = await this.#deps.host();
      const update = updateOf(standalone, limits, body);
      if (!sameValue(update.resources, resources)) await runtime.update(id, update.resources);
      await lifecycle.updateRecord(id, update.record);
      events.publish(containerEvent(config, 'update'));
      return update.warnings;
    });
  }

  /** Implements `docker rm --link CONTAINER/ALIAS`, which removes the alias but neither container. */
  async unlink(link: string): Promise<void> {
    const { runtime, lifecycle, networks } = this.#deps;
    const [name = '', alias] = link.split('/').filter(Boolean);
    if (alias === undefined) {
      throw new ShoalError(
        'failed-precondition',
        'Conflict, cannot remove the default link name of the container',
      );
    }
    const found = finder(await runtime.list())(name);
    if (found === undefined) throw new ShoalError('not-found', `No such container: ${link}`);
    await lifecycle.change(found.id, async () => {
      const { standalone } = (await this.#require(found.id)).config;
      const links = standalone === undefined ? [] : requestOf(standalone).hostConfig.links;
      const left = links.filter((each) => linkOf(each)[0] !== alias);
      if (left.length === links.length) {
        throw new ShoalError('not-found', `No such container: ${link}`);
      }
      await lifecycle.updateRecord(found.id, ({ hostConfig }) => ({
        hostConfig: { ...hostConfig, Links: left },
      }));
      await networks.unlink(found.id, alias);
    });
  }

  /** Reserves a name for a container while `use` runs. */
  async #withName<T>(
    requested: string,
    containerId: string,
    use: (name: string) => Promise<T>,
  ): Promise<T> {
    const wanted = requested === '' ? '' : checkName(requested);
    const all = await this.#deps.runtime.list();
    // Do not await between this check and reserving the name, or two containers could get the same name.
    const holders = new Map([...all.map(({ config }) => [config.name, config.id] as const)]);
    for (const [name, id] of this.#names) holders.set(name, id);
    const holder = holders.get(wanted);
    if (holder !== undefined) throw nameTaken(wanted, holder);
    const name = wanted || randomName(this.#deps.random, (one) => holders.has(one));
    this.#names.set(name, containerId);
    try {
      return await use(name);
    } finally {
      this.#names.delete(name);
    }
  }

  async #require(id: string): Promise<Container> {
    const container = await this.#deps.runtime.get(id);
    if (container !== undefined) return container;
    throw new ShoalError('not-found', `No such container: ${id}`);
  }
}

/** Throws if the container belongs to a service task, because the cluster's managers control such containers. */
export function rejectIfTask(config: ContainerConfig, what: string): void {
  if (config.standalone === undefined) throw taskContainerError(config, what);
}

function taskContainerError({ id }: ContainerConfig, what: string): ShoalError {
  return new ShoalError(
    'failed-precondition',
    `cannot ${what} container ${id}: the container belongs to a service task: use "docker service update"`,
  );
}
