import { ownerOf } from '../../../../shared/access/io/image-owner.ts';
import { Channel } from '../../../../shared/async/channel.ts';
import {
  familiarName,
  parseReference,
  withoutDigest,
} from '../../../../shared/docker/reference.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { applyChanges } from '../../../builder/language/changes.ts';
import { imageUsers } from '../../../containers/common/image-users.ts';
import type { Platform } from '../../../image/manifest.ts';
import { isOwnedBy } from '../../../image/owner.ts';
import { imageSizes } from '../../../image/sizes.ts';
import type { Image, ImageProgress, RegistryAuth } from '../../../image/types.ts';
import { matchesPlatform } from '../../../image/variants.ts';
import {
  type Call,
  empty,
  HttpError,
  isTrue,
  json,
  notSupported,
  type Reply,
} from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { filterImages, IMAGE_FILTERS } from '../images/image-filters.ts';
import { availableImages, imageFor, parsePlatformQuery } from '../images/image-platforms.ts';
import { filterFound, SEARCH_FILTERS, searchLimit } from '../images/image-search.ts';
import { registryAuth } from '../images/registry-auth.ts';
import { historyJson, imageJson, imageSummaryJson, manifestsJson } from '../json/image.ts';
import { checkHostUse } from '../permissions.ts';
import { parseFilters } from '../query/filters.ts';
import { resolveImage, resolveWithoutPull, volumesOfImage } from '../services/cluster-image.ts';
import { primed } from '../streams/primed.ts';
import { withDeadline } from './common.ts';
import { line, progress, progressLines, QUEUED_LINES } from './progress.ts';
import { push } from './push.ts';

type Deps = Pick<
  EngineDeps,
  'clock' | 'disk' | 'events' | 'images' | 'log' | 'membership' | 'packages' | 'runtime' | 'trust'
>;

const SBOM_MS = 120_000;
const FILES_MS = 3_000;
const MAX_NAMES = 20;

export function imageRoutes(deps: Deps): Route[] {
  return [
    ['GET /images/json', (call) => list(deps, call)],
    ['POST /images/create', (call) => create(deps, call)],
    ['POST /images/load', (call) => load(deps, call)],
    ['GET /images/get', (call) => save(deps, call, call.query.getAll('names'))],
    ['GET /images/search', (call) => search(deps, call)],
    ['GET /images/{name*}/get', (call) => save(deps, call, [call.params.name ?? ''])],
    ['GET /images/{name*}/json', (call) => inspect(deps, call)],
    [
      'GET /images/{name*}/history',
      async (call) =>
        json(
          historyJson(await imageFor(deps.images, call.params.name ?? '', platformOf(call, 48))),
        ),
    ],
    ['GET /images/{name*}/sbom', (call) => sbom(deps, call)],
    ['GET /images/{name*}/files', (call) => files(deps, call)],
    ['POST /images/{name*}/tag', (call) => tag(deps, call)],
    ['POST /images/{name*}/push', (call) => push(deps, call)],
    ['DELETE /images/{name*}', (call) => remove(deps, call)],
    ['GET /distribution/{name*}/json', (call) => distribution(deps, call)],
    ['GET /distribution/{name*}/volumes', (call) => declaredVolumes(deps, call)],
  ];
}

/** Returns the `platform` parameter. API versions before `since` ignore it. */
function platformOf({ api, query }: Call, since: number): Platform | undefined {
  return api >= since ? parsePlatformQuery(query.get('platform')) : undefined;
}

/** Returns a function that lists the ids of the containers that use an image. */
async function containersByImage(deps: Deps): Promise<(imageId: string) => string[]> {
  const groups = Map.groupBy(await deps.runtime.list(), ({ config }) => config.imageId);
  return (imageId) => (groups.get(imageId) ?? []).map(({ config }) => config.id);
}

/** Returns `Descriptor` and `Manifests` if the request asks for manifests and the image is an index. */
async function indexFields(deps: Deps, call: Call, name: string): Promise<object> {
  if (call.api < 47 || !isTrue(call.query.get('manifests'))) return {};
  const index = await deps.images.index(name).catch((error: unknown) => {
    // The image was removed after it was listed.
    if (isShoalError(error, 'not-found')) return undefined;
    throw error;
  });
  if (index === undefined) return {};
  return {
    ...(call.api >= 48 && { Descriptor: index.descriptor }),
    Manifests: manifestsJson(index, await containersByImage(deps)),
  };
}

