import { sleep } from '../../../../shared/clock.ts';
import {
  digestOfName,
  isSameImageName,
  withoutDigest,
  withTag,
} from '../../../../shared/docker/reference.ts';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isForcedUpdate } from '../../../../shared/model/service/force-update.ts';
import { shownTaskSpec } from '../../../../shared/model/service/task-defaults.ts';
import type { FoundImage } from '../../../image/found-image.ts';
import type { RegistryAuth } from '../../../image/types.ts';
import type { Call } from '../../http/http.ts';
import type { EngineDeps } from '../deps.ts';
import { registryAuth } from '../images/registry-auth.ts';
import { canQueryRegistries } from '../permissions.ts';
import { withDeadline } from '../routes/common.ts';
import { imageAfterForce } from './rebuilt-image.ts';
import { comparesImages, requestedImage, withRequestedImage } from './requested-image.ts';

type Deps = Pick<EngineDeps, 'images' | 'membership' | 'clock' | 'log'>;
type Resolved = Awaited<ReturnType<EngineDeps['images']['resolve']>>;
/** A failed image lookup. `copy` is an image with that name that a node pulled earlier, which may be outdated. */
type Failure = Readonly<{ error: unknown; copy: FoundImage | undefined }>;
type Lookup = Readonly<{ image: Resolved; local?: FoundImage }> | Failure;
type Request = Pick<Call, 'caller' | 'headers' | 'signal'>;
export type PinnedSpec = Readonly<{ spec: ServiceSpec; warnings: readonly string[] }>;

/** Time limit for the up to five requests that resolve a tag: challenge, token, HEAD, manifest and configuration. */
const REGISTRY_MS = 20_000;
/**
 * Shorter time limit for the registry, used if another node has built or loaded an image with the same name. Such a
 * cluster may have no route to a registry.
 */
const REGISTRY_BEFORE_LOCAL_MS = 3_000;
/** Time after which the registry is asked for an image's configuration too, because a node that has just failed delays the search. */
const NODES_BEFORE_REGISTRY_MS = 2_000;

/**
 * Resolves an image name to a digest for the whole cluster. If the registry lookup fails, this throws even if a node
 * pulled the tag earlier. Clients treat any returned digest as current, whereas they only print a warning for an error.
 */
export async function resolveImage(deps: Deps, name: string, call: Request): Promise<Resolved> {
  const lookup = await lookUp(
    deps,
    name,
    registryAuth(call.headers['x-registry-auth']),
    call.signal,
  );
  if ('image' in lookup) {
    if (!lookup.local || !comparesImages(call) || name.includes('@')) return lookup.image;
    // Fail as dockerd does for a local image. The client then sends the tag without a digest, and later reads the same
    // tag back.
    throw new ShoalError(
      'not-found',
      `image ${name} was built or loaded in the cluster, not pulled from a registry`,
    );
  }
  // An image that is referenced by digest cannot be outdated, so a copy that a node pulled earlier is safe to use.
  if (lookup.copy !== undefined && digestOfName(name) !== undefined)
    return toResolvedImage(lookup.copy);
  throw lookup.error;
}

/**
 * Resolves a name without downloading a manifest. `digest` resolves it as `resolveImage` does, but omits the platforms of a
 * registry's image. `nodes` asks no registry. `isLocal` reports whether the image was built or loaded in the cluster.
 */
export async function resolveWithoutPull(
  deps: Deps,
  name: string,
  source: 'digest' | 'nodes',
  { headers, signal }: Request,
): Promise<Resolved & Readonly<{ isLocal: boolean }>> {
  if (source === 'nodes') {
    const copy = await copyOnNodes(deps, name, signal);
    if (copy === undefined) throw new ShoalError('not-found', `no node has the image ${name}`);
    return { ...toResolvedImage(copy), isLocal: !copy.isPulled };
  }
  const auth = registryAuth(headers['x-registry-auth']);
  const lookup = await lookUp(deps, name, auth, signal, { isDigestOnly: true });
  if ('image' in lookup) return { ...lookup.image, isLocal: lookup.local !== undefined };
  throw lookup.error;
}

async function copyOnNodes(
  { images, membership }: Deps,
  name: string,
  signal: AbortSignal,
): Promise<FoundImage | undefined> {
  return (await images.named(name)) ?? membership.findImage(name, signal);
}

/**
 * Returns the paths that the image which a service would get for this name declares with `VOLUME`. It downloads the
 * configuration only if no node has the image.
 */
