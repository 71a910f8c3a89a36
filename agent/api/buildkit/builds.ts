import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import type { RpcStatus } from '../../../shared/gen/buildkit/common.ts';
import type {
  CacheOptionsEntry,
  SolveRequest,
  StatusResponse,
} from '../../../shared/gen/buildkit/control.ts';
import type {
  SolveRequest as FrontendRequest,
  Ref,
  Result,
  ReturnRequest,
} from '../../../shared/gen/buildkit/gateway.ts';
import type { Definition } from '../../../shared/gen/buildkit/ops.ts';
import type { Log } from '../../../shared/log.ts';
import type { BuildEvent, Builder, BuildRequest, Built, Origin } from '../../builder/types.ts';
import type { DiskMonitor } from '../../containers/disk/monitor.ts';
import { notSupported } from '../http/http.ts';
import { buildStatus } from './build-status.ts';
import { answerCall } from './calls.ts';
import { type Output, parseOutputs } from './exporter-options.ts';
import { type FrontendOptions, parseFrontendOptions } from './frontend-options.ts';
import type { BuildHistory, FinishedBuild } from './history/build-history.ts';
import { recordOf, secretsIn } from './history/record.ts';
import { SecretRedactor, trackSecrets } from './history/secret-redactor.ts';
import { definitionOf, resultIdIn } from './linked-results.ts';
import { ofPlatform, PLATFORMS_KEY, platformsValue } from './platforms.ts';
import { ProgressLog } from './progress-log.ts';
import type { Session, Sessions } from './sessions.ts';
import { WaitableMap } from './waitable-map.ts';

const FRONTEND = 'dockerfile.v0';
/**
 * The frontend name that buildx sends when `BUILDKIT_SYNTAX` is set. The frontend option `source` then names the
 * frontend's image.
 */
const GATEWAY_FRONTEND = 'gateway.v0';
const CACHES: ReadonlySet<string> = new Set(['inline', 'registry', 'local']);
const UNKNOWN = 2;
/** How long a finished build stays registered, because a client can request its progress just after it ends. */
const RETENTION_MS = 15_000;

/** An error that carries its final gRPC status, such as the failure that a client reported in its `Return` call. */
export class ClientFailure extends Error {
  readonly status: RpcStatus;
  constructor(status: RpcStatus) {
    super(status.message);
    this.status = status;
  }
}

export type InputsRequest = Readonly<{
  options: FrontendOptions;
  session: Session;
  /** Results of other builds, keyed by the input names that the options use. */
  results: ReadonlyMap<string, Built>;
  onEvent: (event: BuildEvent) => void;
  signal: AbortSignal;
}>;

export type ClientTarget = Readonly<{
  session: Session;
  onEvent: (event: BuildEvent) => void;
  signal: AbortSignal;
}>;

export type BuildsDeps = Readonly<{
  /** Undefined if this host cannot build. */
  builder: Builder | undefined;
  sessions: Sessions;
  /** Fetches the Dockerfile and all contexts. They remain available until `close` is called. */
  inputs: (
    request: InputsRequest,
  ) => Promise<Readonly<{ request: BuildRequest; close: () => Promise<void> }>>;
  /** Exports a result to one output. Returns the metadata for the client. */
  export: (
    built: Built,
    output: Output,
    target: ClientTarget,
  ) => Promise<Readonly<Record<string, string>>>;
  /** Exports the cache to one `--cache-to` destination. Returns the metadata for the client. */
  exportCache: (
    built: Built,
    entry: CacheOptionsEntry,
    target: ClientTarget,
  ) => Promise<Readonly<Record<string, string>>>;
  history: BuildHistory;
  disk: Pick<DiskMonitor, 'explained'>;
  /** Hashes `bytes` and returns the digest as `sha256:...`. */
  digest: (bytes: Uint8Array) => string;
  newId: () => string;
  clock: Clock;
  log: Log;
}>;

type Build = Readonly<{
  request: SolveRequest;
  outputs: readonly Output[];
  progress: ProgressLog;
  /** Aborts when the client cancels the build. */
  signal: AbortSignal;
  /** Ids of the results that this build produced. */
  results: Set<string>;
  /** Options of each frontend request in this build. */
  options: FrontendOptions[];
  returned: PromiseWithResolvers<Result | undefined>;
  /** Secrets that the build received. They must be redacted from the history. */
  secrets: SecretRedactor;
}>;

type Exported = Readonly<{ told: Record<string, string>; origins: readonly Origin[] }>;

