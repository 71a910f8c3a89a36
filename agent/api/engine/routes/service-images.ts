// Builds and uploads of the images of services. Unlike Docker's routes, these transfer only what the host lacks, choose the
// image's tag, and are open to operators without the hosts permission.

import { ownerOf } from '../../../../shared/access/io/image-owner.ts';
import {
  BUILD_PATH,
  CHUNKS_FULL_STATUS,
  CHUNKS_PATH,
  LOAD_PATH,
  MAX_ALSO,
  MISSING_PATH,
  type MissingContentJson,
  type ServiceImageJson,
} from '../../../../shared/docker/api/service-images.ts';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { base64, exact, mapOf, text, texts } from '../../../../shared/json/codec.ts';
import { denied } from '../../../builder/confinement.ts';
import {
  contextArchive,
  type EntryFilter,
  framedChunks,
} from '../../../builder/context/io/chunked-context.ts';
import { decompressed } from '../../../image/io/decompress.ts';
import { contentName, ownedRepository } from '../../../image/owner.ts';
import type { ServiceImageName, StoredImage } from '../../../image/types.ts';
import { type Call, empty, HttpError, json, notSupported, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import { parseBuildQuery } from '../build/query.ts';
import type { EngineDeps } from '../deps.ts';
import { primed } from '../streams/primed.ts';
import { type BuildDeps, classicOutput, type ExtraContext, type ExtraInputs } from './build.ts';
import { publishImageEvent } from './images.ts';
import { progress } from './progress.ts';

type Deps = BuildDeps & Pick<EngineDeps, 'images'>;

/** Parameters of `POST /build` that would name other images, or join the builds and sessions of other clients. */
const UNSUPPORTED_PARAMETERS = ['t', 'session', 'buildid', 'version'];

export const contentList = exact<{ layers: string[]; chunks: string[] }>({
  layers: ['Layers', texts],
  chunks: ['Chunks', texts],
});

type Chunks = { index: string[]; data: string[] };

const CHUNKS = { index: ['Index', texts], data: ['Data', texts] } as const;

export const buildBody = exact<
  Chunks & {
    secrets: Record<string, Buffer>;
    contexts: Record<string, Chunks & { url: string }>;
    noCacheStages: string[];
  }
>({
  ...CHUNKS,
  secrets: ['Secrets', mapOf(base64)],
  contexts: ['Contexts', mapOf(exact<Chunks & { url: string }>({ ...CHUNKS, url: ['URL', text] }))],
  noCacheStages: ['NoCacheStages', texts],
});

export function serviceImageRoutes(deps: Deps): Route[] {
  return [
    [`POST ${MISSING_PATH}`, (call) => missing(deps, call)],
    [`POST ${CHUNKS_PATH}`, (call) => storeChunks(deps, call)],
    [`POST ${BUILD_PATH}`, (call) => build(deps, call)],
    [`POST ${LOAD_PATH}`, (call) => load(deps, call)],
  ];
}

async function missing({ images, contextChunks }: Deps, call: Call): Promise<Reply> {
  const { layers, chunks } = contentList.decode(await call.json(), '');
  const owner = ownerOf(call.caller);
  return json({
    Layers: await images.missingLayers(layers, owner),
    Chunks: await contextChunks.missing(chunks, owner),
    BuildInputs: true,
  } satisfies MissingContentJson);
}

async function storeChunks({ contextChunks }: Deps, call: Call): Promise<Reply> {
  try {
    await contextChunks.store(framedChunks(decompressed(call.body())), ownerOf(call.caller));
  } catch (error) {
    if (!isShoalError(error, 'resource-exhausted')) throw error;
    throw new HttpError(CHUNKS_FULL_STATUS, error.message);
  }
  return empty(204);
}

async function build(deps: Deps, call: Call): Promise<Reply> {
  const { builder, images } = deps;
  const { signal } = call;
  if (builder === undefined) throw notSupported('building images');
  const unsupported = UNSUPPORTED_PARAMETERS.find((name) => call.query.has(name));
  if (unsupported !== undefined) {
    throw new HttpError(400, `parameter ${unsupported} is only supported by POST /build`);
  }
  const query = parseBuildQuery(call.query);
  const owner = ownerOf(call.caller);
  if (owner !== undefined && query.remote !== '') throw denied('building from a URL');
  const also = call.query.getAll('also');
  if (also.length > MAX_ALSO)
    throw new HttpError(400, `parameter also can be given at most ${MAX_ALSO} times`);
  const serviceNames = { ...nameOf(call), also: also.map((one) => nameOf(call, one).repository) };
  const onBuilt = async (id: string) => {
    const stored: ServiceImageJson[] = [];
    for (const repository of [serviceNames.repository, ...serviceNames.also]) {
      const name = contentName(repository, id);
      publishImageEvent(deps, 'tag', await images.get(name), name);
      stored.push(await imageJson(deps, { id, name }));
    }
    const Also = stored.slice(1).map(({ Reference }) => Reference);
    return { ...stored[0], ...(Also.length > 0 && { Also }) };
  };
  const extra = await inputsOf(deps, call, serviceNames.repository);
  const job = {
    builder,
    query,
    call,
    extra,
    signal,
    owner,
    serviceNames,
    onBuilt,
  };
  return progress(await primed(classicOutput(deps, job)), deps.disk);
}

/** Reads the request's body if it is a `buildBody`. Otherwise it is the archive of the context. */
async function inputsOf(
  { contextChunks, lastContext }: Deps,
  call: Call,
  repository: string,
): Promise<ExtraInputs | undefined> {
  if (!call.headers['content-type']?.startsWith('application/json')) return undefined;
  const { secrets, contexts, noCacheStages, ...main } = buildBody.decode(await call.json(), '');
  const owner = ownerOf(call.caller);
  const archiveOf =
    ({ index, data }: Chunks) =>
    (includes?: EntryFilter) =>
      contextArchive(contextChunks.read(index, owner), contextChunks.read(data, owner), includes);
  const named = Object.entries(contexts).map(([name, context]): [string, ExtraContext] => {
    const { url } = context;
    const [, reference] = /^docker-image:\/\/(.*)$/s.exec(url) ?? [];
    if (reference !== undefined) return [name, { kind: 'image', reference }];
    if (url === '') return [name, { kind: 'archive', open: archiveOf(context) }];
    if (owner !== undefined) throw denied('building from a URL');
    return [name, { kind: 'url', url }];
  });
  return {
    openContext: () =>
      lastContext.open(JSON.stringify([owner, repository]), archiveOf(main), call.signal),
    secrets: new Map(Object.entries(secrets)),
    contexts: new Map(named),
    noCacheStages,
  };
}

async function load(deps: Deps, call: Call): Promise<Reply> {
  const { images } = deps;
  const owner = ownerOf(call.caller);
  const stored = await images.upload(call.body(), nameOf(call), owner, call.signal);
  publishImageEvent(deps, 'load', await images.get(stored.name), stored.name);
  return json(await imageJson(deps, stored));
}

function nameOf({ query, caller }: Call, repository = query.get('repo') ?? ''): ServiceImageName {
  if (repository === '') throw new HttpError(400, 'repo is required');
  const owner = ownerOf(caller);
  // An owner is not allowed to remove images, so its images are always removed automatically.
  const isDisposable = owner !== undefined || query.get('disposable') === '1';
  return { repository: ownedRepository(owner, repository), isDisposable };
}

async function imageJson({ images }: Deps, { id, name }: StoredImage): Promise<ServiceImageJson> {
  const found = await images.named(name);
  if (found === undefined) throw new ShoalError('not-found', `image ${name} was just removed`);
  return { ID: id, Reference: `${name}@${found.digest}` };
}