export async function volumesOfImage(
  deps: Deps,
  name: string,
  { headers, signal }: Request,
): Promise<readonly string[]> {
  if (await isImageId(deps, name)) return (await deps.images.get(name)).config.volumes;
  const auth = registryAuth(headers['x-registry-auth']);
  if (digestOfName(name) !== undefined) return volumesOfDigest(deps, name, auth, signal);
  const lookup = await lookUp(deps, name, auth, signal, { isDigestOnly: true });
  if (!('image' in lookup)) {
    if (lookup.copy === undefined) throw lookup.error;
    return lookup.copy.volumes;
  }
  if (lookup.local === undefined)
    return volumesOfDigest(deps, `${name}@${lookup.image.digest}`, auth, signal);
  return lookup.local.volumes;
}

async function volumesOfDigest(
  deps: Deps,
  pinned: string,
  auth: RegistryAuth | undefined,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const { images, clock, log } = deps;
  const done = new AbortController();
  const running = AbortSignal.any([signal, done.signal]);
  const ofNodes = copyOnNodes(deps, pinned, running).then(
    (copy) => (copy?.digest === digestOfName(pinned) ? copy?.volumes : undefined),
    (error: unknown) => {
      if (!running.aborted)
        log.warn('cannot search the nodes for an image', {
          image: pinned,
          error: messageOf(error),
        });
      return undefined;
    },
  );
  try {
    const early = await Promise.race([ofNodes, sleep(clock, NODES_BEFORE_REGISTRY_MS, running)]);
    if (early !== undefined) return early;
    return await withDeadline(clock, REGISTRY_MS, signal, (limited) =>
      images.declaredVolumes(pinned, auth, limited),
    ).catch(async (error: unknown) => (await ofNodes) ?? Promise.reject(error));
  } finally {
    done.abort();
  }
}

/**
 * Pins the tag of a service's image to a digest, unless the client did. All nodes then run the same image and can fetch it
 * from each other, so a failover needs no registry. `before` is the stored spec of a service that is being updated.
 */
export async function withPinnedImage(
  deps: Deps,
  spec: ServiceSpec,
  call: Request,
  before?: ServiceSpec,
): Promise<PinnedSpec> {
  const pinned = await pin(deps, spec, call, before);
  if (!comparesImages(call)) return pinned;
  return { ...pinned, spec: withRequestedImage(pinned.spec, spec.task?.container?.image ?? '') };
}

async function pin(
  deps: Deps,
  spec: ServiceSpec,
  call: Request,
  before: ServiceSpec | undefined,
): Promise<PinnedSpec> {
  const { caller, headers, signal } = call;
  const name = spec.task?.container?.image ?? '';
  const unchanged = { spec, warnings: [] };
  const current = before?.task?.container?.image ?? '';
  if (name.includes('@') && name === current && before && isForcedUpdate(before, spec)) {
    const { image, warnings } = await imageAfterForce(deps, current, signal);
    return { spec: withImage(spec, image), warnings };
  }
  if (name === '' || name.includes('@') || !canQueryRegistries(caller)) return unchanged;
  const isSameTag = before !== undefined && isSameImageName(withoutDigest(current), name);
  if (before !== undefined && isSameTag && preservesTasks(before, spec, call)) {
    return { spec: withImageOf(before, spec), warnings: [] };
  }
  let lookup: Lookup;
  try {
    if (await isImageId(deps, name)) return unchanged;
    lookup = await lookUp(deps, name, registryAuth(headers['x-registry-auth']), signal);
  } catch (error) {
    // Pass an invalid image reference on unchanged, for the managers to reject.
    if (isShoalError(error, 'invalid-argument')) return unchanged;
    throw error;
  }
  const pinnedTo = (digest: string) =>
    before !== undefined && isSameTag && digest === digestOfName(current)
      ? withImageOf(before, spec)
      : withImage(spec, `${withTag(name)}@${digest}`);
  if ('image' in lookup) return { spec: pinnedTo(lookup.image.digest), warnings: [] };

  const digest = (isSameTag ? digestOfName(current) : undefined) ?? lookup.copy?.digest;
  const reason = messageOf(lookup.error);
  deps.log.warn('cannot resolve the image of a service', { image: name, error: reason });
  const isRefused =
    isShoalError(lookup.error, 'not-found') || isShoalError(lookup.error, 'unauthenticated');
  const consequence =
    digest === undefined
      ? isRefused
        ? 'Its tasks cannot start unless a node can pull it.'
        : 'Each node will pull the tag independently, so nodes may run different versions.'
      : `The service uses ${digest}, which the cluster already has and which may be outdated.`;
  return {
    spec: digest === undefined ? spec : pinnedTo(digest),
    warnings: [`image ${name} could not be accessed on its registry: ${reason}. ${consequence}`],
  };
}