const NO_RESULT = resultOf({ id: '', definition: undefined });
const NOTHING: Exported = { told: {}, origins: [] };
/** A signal that never aborts. The progress stream of a finished build ends without cancellation. */
const NEVER = new AbortController().signal;

/**
 * Runs the builds of BuildKit clients. A build is one call that stays open until its result is exported. In separate
 * calls, the client watches the progress, runs the frontend and selects the final result. All of these calls identify
 * the build by its ref and can arrive in any order.
 */
export class Builds {
  readonly #deps: BuildsDeps;
  readonly #builds: WaitableMap<Build>;
  /** Results of all builds, because one build can use the result of another. */
  readonly #results = new Map<string, Built>();

  constructor(deps: BuildsDeps) {
    this.#deps = deps;
    this.#builds = new WaitableMap(deps.clock, (ref) => `no such build: ${ref}`);
  }

  /** Runs a build to completion. Resolves with the exporter response for the client. */
  async run(request: SolveRequest, signal: AbortSignal): Promise<Record<string, string>> {
    rejectUnsupported(request);
    const { exporters, exporter: type, exporterAttrs: attrs } = request;
    const build: Build = {
      request,
      outputs: parseOutputs(exporters.length > 0 ? exporters : [{ type, attrs }]),
      progress: new ProgressLog(this.#deps.clock),
      signal,
      results: new Set(),
      options: [],
      returned: Promise.withResolvers(),
      secrets: new SecretRedactor(),
    };
    if (this.#builds.get(request.ref) !== undefined) {
      throw new ShoalError('already-exists', `build ${request.ref} already exists`);
    }
    this.#builds.add(request.ref, build);
    const cancel = () => build.returned.reject(signal.reason);
    signal.addEventListener('abort', cancel, { once: true });
    build.returned.promise.catch(() => undefined); // The promise can be rejected before it is awaited.
    const finish = this.#record(build);
    for (const message of requestWarnings(build)) {
      build.progress.add({ kind: 'warning', vertex: '', message });
    }
    try {
      const result =
        request.frontend === ''
          ? await build.returned.promise
          : await this.#solve(build, {
              frontend: request.frontend,
              frontendOpt: request.frontendAttrs,
              frontendInputs: request.frontendInputs,
            });
      const { told, origins } = await this.#export(build, refsOf(result));
      finish?.({ error: undefined, response: told, origins });
      return told;
    } catch (cause) {
      const error = this.#deps.disk.explained(cause);
      const status = error instanceof ClientFailure ? error.status : buildStatus(error);
      finish?.({ error: status, response: {}, origins: [] });
      throw error;
    } finally {
      signal.removeEventListener('abort', cancel);
      build.progress.end();
      this.#deps.clock.after(RETENTION_MS, () => this.#builds.remove(request.ref, build));
      await this.#close(build);
    }
  }

  async *watch(ref: string, signal: AbortSignal): AsyncGenerator<StatusResponse> {
    if (this.#builds.get(ref)?.progress.hasEnded !== false) {
      const ended = await this.#deps.history.progress(ref);
      if (ended !== undefined) return yield* ended;
    }
    const { progress } = await this.#builds.wait(ref, signal);
    yield* progress.watch(signal);
  }

  /** Runs the frontend as part of a build that is in progress. */
  async solve(ref: string, request: FrontendRequest, signal: AbortSignal): Promise<Result> {
    const build = await this.#builds.wait(ref, signal);
    return this.#solve(build, request);
  }

  /** Handles the gateway `Return` call, in which the client reports the final result or error of its build. */
  async return(ref: string, { result, error }: ReturnRequest, signal: AbortSignal): Promise<void> {
    const { returned } = await this.#builds.wait(ref, signal);
    if (error !== undefined && error.code !== 0) {
      // The message that the client sent already includes the name of the gRPC status code.
      returned.reject(new ClientFailure({ ...error, code: UNKNOWN }));
    } else returned.resolve(result);
  }

  async inputs(ref: string, signal: AbortSignal): Promise<Record<string, Definition>> {
    return (await this.#builds.wait(ref, signal)).request.frontendInputs;
  }

  /** Returns the result with this id. Throws `not-found`. */
  result(id: string): Built {
    const built = this.#results.get(id);
    if (built === undefined) throw new ShoalError('not-found', `no such build result: ${id}`);
    return built;
  }

  async #solve(
    build: Build,
    request: Pick<FrontendRequest, 'frontend' | 'frontendOpt' | 'frontendInputs'> & {
      definition?: Definition | undefined;
    },
  ): Promise<Result> {
    const { builder, sessions, newId, digest } = this.#deps;
    if (request.frontend === '') return this.#known(request.definition);
    // parseFrontendOptions() rejects a source other than the built-in Dockerfile frontend.
    const hasSource = request.frontend === GATEWAY_FRONTEND && Boolean(request.frontendOpt.source);
    if (request.frontend !== FRONTEND && !hasSource) {
      throw notSupported(`the frontend ${request.frontend}`);
    }
    if (builder === undefined) throw notSupported('building images (docker build)');
    const options = parseFrontendOptions(request.frontendOpt);
    build.options.push(options);
    const { signal, progress } = build;
    const onEvent = (event: BuildEvent) => progress.add(event);
    const session = await sessions.wait(build.request.session, signal);
    const results = new Map<string, Built>();
    for (const [name, definition] of Object.entries(request.frontendInputs)) {
      const id = resultIdIn(definition);
      if (id === undefined)
        throw notSupported(`frontend input ${name}, which is not a build result`);
      results.set(name, this.result(id));
    }
    const inputs = await this.#deps.inputs({ options, session, results, onEvent, signal });
    const keep = (built: Built): Ref => {
      const id = newId();
      this.#results.set(id, built);
      build.results.add(id);
      return { id, definition: definitionOf(id, digest) };
    };
    const client = trackSecrets(inputs.request.client, build.secrets);
    const { outputs } = build;
    const isForFiles = outputs.length > 0 && outputs.every(isFileOutput);
    const rewritesTimes = outputs.some((output) => output.rewritesTimes);
    const [epoch] = outputs.flatMap((output) => output.epoch ?? []);
    const args = { ...options.args, ...(epoch !== undefined && { SOURCE_DATE_EPOCH: epoch }) };
    const callRequest = { ...inputs.request, args, client, isForFiles, rewritesTimes };
    for (const message of optionWarnings(options, outputs)) {
      onEvent({ kind: 'warning', vertex: '', message });
    }
    try {
      if (options.call !== undefined) {
        const plan = (each: BuildRequest) => builder.plan(each, onEvent, signal);
        return { ...NO_RESULT, metadata: await answerCall(options.call, callRequest, plan) };
      }
      if (options.platforms.length < 2) {
        return resultOf(keep(await builder.build(callRequest, onEvent, signal)));
      }
      const failed = new AbortController();
      const all = AbortSignal.any([signal, failed.signal]);
      const building = options.platforms.map(async (platform) => {
        const label = ofPlatform(platform, digest);
        const request = { ...callRequest, platform };
        try {
          return await builder.build(request, (event) => onEvent(label(event)), all);
        } catch (error) {
          failed.abort(error);
          throw error;
        }
      });
      // The first failure aborts the other platforms. Wait until all of them have finished.
      const settled = await Promise.allSettled(building);
      const parts = settled.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
      const refs = Object.fromEntries(parts.map((built) => [built.platform, keep(built)]));
      if (failed.signal.aborted) throw failed.signal.reason;
      const metadata = { [PLATFORMS_KEY]: platformsValue(Object.keys(refs)) };
      return { result: { $case: 'refs', value: { refs } }, metadata };
    } finally {
      this.#closeLater(() => inputs.close());
    }
  }

  /**
   * Resolves a solve request that names no frontend. Clients send such a request to refer to an existing or empty build
   * result through an LLB definition.
   */
  #known(definition: Definition | undefined): Result {
    if (definition === undefined || definition.ops.length === 0) return NO_RESULT;
    const id = resultIdIn(definition);
    if (id === undefined) throw notSupported('LLB definitions (only Dockerfiles can be built)');
    this.result(id);
    return resultOf({ id, definition });
  }

  /**
   * Adds the build to the history, unless it is a client's internal capability probe. Returns the function to call when
   * the build ends.
   */
  #record({ request, progress, secrets }: Build) {
    if (request.internal) return undefined;
    const { history, clock } = this.#deps;
    secretsIn(request, secrets);
    const record = recordOf(request, secrets, clock.now());
    history.begin(record);
    return (outcome: Pick<FinishedBuild, 'error' | 'response' | 'origins'>) =>
      history.finish({ record, secrets, progress: progress.watch(NEVER), ...outcome });
  }

  async #export(build: Build, ids: readonly string[]): Promise<Exported> {
    const { request, signal, progress } = build;
    // Export the outputs that push to a registry last. Storing the image after a push would discard its registry
    // digest, which the response must report.
    const wanted = build.outputs.toSorted((a, b) => Number(a.push) - Number(b.push));
    // An inline cache needs no export, because the image itself serves as the cache.
    const caches = (request.cache?.exports ?? []).filter(({ type }) => type !== 'inline');
    // Clients run builds without a result to probe the server's capabilities.
    if (ids.length === 0) return NOTHING;
    // Clients return the results in any order. Restore the order in which they were requested.
    const order = [...build.results];
    const parts = ids
      .toSorted((a, b) => order.indexOf(a) - order.indexOf(b))
      .map((id) => this.result(id));
    const [first, ...others] = parts;
    const isSinglePart =
      others.length === 0 &&
      !build.options.some(({ attest, forcesIndex }) => attest || forcesIndex) &&
      !wanted.some(({ annotations }) => annotations.some(({ level }) => level !== 'manifest'));
    const built = isSinglePart ? first : this.#deps.builder?.join(parts);
    if (built === undefined) return NOTHING;
    const origins = request.internal ? [] : await built.origins(signal);
    if (wanted.length + caches.length === 0) return { told: {}, origins };
    const session = await this.#deps.sessions.wait(request.session, signal);
    const exportResponse: Record<string, string> = {};
    const onEvent = (event: BuildEvent) => progress.add(event);
    const target = { session, onEvent, signal };
    for (const output of wanted)
      Object.assign(exportResponse, await this.#deps.export(built, output, target));
    for (const cache of caches) {
      try {
        Object.assign(exportResponse, await this.#deps.exportCache(built, cache, target));
      } catch (error) {
        if (signal.aborted || cache.attrs['ignore-error'] !== 'true') throw error;
      }
    }
    return { told: exportResponse, origins };
  }

  async #close(build: Build): Promise<void> {
    for (const id of build.results) {
      const built = this.#results.get(id);
      this.#results.delete(id);
      if (built !== undefined) this.#closeLater(() => built.close());
    }
  }

  /** Runs `close` in the background, so that the client does not wait for it. */
  #closeLater(close: () => Promise<void>): void {
    close().catch((error: unknown) => {
      if (isShoalError(error, 'cancelled')) return;
      this.#deps.log.warn('failed to remove temporary build files', { error: messageOf(error) });
    });
  }
}