async function inspect(deps: Deps, call: Call): Promise<Reply> {
  const name = call.params.name ?? '';
  const platform = platformOf(call, 49);
  if (platform !== undefined && isTrue(call.query.get('manifests'))) {
    throw new HttpError(
      400,
      'conflicting options: manifests and platform options cannot both be set',
    );
  }
  const image = await imageFor(deps.images, name, platform);
  return json({
    ...imageJson(image, call),
    ...(await indexFields(deps, call, name)),
  });
}

async function list(deps: Deps, call: Call): Promise<Reply> {
  const filters = parseFilters(call.query, IMAGE_FILTERS);
  const images = await deps.images.list();
  const find = (name: string) => deps.images.get(name);
  const wanted = await filterImages(images, filters, deps.clock.now(), find);
  const sizes = isTrue(call.query.get('shared-size')) ? imageSizes(images) : undefined;
  const users = call.api >= 51 ? await containersByImage(deps) : undefined;
  const rows = wanted.map(async (image) => ({
    ...imageSummaryJson(image, users?.(image.id).length ?? -1),
    ...(sizes && { SharedSize: sizes.sharedBytes.get(image.id) ?? 0 }),
    ...(await indexFields(deps, call, image.targetDigest)),
  }));
  const shown = (await Promise.all(rows)).sort((a, b) => b.Created - a.Created);
  return json(call.api >= 43 ? shown : shown.map(withNoneNames));
}

/** Adds the `<none>` placeholders that API versions before 1.43 return for an image without names. */
function withNoneNames(image: ReturnType<typeof imageSummaryJson>) {
  return {
    ...image,
    RepoTags: image.RepoTags.length > 0 ? image.RepoTags : ['<none>:<none>'],
    RepoDigests: image.RepoDigests.length > 0 ? image.RepoDigests : ['<none>@<none>'],
    VirtualSize: image.Size,
  };
}

async function create(deps: Deps, call: Call): Promise<Reply> {
  const source = call.query.get('fromSrc') ?? '';
  if (source !== '') return importImage(deps, call, source);
  // Old clients leave a trailing colon for `docker pull -a`.
  const name = (call.query.get('fromImage') ?? '').replace(/:$/, '');
  if (name === '') throw new HttpError(400, 'fromImage or fromSrc is required');
  const tagOrDigest = call.query.get('tag') ?? '';
  const separator = tagOrDigest.includes(':') ? '@' : ':';
  const reference = tagOrDigest === '' ? name : `${name}${separator}${tagOrDigest}`;
  const auth = registryAuth(call.headers['x-registry-auth']);
  const { tag, digest } = parseReference(reference);
  if (tag !== undefined || digest !== undefined) return pull(deps, call, auth, [reference]);
  // No tag means all tags. The CLI sends `latest` explicitly if the user gives no tag.
  const tags = await deps.images.tags(reference, auth, call.signal).catch((error: unknown) => {
    throw pullError(error);
  });
  if (tags.length === 0) throw new HttpError(404, `${reference} has no tags in its registry`);
  return pull(
    deps,
    call,
    auth,
    tags.map((each) => `${reference}:${each}`),
  );
}

async function pull(
  deps: Deps,
  call: Call,
  auth: RegistryAuth | undefined,
  references: readonly string[],
): Promise<Reply> {
  const platform = call.query.get('platform') ?? '';
  const lines = new Channel<ImageProgress>(QUEUED_LINES, call.signal);
  const all = async () => {
    for (const reference of references) {
      const image = await deps.images.pull(reference, {
        ...(auth && { auth }),
        ...(platform !== '' && { platform }),
        onProgress: (line) => lines.offer(line),
        signal: call.signal,
      });
      await deps.trust.cacheSignatures({ image, name: reference, auth }, call.signal);
      deps.events.publish({
        type: 'image',
        action: 'pull',
        actorId: reference,
        attributes: { ...image.config.labels, name: reference },
      });
    }
  };
  all().then(
    () => lines.close(),
    (error: unknown) => lines.fail(error),
  );
  // The registry responds before the first progress line, so an earlier failure can still use an HTTP error status.
  const chunks = await primed(lines).catch((error: unknown) => {
    throw pullError(error);
  });
  return progress(progressLines(chunks), deps.disk);
}

