import { Readable } from 'node:stream';
import {
  BUILD_PATH,
  type ServiceImageJson,
  type ServiceImageQuery,
} from '../../../shared/docker/api/service-images.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { buildLogins } from '../../image/io/registry-logins.ts';
import { printNote, warn } from '../../output/io/output.ts';
import { type BuildOptions, isRemoteContext } from '../build-options.ts';
import { contextTar, noFiles } from './context-tar.ts';
import { uploadContext } from './context-upload.ts';

type Result = Partial<ServiceImageJson>;
type Line = Readonly<{ stream?: string; aux?: Result; error?: string }>;

/** Builds an image on the daemon, prints the build progress, and returns the image ID. */
export async function buildImage(engine: Engine, options: BuildOptions): Promise<string> {
  return run(engine, `/build?${queryOf(options)}`, await archiveOf(options), 'ID');
}

/** Builds the image of a service on the daemon, after uploading the changes of its context. Returns the image's reference. */
export async function buildOnCluster(
  engine: Engine,
  name: ServiceImageQuery,
  options: BuildOptions,
): Promise<string> {
  const path = `${BUILD_PATH}?${queryOf(options)}&${new URLSearchParams(name)}`;
  const chunks = isRemoteContext(options.directory)
    ? undefined
    : await uploadContext(engine, () => archiveOf(options));
  if (chunks === undefined) return run(engine, path, await archiveOf(options), 'Reference');
  const body = Readable.from([JSON.stringify(chunks)]);
  return run(engine, path, body, 'Reference', { 'content-type': 'application/json' });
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

function queryOf(options: BuildOptions): URLSearchParams {
  const query = new URLSearchParams({
    dockerfile: options.dockerfile,
    buildargs: JSON.stringify(options.args),
    labels: JSON.stringify(options.labels),
    target: options.target,
    ...(options.noCache && { nocache: '1' }),
    ...(options.pull && { pull: '1' }),
    ...(isRemoteContext(options.directory) && { remote: options.directory }),
  });
  for (const tag of options.tags) query.append('t', tag);
  return query;
}

async function archiveOf({ directory, dockerfile }: BuildOptions): Promise<Readable> {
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
