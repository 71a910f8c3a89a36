import { containerEvent, doneBy } from '../../../containers/events/container-events.ts';
import { fileMissing } from '../../../containers/files/container-files.ts';
import { absolutePath, baseName } from '../../../containers/files/container-path.ts';
import { type PathStat, pathStatJson } from '../../../containers/files/path-stat.ts';
import { decompressed } from '../../../image/io/decompress.ts';
import { type Call, empty, isTrue, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { findContainer } from './find-container.ts';

type FileDeps = Pick<EngineDeps, 'runtime' | 'files' | 'events'>;

/**
 * Routes for `docker cp`. The CLI sends one or two HEAD requests, and then one GET or PUT request that transfers the
 * files.
 */
export function archiveRoutes(deps: FileDeps): Route[] {
  return [
    ['HEAD /containers/{id}/archive', (call) => statPath(deps, call)],
    ['GET /containers/{id}/archive', (call) => read(deps, call)],
    ['PUT /containers/{id}/archive', (call) => write(deps, call)],
  ];
}

/** Runs `work` with the container and the file path that the API request specifies. */
async function withContainerPath<T>(
  deps: FileDeps,
  { params, query }: Call,
  work: (container: Awaited<ReturnType<typeof findContainer>>, path: string) => Promise<T>,
): Promise<T> {
  const named = params.id ?? '';
  const path = query.get('path') ?? '';
  const container = await findContainer(deps.runtime, named);
  try {
    return await work(container, path);
  } catch (error) {
    throw fileMissing(error, path, named);
  }
}

function statHeader(path: string, stat: PathStat): Readonly<Record<string, string>> {
  const json = JSON.stringify(pathStatJson(baseName(absolutePath(path)), stat));
  return { 'X-Docker-Container-Path-Stat': Buffer.from(json).toString('base64') };
}

function statPath(deps: FileDeps, call: Call): Promise<Reply> {
  return withContainerPath(deps, call, async ({ config }, path) => {
    const stat = await deps.files.stat(config.id, path, call.signal);
    return { kind: 'empty', status: 200, headers: statHeader(path, stat) };
  });
}

function read(deps: FileDeps, call: Call): Promise<Reply> {
  return withContainerPath(deps, call, async ({ config }, path) => {
    const { stat, tar } = await deps.files.pack(config.id, path, call.signal);
    deps.events.publish(containerEvent(config, 'archive-path', doneBy(call.caller)));
    return {
      kind: 'stream',
      status: 200,
      contentType: 'application/x-tar',
      headers: statHeader(path, stat),
      chunks: tar,
    };
  });
}

function write(deps: FileDeps, call: Call): Promise<Reply> {
  return withContainerPath(deps, call, async ({ config }, path) => {
    const options = {
      keepKinds: isTrue(call.query.get('noOverwriteDirNonDir')),
      asUser: isTrue(call.query.get('copyUIDGID')),
    };
    const tar = decompressed(call.body());
    await deps.files.unpack(config.id, path, tar, options, call.signal);
    deps.events.publish(containerEvent(config, 'extract-to-dir', doneBy(call.caller)));
    return empty(200);
  });
}
