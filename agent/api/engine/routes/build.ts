import { decodeIgnoreFile } from '../../../../shared/docker/dockerignore.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { StatusResponse } from '../../../../shared/gen/buildkit/control.ts';
import type { FetchedContext } from '../../../builder/context/types.ts';
import { BuildError } from '../../../builder/errors.ts';
import { contextKey } from '../../../builder/language/external-sources.ts';
import type {
  BuildEvent,
  Builder,
  BuildRequest,
  ClientSecrets,
  NamedContext,
  PruneRequest,
} from '../../../builder/types.ts';
import { publishBuilt } from '../../../containers/events/image-events.ts';
import type { ServiceImageNames } from '../../../image/types.ts';
import { ProgressLog } from '../../buildkit/progress-log.ts';
import { type Call, empty, HttpError, json, notSupported, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import { OutputLines } from '../build/output-lines.ts';
import { parsePruneQuery } from '../build/prune-query.ts';
import { type BuildQuery, parseBuildQuery } from '../build/query.ts';
import { type StepLine, StepLines } from '../build/step-lines.ts';
import type { EngineDeps } from '../deps.ts';
import { registryAuths } from '../images/registry-auth.ts';
import { primed } from '../streams/primed.ts';
import { line, progress } from './progress.ts';

export type BuildDeps = Pick<
  EngineDeps,
  | 'builder'
  | 'contexts'
  | 'contextChunks'
  | 'lastContext'
  | 'sessions'
  | 'sessionInputs'
  | 'events'
  | 'disk'
  | 'clock'
  | 'log'
>;

/** The inputs of a service's build for which `POST /build` has no parameters. */
export type ExtraInputs = Readonly<{
  /** Opens the main context, which is then not the request's body. */
  openContext(): Promise<FetchedContext>;
  secrets: ReadonlyMap<string, Uint8Array>;
  contexts: ReadonlyMap<string, ExtraContext>;
  noCacheStages: readonly string[];
}>;

export type ExtraContext =
  | Readonly<{ kind: 'archive'; open: Call['body'] }>
  | Readonly<{ kind: 'url'; url: string }>
  | Readonly<{ kind: 'image'; reference: string }>;

/** One call of `POST /build`. */
type Job = Readonly<{
  builder: Builder;
  query: BuildQuery;
  call: Pick<Call, 'body' | 'headers'>;
  extra?: ExtraInputs | undefined;
  signal: AbortSignal;
  /** See `BuildRequest.owner`. */
  owner?: string | undefined;
  /** Replaces the names in the query. */
  serviceNames?: ServiceImageNames;
  /** Runs after a successful build, and returns the `aux` field of the last line of the output. */
  onBuilt?: (imageId: string) => Promise<object>;
}>;
type OnEvent = (event: BuildEvent) => void;
type Inputs = Readonly<{ request: BuildRequest; close: () => Promise<void> }>;

/** Routes for builds without buildx (the classic `docker build` and the SDKs), and for pruning the build cache. */
export function buildRoutes(deps: BuildDeps): Route[] {
  /** Running builds, keyed by the build id that the client chose. */
  const running = new Map<string, AbortController>();
  return [
    ['POST /build', (call) => build(deps, running, call)],
    [
      'POST /build/cancel',
      ({ query }) => {
        const id = query.get('id') ?? '';
        if (id === '') throw new HttpError(400, 'build ID not specified');
        // An unknown id is not an error, because the build may have just finished.
        running.get(id)?.abort(new ShoalError('cancelled', 'the build was cancelled'));
        return empty(200);
      },
    ],
    ['POST /build/prune', (call) => prune(deps, call)],
  ];
}

async function build(
  deps: BuildDeps,
  running: Map<string, AbortController>,
  call: Call,
): Promise<Reply> {
  const { builder } = deps;
  if (builder === undefined) throw notSupported('building images (docker build)');
  const query = parseBuildQuery(call.query);
  const stop = new AbortController();
  if (query.buildId !== '') running.set(query.buildId, stop);
  const forget = () => {
    if (running.get(query.buildId) === stop) running.delete(query.buildId);
  };
  const job = { builder, query, call, signal: AbortSignal.any([call.signal, stop.signal]) };
  const lines =
    query.version === 2 ? buildWithTrace(deps, job, forget) : classicOutput(deps, job, forget);
  // Wait for the first line, so that an earlier failure is returned with an HTTP error status.
  return progress(await primed(lines), deps.disk);
}

/** Runs a build with classic text output, from which clients parse the image id. */
export function classicOutput(
  deps: BuildDeps,
  job: Job,
  onEnd?: () => void,
): AsyncIterable<string> {
  const { names, isQuiet } = job.query;
  const lines = new OutputLines();
  const steps = new StepLines();
  // A quiet build buffers its output and sends it only if the build fails.
  const shown = isQuiet ? new OutputLines() : lines;
  const emit = (each: readonly StepLine[]) => {
    for (const { line: content, isOutput } of each) {
      if (isOutput) shown.writeOutput(line(content));
      else shown.write(line(content));
    }
  };
  const work = async () => {
    try {
      const imageId = await buildAndTag(deps, job, (event) => emit(steps.on(event)));
      emit(steps.end(imageId, names));
      if (isQuiet) lines.write(line({ stream: `${imageId}\n` }));
      if (job.onBuilt) lines.write(line({ aux: await job.onBuilt(imageId) }));
      lines.end();
    } catch (error) {
      emit(steps.fail());
      shown.end();
      if (isQuiet) for await (const each of shown) lines.write(each);
      lines.fail(error);
    } finally {
      onEnd?.();
    }
  };
  void work();
  return lines;
}

/** Runs a build with BuildKit's progress stream, for clients that render the steps themselves. */
async function* buildWithTrace(
  deps: BuildDeps,
  job: Job,
  onEnd: () => void,
): AsyncGenerator<string> {
  const log = new ProgressLog(deps.clock);
  const work = buildAndTag(deps, job, (event) => log.add(event)).finally(() => {
    log.end();
    onEnd();
  });
  work.catch(() => undefined); // The `await` below rethrows the error.
  for await (const status of log.watch(job.signal)) {
    const aux = Buffer.from(StatusResponse.encode(status).finish()).toString('base64');
    yield line({ id: 'moby.buildkit.trace', aux });
  }
  yield line({ id: 'moby.image.id', aux: { ID: await work } });
}

/** Builds and tags the image. Returns its id. */
async function buildAndTag(deps: BuildDeps, job: Job, onEvent: OnEvent): Promise<string> {
  const { builder, query, owner, signal } = job;
  const { request, close } = await inputsOf(deps, job, onEvent);
  try {
    const built = await builder.build({ ...request, owner }, onEvent, signal).catch(throwWithLine);
    try {
      const { imageId } = await built.store(job.serviceNames ?? query.names, onEvent, signal);
      publishBuilt(deps.events, imageId, query.names);
      return imageId;
    } finally {
      await built.close();
    }
  } finally {
    // Clean up in the background, so that the client does not wait.
    close().catch((error: unknown) => {
      deps.log.warn(
        'failed to remove temporary build files: shoald removes them when it next starts',
        { error: messageOf(error) },
      );
    });
  }
}

/**
 * Adds the Dockerfile line to an error, because clients of `POST /build` display no Dockerfile excerpt. Failed commands
 * and parse errors keep Docker's exact message, which scripts match on.
 */
function throwWithLine(error: unknown): never {
  if (!(error instanceof BuildError) || error.exitCode !== undefined) throw error;
  const { name, firstLine } = error.source;
  if (error.isParseError) throw error;
  throw new ShoalError(error.code, `${error.message} (${name}:${firstLine})`, { cause: error });
}

async function inputsOf(deps: BuildDeps, job: Job, onEvent: OnEvent): Promise<Inputs> {
  const { contexts, sessions, sessionInputs } = deps;
  const { query, call, extra, signal } = job;
  const { remote, dockerfile } = query;
  if (remote === 'client-session') {
    // Clients open the session concurrently with the build request.
    const session = await sessions.wait(query.session, signal);
    const options = {
      ...query,
      ...{ filename: dockerfile || 'Dockerfile', context: '', hostname: '' },
      ...{ contextName: 'context', dockerfileName: 'dockerfile', isDockerfileLocal: false },
      ...{ namedContexts: new Map<string, string>(), localCaches: [], ignoredCaches: [] },
      platforms: [],
    };
    return sessionInputs.open({ options, session, results: new Map(), onEvent, signal });
  }
  if (remote === 'upload-request') {
    throw notSupported('a build context on stdin with DOCKER_BUILDKIT=1 but without buildx');
  }
  const client =
    query.session === ''
      ? { secrets: secretsOf(job), close: async () => undefined }
      : sessionInputs.client(await sessions.wait(query.session, signal));
  const close: (() => Promise<void>)[] = [client.close];
  const closeAll = async () => {
    for (const each of close) await each();
  };
  const opened = (files: FetchedContext): FetchedContext => {
    close.push(() => files.close());
    return files;
  };
  const mainRequest = async (): Promise<BuildRequest> => {
    if (remote === '') {
      const files = await (extra?.openContext() ?? contexts.archive(call.body(), signal));
      return requestOf(query, opened(files), client.secrets);
    }
    const fetched = await contexts.remote(remote, signal, client.secrets);
    return fetched.kind === 'dockerfile'
      ? requestWith(query, { name: 'Dockerfile', content: fetched.content }, client.secrets)
      : requestOf(query, opened(fetched.files), client.secrets);
  };
  const namedContext = async (name: string, context: ExtraContext): Promise<NamedContext> => {
    if (context.kind === 'image') return context;
    if (context.kind === 'archive')
      return { kind: 'files', files: opened(await contexts.archive(context.open(), signal)) };
    const fetched = await contexts.remote(context.url, signal, client.secrets);
    if (fetched.kind === 'files') return { kind: 'files', files: opened(fetched.files) };
    throw new HttpError(400, `build context ${name} is neither a repository nor an archive`);
  };
  try {
    const request = await mainRequest();
    const namedContexts = new Map<string, NamedContext>();
    for (const [name, context] of extra?.contexts ?? [])
      namedContexts.set(contextKey(name), await namedContext(name, context));
    const stages = extra?.noCacheStages ?? [];
    const noCache = request.noCache || (stages.length > 0 && stages);
    return { request: { ...request, namedContexts, noCache }, close: closeAll };
  } catch (error) {
    await closeAll();
    throw error;
  }
}

async function requestOf(
  query: BuildQuery,
  context: FetchedContext,
  client: ClientSecrets,
): Promise<BuildRequest> {
  const dockerfile = await dockerfileIn(context, query.dockerfile);
  const ignore =
    (await context.read(`${dockerfile.name}.dockerignore`)) ??
    (await context.read('.dockerignore'));
  return {
    ...requestWith(query, dockerfile, client),
    ignore: decodeIgnoreFile(ignore),
    context,
  };
}

function requestWith(
  query: BuildQuery,
  dockerfile: BuildRequest['dockerfile'],
  client: ClientSecrets,
): BuildRequest {
  const { target, platform, args, labels, noCache, pull, cacheFrom } = query;
  const { network, extraHosts, limits, squash } = query;
  return {
    ...{ dockerfile, ignore: '', context: undefined, namedContexts: new Map() },
    ...{ target, platform, args, labels, noCache, pull, cacheFrom },
    ...{ network, extraHosts, limits, squash, hostname: '', client },
    acceptsIdPrefixes: query.version === 1,
  };
}

async function dockerfileIn(
  context: FetchedContext,
  named: string,
): Promise<BuildRequest['dockerfile']> {
  for (const name of named === '' ? ['Dockerfile', 'dockerfile'] : [named]) {
    const content = await context.read(name);
    if (content?.length === 0) {
      throw new HttpError(400, `the Dockerfile (${name}) cannot be empty`);
    }
    if (content !== undefined) return { name, content };
  }
  throw new HttpError(400, `Cannot locate specified Dockerfile: ${named || 'Dockerfile'}`);
}

/** Returns the registry credentials and the secrets of a request without a session, which has no SSH agents. */
function secretsOf({ call, extra }: Job): ClientSecrets {
  const auths = registryAuths(call.headers['x-registry-config']);
  return {
    secret: async (id) => extra?.secrets.get(id),
    sshSocket: async () => undefined,
    credentials: async (registry) => auths.get(registry),
  };
}

async function prune(deps: BuildDeps, call: Call): Promise<Reply> {
  const request = parsePruneQuery(call.query, deps.clock.now());
  const removed = (request && (await deps.builder?.prune(request))) ?? [];
  // Chunks have no cache records, so only a request without limits removes them.
  if (request !== undefined && isUnlimited(request))
    await Promise.all([deps.contextChunks.clear(), deps.lastContext.clear()]);
  const bytes = removed.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const attributes = { reclaimed: String(bytes) };
  deps.events.publish({ type: 'builder', action: 'prune', actorId: '', attributes });
  return json({ CachesDeleted: removed.map(({ id }) => id), SpaceReclaimed: bytes });
}

function isUnlimited({
  keepBytes,
  mostBytes,
  freeBytes,
  unusedSinceMs,
  filters,
}: PruneRequest): boolean {
  return (
    !(keepBytes || mostBytes || freeBytes || unusedSinceMs) && Object.keys(filters).length === 0
  );
}
