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
import { warn } from '../../output/io/output.ts';
import type { BuildOptions } from '../build-options.ts';
import { type Dockerfile, dockerfileOf, secretContent } from './build-files.ts';
import { type BuildLog, FULL_LOG } from './build-log.ts';
import { contextTar, filesToSend } from './context-files.ts';
import { uploadContext } from './context-upload.ts';
import { UploadMeter } from './upload-meter.ts';

type Result = Pick<ServiceImageJson, 'ID'> & Partial<ServiceImageJson>;
const JSON_BODY = { 'content-type': 'application/json' };
const NO_RESULT = 'the build finished, but the daemon did not return an image ID';

type Line = Readonly<{ stream?: string; aux?: Result; error?: string }>;

/** Builds an image on the daemon, and returns the image ID. */
export async function buildImage(
  engine: Engine,
  options: BuildOptions,
  log = FULL_LOG,
): Promise<string> {
  const dockerfile = await dockerfileOf(options);
  const path = `/build?${queryOf(options, dockerfile)}`;
  return (await run(engine, path, await archiveOf(options, dockerfile), log)).ID;
}

/**
 * Builds the image of a service on the daemon, after uploading the changes of its contexts. Returns its reference, followed
 * by those in the repositories `also`.
 */
export async function buildOnCluster(
  engine: Engine,
  name: ServiceImageQuery,
  also: readonly string[],
  options: BuildOptions,
  log: BuildLog,
): Promise<string[]> {
  const dockerfile = await dockerfileOf(options);
  const names = new URLSearchParams(name);
  for (const repository of also) names.append('also', repository);
  const path = `${BUILD_PATH}?${queryOf(options, dockerfile)}&${names}`;
  const meter = new UploadMeter('the build context');
  const inputs = hasInputs(options) ? await uploadInputs(engine, options, meter) : undefined;
  const chunks = isRemoteContext(options.directory)
    ? { Index: [], Data: [] }
    : await uploadContext(engine, () => filesToSend(options.directory, dockerfile, options), meter);
  if (chunks === undefined && inputs !== undefined) throw tooLarge(options.directory);
  if (chunks !== undefined) log.uploaded(meter.sentBytes);
  const { Reference, Also = [] } = await (chunks === undefined
    ? run(engine, path, await archiveOf(options, dockerfile), log)
    : run(engine, path, Readable.from([JSON.stringify({ ...chunks, ...inputs })]), log, JSON_BODY));
  if (Reference === undefined) throw new Error(NO_RESULT);
  return [Reference, ...Also];
}

/** Reports whether a build has options that only `BuildInputsJson` can express. */
function hasInputs({ secrets, contexts, noCacheStages }: BuildOptions): boolean {
  return secrets.length + Object.keys(contexts).length + noCacheStages.length > 0;
}

async function uploadInputs(
  engine: Engine,
  options: BuildOptions,
  meter: UploadMeter,
): Promise<BuildInputsJson> {
  const secrets: [string, string][] = [];
  for (const secret of options.secrets)
    secrets.push([secret.id, (await secretContent(secret)).toString('base64')]);
  const contexts: [string, BuildInputsJson['Contexts'][string]][] = [];
  for (const [name, source] of Object.entries(options.contexts)) {
    const context = isRemoteContext(source)
      ? { URL: source }
      : await uploadContext(engine, () => filesToSend(source, undefined, options), meter);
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

async function archiveOf(options: BuildOptions, dockerfile: Dockerfile): Promise<Readable> {
  const { directory } = options;
  return isRemoteContext(directory)
    ? Readable.from([])
    : contextTar(directory, dockerfile, options);
}

/** Sends a build request with the client's registry logins, and returns the result. */
async function run(
  engine: Engine,
  path: string,
  body: Readable,
  log: BuildLog,
  headers: Readonly<Record<string, string>> = {},
): Promise<Result> {
  // Most builds need no credentials, so an unreadable configuration must not prevent them.
  const logins = await buildLogins(engine.storedLogins).catch((error: unknown) => {
    warn(`building without registry credentials: ${messageOf(error)}`);
    return undefined;
  });
  const all = { ...headers, ...(logins !== undefined && { 'x-registry-config': logins }) };
  let result: Result | undefined;
  for await (const text of engine.uploadLines(path, body, all)) {
    const { stream, aux, error } = JSON.parse(text) as Line;
    if (error !== undefined) throw new Error(error);
    if (stream !== undefined) log.write(stream);
    result = aux ?? result;
  }
  if (result === undefined) throw new Error(NO_RESULT);
  return result;
}
