import { isSameImageName, withoutDigest } from '../../../../shared/docker/reference.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { UnresponsivePathError } from '../../../../shared/io/run-on-path.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { isKeptVolume } from '../../../../shared/model/volume/derived-volumes.ts';
import { imageUsers } from '../../../containers/common/image-users.ts';
import { awaitsNextRun } from '../../../containers/runtime/run-record.ts';
import type { Volume } from '../../../containers/volume/types.ts';
import { imageSizes } from '../../../image/sizes.ts';
import type { Image } from '../../../image/types.ts';
import { isPredefined } from '../../../network/bridge/definitions.ts';
import { type Call, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { orNull } from '../json/meta.ts';
import { booleanIn, type Filters, labelsMatch, parseFilters, valuesIn } from '../query/filters.ts';
import { parseTime } from '../query/times.ts';
import { publishRemoved, type Removed, removedJson } from './images.ts';
import { volumeUsers } from './volumes.ts';

type Deps = Pick<
  EngineDeps,
  | 'access'
  | 'clock'
  | 'events'
  | 'images'
  | 'lifecycle'
  | 'log'
  | 'membership'
  | 'networks'
  | 'runtime'
  | 'standalone'
  | 'volumeClaims'
  | 'volumes'
>;

/**
 * Routes that remove unused objects. Each object is removed independently, and one that has come into use meanwhile is
 * skipped.
 */
export function pruneRoutes(deps: Deps): Route[] {
  return [
    ['POST /containers/prune', (call) => pruneContainers(deps, call)],
    ['POST /images/prune', (call) => pruneImages(deps, call)],
    ['POST /volumes/prune', (call) => pruneVolumes(deps, call)],
    ['POST /networks/prune', (call) => pruneNetworks(deps, call)],
  ];
}

type Labels = Readonly<Record<string, string>>;
type PrunePredicate = (labels: Labels, createdAtMs: number) => boolean;

const COMMON_FILTERS = ['label', 'label!', 'until'];

/**
 * Returns the prune predicate. `until` selects objects created before a time, and `label!` excludes objects with any of
 * the labels.
 */
function prunePredicate(filters: Filters, nowMs: number): PrunePredicate {
  const untils = valuesIn(filters, 'until');
  if (untils.length > 1) throw new HttpError(400, 'more than one until filter specified');
  const untilMs = parseTime('until', untils[0] ?? null, nowMs) ?? Number.POSITIVE_INFINITY;
  const refused = valuesIn(filters, 'label!').map((label) => new Map([['label', [label]]]));
  return (labels, createdAtMs) =>
    createdAtMs <= untilMs &&
    labelsMatch(filters, labels) &&
    !refused.some((one) => labelsMatch(one, labels));
}

/** Removes stopped containers. A task's container is kept if it is about to start, or has files that were left behind. */
async function pruneContainers(deps: Deps, call: Call): Promise<Reply> {
  const { runtime, clock } = deps;
  const isWanted = prunePredicate(parseFilters(call.query, COMMON_FILTERS), clock.now());
  const removed: string[] = [];
  let reclaimedBytes = 0;
  for (const { config, state } of await runtime.list()) {
    const isNew = state.status === 'created' && config.standalone !== undefined;
    const isOver = state.status === 'exited' || state.status === 'dead' || isNew;
    if (!isOver || deps.lifecycle.isRestarting(config.id) || awaitsNextRun({ config, state }))
      continue;
    if (config.runs?.hasLeftFiles) continue;
    // Its removal would wait for the creation or the start, and those can wait for a hung file system.
    const isBusy = deps.standalone.isIncomplete(config.id) || deps.lifecycle.isStarting(config.id);
    if (isBusy || !isWanted(config.labels, config.createdAtMs)) continue;
    await unlessUsed(deps, config.id, async () => {
      const bytes = await runtime.writtenBytes(config.id);
      await deps.standalone.remove(config.id, { force: false, volumes: false });
      removed.push(config.id);
      reclaimedBytes += bytes;
    });
  }
  return pruneReply(deps, 'container', 'ContainersDeleted', orNull(removed), reclaimedBytes);
}

/**
 * Removes dangling images. With `dangling=false`, removes all images that no container uses, and the spare tags of the
 * others. An image that a service needs is kept with its tags.
 */
async function pruneImages(deps: Deps, call: Call): Promise<Reply> {
  const { images, clock } = deps;
  const filters = parseFilters(call.query, [...COMMON_FILTERS, 'dangling']);
  const isWanted = prunePredicate(filters, clock.now());
  const onlyDangling = booleanIn(filters, 'dangling') ?? true;
  const before = await images.list();
  const removed: Removed[number][] = [];
  for (const image of before) {
    if (image.isHeld || (onlyDangling && image.tags.length > 0)) continue;
    if (!isWanted(image.config.labels, Date.parse(image.createdAt) || 0)) continue;
    // Look up the images in use again for each image, because removals take time and containers can be created
    // meanwhile.
    const inUse = await imageUsers(deps.runtime);
    const force = inUse(image.id) === undefined;
    for (const name of force ? [image.id] : await spareTags(deps, image)) {
      await unlessUsed(deps, name, async () => {
        const own = await images.remove(name, { force, inUse });
        publishRemoved(deps, image, own);
        removed.push(...own);
      });
    }
  }
  const left = new Set((await images.list()).map(({ id }) => id));
  const remaining = before.filter(({ id }) => left.has(id));
  const bytes = imageSizes(before).totalBytes - imageSizes(remaining).totalBytes;
  return pruneReply(deps, 'image', 'ImagesDeleted', removedJson(removed), bytes);
}

/** Returns the tags of a used image that no container was created from. As in Docker, at least one tag stays. */
async function spareTags({ runtime }: Deps, { id, tags }: Image): Promise<readonly string[]> {
  if (tags.length < 2) return [];
  const used = (await runtime.list())
    .filter(({ config }) => config.imageId === id)
    .map(({ config }) => withoutDigest(config.image));
  const spare = tags.filter((tag) => !used.some((name) => isSameImageName(name, tag)));
  return spare.length === tags.length ? spare.slice(0, -1) : spare;
}

/** Removes unused volumes. Since API 1.42, only anonymous volumes are removed unless the `all` filter is set. */
async function pruneVolumes(deps: Deps, call: Call): Promise<Reply> {
  const { runtime, volumes, clock } = deps;
  const filters = parseFilters(call.query, ['label', 'label!', 'all']);
  const isWanted = prunePredicate(filters, clock.now());
  const all = call.api < 42 || booleanIn(filters, 'all') === true;
  const removed: string[] = [];
  let reclaimedBytes = 0;
  const isNeeded = clusterNeeds(deps);
  for (const volume of await volumes.list()) {
    const { name, driver, labels, options, createdAtMs, anonymous } = volume;
    // Skip a damaged volume, because its labels and driver are unknown.
    if (volume.damage !== undefined) continue;
    // As in Docker, skip volumes whose data may be stored elsewhere, because removing them frees no space.
    if (driver !== 'local' || Object.keys(options).length > 0) continue;
    // The volume of a slot is anonymous for Docker's users. That of a stack stays, because a rollback can need it.
    const isAnonymous = anonymous || (isKeptVolume(name, labels) && !(STACK_LABEL in labels));
    if (!(all || isAnonymous) || !isWanted(labels, createdAtMs)) continue;
    if (volumeUsers(await runtime.list(), deps, name).length > 0) continue;
    if (await isNeeded(volume)) continue;
    await unlessUsed(deps, name, async () => {
      const bytes = await volumes.sizeBytes(name);
      // Look up the volume's containers again, because measuring a large volume is slow and a container may have
      // started using it.
      const users = volumeUsers(await runtime.list(), deps, name);
      await volumes.remove(name, { force: false, users });
      removed.push(name);
      reclaimedBytes += bytes;
    });
  }
  return pruneReply(deps, 'volume', 'VolumesDeleted', removed, reclaimedBytes);
}

/**
 * Returns a function that reports whether the cluster needs a volume that no container mounts, as for a service that is
 * scaled to zero. If no manager responds, every named volume counts as needed.
 */
function clusterNeeds({ membership, log }: Deps): (volume: Volume) => Promise<boolean> {
  let isCutOff = false;
  return async ({ name, anonymous, copyId, setAsideFrom }) => {
    const isMarked = copyId !== undefined || setAsideFrom !== undefined;
    if (anonymous && !isMarked) return false;
    if (isCutOff) return true;
    try {
      const { services, isNeeded = isMarked } = await membership.servicesOfVolume(name);
      return services.length > 0 || isNeeded;
    } catch (error) {
      isCutOff = true;
      log.warn('prune keeps all named volumes, because no manager reports their services', {
        error: messageOf(error),
      });
      return true;
    }
  };
}

/**
 * Removes host-local networks without containers, and cluster networks without services or tasks. Workers remove only
 * the former.
 */
async function pruneNetworks(deps: Deps, call: Call): Promise<Reply> {
  const isWanted = prunePredicate(parseFilters(call.query, COMMON_FILTERS), deps.clock.now());
  const control = deps.access.controlIfManager(call.caller);
  const networks = (await control?.list('network', {}, call.signal))?.objects ?? [];
  const removed: string[] = [];
  for (const network of deps.networks.list()) {
    const { id, name, labels, createdAtMs } = network;
    if (isPredefined(network) || !isWanted(labels, createdAtMs)) continue;
    // Keep config-only networks, because tasks that need them can arrive at any time.
    if (network.configOnly || deps.networks.members(id).length > 0) continue;
    await unlessUsed(deps, id, async () => {
      await deps.networks.remove(id);
      removed.push(name);
    });
  }
  for (const { id, spec, meta } of networks) {
    if (spec === undefined || spec.ingress) continue;
    if (!isWanted(spec.labels, meta?.createdAtMs ?? 0)) continue;
    await unlessUsed(deps, id, async () => {
      await control?.remove('network', id, false);
      removed.push(spec.name);
    });
  }
  deps.events.publish({
    type: 'network',
    action: 'prune',
    actorId: '',
    attributes: { reclaimed: '0' },
  });
  return json({ NetworksDeleted: orNull(removed) });
}

/** Runs a removal, and ignores the error if the object is in use or was already removed. */
async function unlessUsed(deps: Deps, id: string, remove: () => Promise<void>) {
  try {
    await remove();
  } catch (error) {
    const cause = error instanceof HttpError ? error.cause : error;
    if (cause instanceof UnresponsivePathError) {
      deps.log.warn('prune skipped an object on a hung file system', { id, error: cause.message });
      return;
    }
    const isLeft =
      cause instanceof ShoalError &&
      (cause.code === 'failed-precondition' || cause.code === 'not-found');
    if (!isLeft) throw error;
    deps.log.debug('prune skipped an object that is in use or already removed', {
      id,
      error: cause.message,
    });
  }
}

function pruneReply(
  { events }: Deps,
  type: string,
  field: string,
  removed: readonly unknown[] | null,
  reclaimedBytes: number,
): Reply {
  const attributes = { reclaimed: String(reclaimedBytes) };
  events.publish({ type, action: 'prune', actorId: '', attributes });
  return json({ [field]: removed, SpaceReclaimed: reclaimedBytes });
}
