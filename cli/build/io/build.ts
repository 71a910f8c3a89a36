import { Readable } from 'node:stream';
import {
  BUILD_PATH,
  type BuildInputsJson,
  type ServiceImageJson,
  type ServiceImageQuery,
} from '../../../shared/docker/api/service-images.ts';
import { isRemoteContext } from '../../../shared/docker/build-context.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { buildLogins } from '../../image/io/registry-logins.ts';
import { printNote, warn } from '../../output/io/output.ts';
import type { BuildOptions } from '../build-options.ts';
import { type Dockerfile, dockerfileOf, secretContent } from './build-files.ts';
import { contextTar, noFiles } from './context-tar.ts';
import { uploadContext } from './context-upload.ts';

type Result = Partial<ServiceImageJson>;
type Line = Readonly<{ stream?: string; aux?: Result; error?: string }>;

/** Builds an image on the daemon, prints the build progress, and returns the image ID. */
export async function buildImage(engine: Engine, options: BuildOptions): Promise<string> {
  const dockerfile = await dockerfileOf(options);
  const path = `/build?${queryOf(options, dockerfile)}`;
  return run(engine, path, await archiveOf(options, dockerfile), 'ID');
}

/** Builds the image of a service on the daemon, after uploading the changes of its contexts. Returns the image's reference. */
export async function buildOnCluster(
  engine: Engine,
  name: ServiceImageQuery,
  options: BuildOptions,
): Promise<string> {
  const dockerfile = await dockerfileOf(options);
  const path = `${BUILD_PATH}?${queryOf(options, dockerfile)}&${new URLSearchParams(name)}`;
  const archive = () => archiveOf(options, dockerfile);
  const inputs = hasInputs(options) ? await uploadInputs(engine, options) : undefined;
  const chunks = isRemoteContext(options.directory)
    ? { Index: [], Data: [] }
    : await uploadContext(engine, archive);
  if (chunks === undefined) {
    if (inputs !== undefined) throw tooLarge(options.directory);
    return run(engine, path, await archive(), 'Reference');
  }
  const body = Readable.from([JSON.stringify({ ...chunks, ...inputs })]);
  return run(engine, path, body, 'Reference', { 'content-type': 'application/json' });
}

/** Reports whether a build has options that only `BuildInputsJson` can express. */
export function hasInputs({ secrets, contexts, noCacheStages }: BuildOptions): boolean {
  return secrets.length + Object.keys(contexts).length + noCacheStages.length > 0;
}

async function uploadInputs(engine: Engine, options: BuildOptions): Promise<BuildInputsJson> {
  const secrets: [string, string][] = [];
  for (const secret of options.secrets)
    secrets.push([secret.id, (await secretContent(secret)).toString('base64')]);
  const contexts: [string, BuildInputsJson['Contexts'][string]][] = [];
  for (const [name, source] of Object.entries(options.contexts)) {
    const context = isRemoteContext(source)
      ? { URL: source }
      : await uploadContext(engine, () => contextTar(source));
    if (context === undefined) throw tooLarge(source);
    contexts.push([name, context]);
  }
  return {
    Secrets: Object.fromEntries(secrets),
    Contexts: Object.fromEntries(contexts),
    NoCacheStages: options.noCacheStages,
  };
}

function tooLarge(directory: string): Error {
  return new Error(
    `build context ${directory} does not fit in the manager's cache, which a build with secrets, additional contexts or no_cache_filter requires: exclude files with .dockerignore, or use --build-on local`,
  );
}

/** Like `buildOnCluster`, but only with Docker's routes, for daemons older than 0.3.0. */
export async function buildAndPin(
  engine: Engine,
  repository: string,
  options: BuildOptions,
): Promise<string> {
  const id = await buildImage(engine, options);
  const tag = id.replace('sha256:', '').slice(0, 12);
  const query = new URLSearchParams({ repo: repository, tag });
  await engine.post(`/images/${id}/tag?${query}`);
  const name = `${repository}:${tag}`;
  const { Descriptor } = await engine.get<{ Descriptor: { digest: string } }>(
    `/distribution/${name}/json`,
  );
  return `${name}@${Descriptor.digest}`;
}

function queryOf(options: BuildOptions, dockerfile: Dockerfile): URLSearchParams {
  const { platforms, network, shmSizeBytes, ulimits } = options;
  const query = new URLSearchParams({
    dockerfile: dockerfile.name,
    buildargs: JSON.stringify(options.args),
    labels: JSON.stringify(options.labels),
    target: options.target,
    ...(options.noCache && { nocache: '1' }),
    ...(options.pull && { pull: '1' }),
    ...(platforms[0] !== undefined && { platform: platforms[0] }),
    ...(network !== '' && { networkmode: network }),
    ...(shmSizeBytes > 0 && { shmsize: String(shmSizeBytes) }),
    ...(ulimits.length > 0 && { ulimits: JSON.stringify(ulimits) }),
    ...(isRemoteContext(options.directory) && { remote: options.directory }),
  });
  for (const tag of options.tags) query.append('t', tag);
  for (const host of options.extraHosts) query.append('extrahosts', host);
  return query;
}

async function archiveOf({ directory }: BuildOptions, dockerfile: Dockerfile): Promise<Readable> {
  return isRemoteContext(directory) ? noFiles() : contextTar(directory, dockerfile);
}

/** Sends a build request with the client's registry logins, prints the progress, and returns one field of the result. */
async function run(
  engine: Engine,
  path: string,
  body: Readable,
  field: keyof Result,
  headers: Readonly<Record<string, string>> = {},
): Promise<string> {
  // Most builds need no credentials, so an unreadable configuration must not prevent them.
  const logins = await buildLogins().catch((error: unknown) => {
    warn(`building without registry credentials: ${messageOf(error)}`);
    return undefined;
  });
  const all = { ...headers, ...(logins !== undefined && { 'x-registry-config': logins }) };
  let result: string | undefined;
  for await (const text of engine.uploadLines(path, body, all)) {
    const { stream, aux, error } = JSON.parse(text) as Line;
    if (error !== undefined) throw new Error(error);
    if (stream !== undefined) printNote(stream);
    result = aux?.[field] ?? result;
  }
  if (result === undefined)
    throw new Error('the build finished, but the daemon did not return an image ID');
  return result;
}