/**
 * Maps registry errors to status 500, as dockerd does. Clients would read 503 as "not a manager, try again". After a
 * 401, the docker CLI prompts for a user name, which makes scripts hang.
 */
function pullError(error: unknown): unknown {
  if (isShoalError(error, 'unavailable') || isShoalError(error, 'unauthenticated')) {
    return new HttpError(500, error.message, { cause: error });
  }
  return error;
}

async function importImage(deps: Deps, call: Call, source: string): Promise<Reply> {
  // The CLI uploads local files in the body. Any other source is a URL that this host downloads.
  const url = source.includes('://') ? source : `http://${source}`;
  const body = source === '-' ? call.body() : deps.images.download(url, call.signal);
  const platform = call.query.get('platform') ?? '';
  const repository = familiar(call.query.get('repo') ?? '');
  const tagName = call.query.get('tag') ?? '';
  const named = tagName === '' ? repository : `${repository}:${tagName}`;
  const image = await deps.images
    .import(body, {
      reference: repository === '' ? undefined : named,
      message: call.query.get('message') || `Imported from ${source}`,
      config: applyChanges(call.query.getAll('changes')),
      ...(platform !== '' && { platform }),
      signal: call.signal,
    })
    .catch((error: unknown) => {
      throw pullError(error);
    });
  if (repository !== '') publishImageEvent(deps, 'tag', image, familiarName(parseReference(named)));
  publishImageEvent(deps, 'import', image, image.id);
  return progress(singleChunk(line({ status: image.id })));
}

async function load(deps: Deps, call: Call): Promise<Reply> {
  const loaded = await deps.images.load(call.body(), call.signal, platformOf(call, 48));
  for (const name of loaded) {
    publishImageEvent(deps, 'load', await deps.images.get(name), name);
  }
  const text = loaded.map((name) =>
    line({ stream: `Loaded image${name.startsWith('sha256:') ? ' ID' : ''}: ${name}\n` }),
  );
  return progress(singleChunk(text.join('')));
}

async function* singleChunk(text: string): AsyncGenerator<string> {
  if (text !== '') yield text;
}

async function save(deps: Deps, call: Call, names: readonly string[]): Promise<Reply> {
  const wanted = names.flatMap((name) => name.split(',')).filter((name) => name !== '');
  if (wanted.length === 0) throw new HttpError(400, 'at least one image name is required');
  const chunks = await primed(
    deps.images.save(wanted, call.signal, undefined, platformOf(call, 48)),
  );
  return { kind: 'stream', status: 200, contentType: 'application/x-tar', chunks };
}

/** Returns an SPDX document of the packages in an image. Docker has no equivalent. */
async function sbom(deps: Deps, { params, signal }: Call): Promise<Reply> {
  const name = params.name ?? '';
  const image = await deps.images.get(name);
  return json(
    await withDeadline(deps.clock, SBOM_MS, signal, (limited) =>
      deps.packages.document(image, name, limited),
    ),
  );
}

/** Finds files in an image by their names. Docker has no equivalent. */
async function files(deps: Deps, { caller, params, query, signal }: Call): Promise<Reply> {
  const names = [...new Set(query.getAll('name'))];
  if (
    names.length === 0 ||
    names.length > MAX_NAMES ||
    !names.every((name) => /^[^/\0]{1,255}$/.test(name))
  )
    throw new HttpError(400, `name must be a file name, and must occur 1 to ${MAX_NAMES} times`);
  const [owner, name] = [ownerOf(caller), params.name ?? ''];
  // A digest can select any image of the host, but only an owner's builds have its tags.
  const reference = owner === undefined ? name : withoutDigest(name);
  if (owner !== undefined && !isOwnedBy(owner, reference)) checkHostUse(caller);
  const image = await deps.images.get(reference);
  return json(
    await withDeadline(deps.clock, FILES_MS, signal, (limited) =>
      deps.packages.files(image, names, limited),
    ),
  );
}

async function tag(deps: Deps, call: Call): Promise<Reply> {
  const name = call.params.name ?? '';
  const repository = familiar(call.query.get('repo') ?? '');
  if (repository === '') throw new HttpError(400, 'repo is required');
  const target = `${repository}:${call.query.get('tag') || 'latest'}`;
  await deps.images.tag(name, target);
  publishImageEvent(deps, 'tag', await deps.images.get(target), target);
  return empty(201);
}