/**
 * Prefers an image that was built or loaded on this host, then the registry's, then one that was built or loaded on another
 * node. The registry precedes other nodes so that a worker cannot substitute its own image for a public one.
 */
async function lookUp(
  { images, membership, clock }: Deps,
  name: string,
  auth: RegistryAuth | undefined,
  signal: AbortSignal,
  options: Readonly<{ isDigestOnly?: boolean }> = {},
): Promise<Lookup> {
  const here = await images.named(name);
  if (here?.isPulled === false) return { image: toResolvedImage(here), local: here };
  const done = new AbortController();
  const running = AbortSignal.any([signal, done.signal]);
  try {
    const registry = withDeadline(clock, REGISTRY_MS, running, (limited) =>
      images.resolve(name, auth, limited, options),
    ).then(
      (image) => ({ image }),
      (error: unknown) => ({ error }),
    );
    const early = await Promise.race([registry, sleep(clock, REGISTRY_BEFORE_LOCAL_MS, running)]);
    if (early !== undefined && 'image' in early) return early;
    const copy = here ?? (await membership.findImage(name, signal));
    if (copy?.isPulled === false) return { image: toResolvedImage(copy), local: copy };
    const result = await registry;
    signal.throwIfAborted();
    return { ...result, copy };
  } finally {
    done.abort();
  }
}

/** Reports whether `name` is an image id, or the prefix of one on this host. No registry resolves ids. */
async function isImageId({ images }: Deps, name: string): Promise<boolean> {
  if (/^(sha256:[0-9a-f]+|[0-9a-f]{64})$/.test(name)) return true;
  if (!/^[0-9a-f]+$/.test(name)) return false;
  const all = await images.list();
  if (all.some(({ tags }) => tags.includes(withTag(name)))) return false;
  return all.some(({ id }) => id.startsWith(`sha256:${name}`));
}

/**
 * Reports whether an update with an unchanged tag must keep the image that the tasks run. That is the case if the
 * update scales the service. It is also the case if the client is shown the image without a digest, because it then
 * sends the plain tag back with every update.
 */
function preservesTasks(before: ServiceSpec, after: ServiceSpec, call: Request): boolean {
  // Ignore network targets and placement. Clients send network names where the stored spec has ids, and they add
  // placement platforms when they resolve a tag.
  const comparable = ({ task }: ServiceSpec) =>
    task && {
      ...shownTaskSpec(task),
      container: { ...shownTaskSpec(task).container, image: '', registryAuth: '' },
      networks: task.networks.length,
      placement: undefined,
    };
  if (!sameValue(comparable(before), comparable(after))) return false;
  if (comparesImages(call) && requestedImage(before) !== undefined) return true;
  const isPinned = digestOfName(before.task?.container?.image ?? '') !== undefined;
  const count = taskCount(after);
  return !isPinned || (count !== undefined && count !== taskCount(before));
}

function taskCount({ mode }: ServiceSpec): number | undefined {
  if (mode?.$case === 'replicatedJob') return mode.value.totalCompletions;
  return mode?.$case === 'replicated' ? mode.value.replicas : undefined;
}

/**
 * Returns `spec` with the image of `before`. It also keeps the placement platforms that a client recorded with the
 * digest, because dropping them would replace the tasks.
 */
function withImageOf(before: ServiceSpec, spec: ServiceSpec): ServiceSpec {
  const withOldImage = withImage(spec, before.task?.container?.image ?? '');
  const platforms = before.task?.placement?.platforms ?? [];
  const given = spec.task?.placement;
  const isPinned = digestOfName(before.task?.container?.image ?? '') !== undefined;
  if (!isPinned || platforms.length === 0 || (given?.platforms.length ?? 0) > 0)
    return withOldImage;
  const placement = { constraints: [], spreadOver: [], maxReplicasPerNode: 0, ...given, platforms };
  return { ...withOldImage, task: { ...withOldImage.task, placement } } as ServiceSpec;
}

function toResolvedImage({ mediaType, digest, sizeBytes, architecture, os }: FoundImage): Resolved {
  return { mediaType, digest, sizeBytes, platforms: [{ architecture, os }] };
}

function withImage(spec: ServiceSpec, image: string): ServiceSpec {
  const container = { ...spec.task?.container, image };
  return { ...spec, task: { ...spec.task, container } } as ServiceSpec;
}