function isFileOutput({ type }: Output): boolean {
  return type === 'local' || type === 'tar';
}

/** Lists the parts of a request that the builder accepts but does not apply. */
function requestWarnings({ request, outputs }: Build): readonly string[] {
  const warnings = outputs.flatMap(({ ignored }) =>
    ignored.map((attribute) => `the output option ${attribute} is not supported and is ignored`),
  );
  // buildx itself fails a build with a strict source policy, because Shoal does not advertise support for source
  // policies. Other policies only cause a warning.
  if (request.sourcePolicySession !== '') {
    warnings.push('source policies are not supported: this build does not enforce its policy');
  }
  return warnings;
}

function optionWarnings(options: FrontendOptions, outputs: readonly Output[]): readonly string[] {
  const warnings = (options.ignored ?? []).map(
    (option) => `the build option ${option} is not supported and is ignored`,
  );
  if (options.attest !== undefined && outputs.some(isFileOutput)) {
    warnings.push('outputs of type local and tar do not include attestations: use type=oci');
  }
  const isDated = ({ epoch }: Output) => Boolean(epoch ?? options.args.SOURCE_DATE_EPOCH);
  if (outputs.filter(isFileOutput).some(isDated)) {
    warnings.push('SOURCE_DATE_EPOCH does not change the files in outputs of type local and tar');
  }
  return warnings;
}

function rejectUnsupported(request: SolveRequest): void {
  const { sourcePolicy, cache } = request;
  if (request.proxyNetwork) throw notSupported('a network proxy for build steps');
  if (request.enableSessionExporter) throw notSupported('session exporters');
  if (request.compatibilityVersion !== 0) throw notSupported('BuildKit compatibility versions');
  if (sourcePolicy.length > 0) throw notSupported('source policies');
  const other = cache?.exports.find(({ type }) => !CACHES.has(type));
  if (other !== undefined) throw notSupported(`--cache-to type=${other.type}`);
}

function resultOf(ref: Ref): Result {
  return { result: { $case: 'ref', value: ref }, metadata: {} };
}

/** Returns the ids in a result, one for each platform. Older clients send plain ids instead of reference objects. */
function refsOf(result: Result | undefined): readonly string[] {
  const given = result?.result;
  if (given === undefined) return [];
  const ids = () => {
    if (given.$case === 'plainRef') return [given.value];
    if (given.$case === 'ref') return [given.value.id];
    return Object.values<string | Ref>(given.value.refs).map((ref) =>
      typeof ref === 'string' ? ref : ref.id,
    );
  };
  return ids().filter((id) => id !== '');
}