async function remove(deps: Deps, call: Call): Promise<Reply> {
  if (call.api >= 50) await checkRemovedPlatforms(deps, call);
  const image = await deps.images.get(call.params.name ?? '');
  const removed = await deps.images.remove(call.params.name ?? '', {
    force: isTrue(call.query.get('force')),
    inUse: await imageUsers(deps.runtime),
  });
  publishRemoved(deps, image, removed);
  return json(removedJson(removed));
}

/**
 * Checks that the `platforms` parameter includes every platform of the image that this host has, because Shoal can only
 * remove an image as a whole.
 */
async function checkRemovedPlatforms(deps: Deps, { params, query }: Call): Promise<void> {
  const name = params.name ?? '';
  const platforms = query.getAll('platforms').flatMap((raw) => parsePlatformQuery(raw) ?? []);
  if (platforms.length === 0) return;
  for (const platform of platforms) await imageFor(deps.images, name, platform);
  const images = await availableImages(deps.images, name);
  if (images.every((image) => platforms.some((each) => matchesPlatform(image, each)))) return;
  throw notSupported('removing only some platforms of an image');
}

export type Removed = Awaited<ReturnType<EngineDeps['images']['remove']>>;

export function removedJson(removed: Removed) {
  return removed.map(({ untagged, deleted }) => ({
    ...(untagged !== undefined && { Untagged: untagged }),
    ...(deleted !== undefined && { Deleted: deleted }),
  }));
}

/** Publishes `untag` for each removed name, and `delete` if the image itself was removed. */
export function publishRemoved(
  deps: Pick<EngineDeps, 'events'>,
  image: Image,
  removed: Removed,
): void {
  for (const { untagged, deleted } of removed) {
    if (untagged !== undefined) publishImageEvent(deps, 'untag', image, untagged);
    if (deleted !== image.id) continue;
    const attributes = { name: deleted };
    deps.events.publish({ type: 'image', action: 'delete', actorId: deleted, attributes });
  }
}

export function publishImageEvent(
  deps: Pick<EngineDeps, 'events'>,
  action: string,
  image: Image,
  name: string,
): void {
  const attributes = { ...image.config.labels, name };
  deps.events.publish({ type: 'image', action, actorId: image.id, attributes });
}

async function distribution(deps: Deps, call: Call): Promise<Reply> {
  const [name, lookup] = [call.params.name ?? '', call.query.get('lookup') ?? ''];
  if (lookup !== '' && lookup !== 'digest' && lookup !== 'nodes')
    throw new HttpError(400, `invalid lookup "${lookup}": expected digest or nodes`);
  const resolved =
    lookup === '' ? resolveImage(deps, name, call) : resolveWithoutPull(deps, name, lookup, call);
  const found = await resolved.catch((error: unknown) => {
    throw pullError(error);
  });
  return json({
    Descriptor: { mediaType: found.mediaType, digest: found.digest, size: found.sizeBytes },
    Platforms: found.platforms.map(({ architecture, os }) => ({ architecture, os })),
    ...('isLocal' in found && { Local: found.isLocal }),
  });
}

async function declaredVolumes(deps: Deps, call: Call): Promise<Reply> {
  const Volumes = await volumesOfImage(deps, call.params.name ?? '', call).catch(
    (error: unknown) => {
      throw pullError(error);
    },
  );
  return json({ Volumes });
}

async function search(deps: Deps, call: Call): Promise<Reply> {
  const filters = parseFilters(call.query, SEARCH_FILTERS);
  const limit = searchLimit(call.query.get('limit'));
  const term = call.query.get('term') ?? '';
  if (term === '') throw new HttpError(400, 'term is required');
  // Validate the filter values before querying the registry.
  filterFound([], filters);
  const auth = registryAuth(call.headers['x-registry-auth']);
  const found = await deps.images.search(term, limit, auth, call.signal).catch((error: unknown) => {
    throw pullError(error);
  });
  return json(
    filterFound(found, filters).map((each) => ({
      star_count: each.stars,
      is_official: each.isOfficial,
      name: each.name,
      is_automated: each.isAutomated,
      description: each.description,
    })),
  );
}

/** Shortens a repository name. The CLI sends `docker.io/library/x` when the user typed `x`. */
function familiar(repository: string): string {
  return repository.replace(/^docker\.io\/(library\/)?/, '');
}
