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
import type { BuildEvent, Builder, BuildRequest, Built, Origin } from '../../build/types.ts';
import type { DiskMonitor } from '../../disk/monitor.ts';
import { notSupported } from '../http.ts';
import { Arrivals } from './arrivals.ts';
import { buildStatus } from './build-status.ts';
import { answerCall } from './calls.ts';
import { type Output, parseOutputs } from './exporter-options.ts';
import { type FrontendOptions, parseFrontendOptions } from './frontend-options.ts';
import type { BuildHistory, FinishedBuild } from './history/build-history.ts';
import { recordOf, secretsIn } from './history/record.ts';
import { notedSecrets, SecretTexts } from './history/secret-texts.ts';
import { definitionOf, resultIdIn } from './linked-results.ts';
import { ofPlatform, PLATFORMS_KEY, platformsValue } from './platforms.ts';
import { ProgressLog } from './progress-log.ts';
import type { Session, Sessions } from './sessions.ts';

const FRONTEND = 'dockerfile.v0';
/** buildx names this frontend when `BUILDKIT_SYNTAX` is set. The option `source` has the image. */
const GATEWAY_FRONTEND = 'gateway.v0';
const CACHES: ReadonlySet<string> = new Set(['inline', 'registry', 'local']);
const UNKNOWN = 2;
/** A client may ask for the progress of a build that has just ended. */
const REMEMBERED_MS = 15_000;

/** An error whose status is settled, such as what a client said at the end of its part. */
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
  /** Results of other builds, by the names that the options have for them. */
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
  /** Undefined where nothing can be built. */
  builder: Builder | undefined;
  sessions: Sessions;
  /** Gets the Dockerfile and all contexts. They stay until `close`. */
  inputs: (
    request: InputsRequest,
  ) => Promise<Readonly<{ request: BuildRequest; close: () => Promise<void> }>>;
  /** Hands a result over in one form; answers what the client is told of it. */
  export: (
    built: Built,
    output: Output,
    target: ClientTarget,
  ) => Promise<Readonly<Record<string, string>>>;
  /** The same for one `--cache-to`. */
  exportCache: (
    built: Built,
    entry: CacheOptionsEntry,
    target: ClientTarget,
  ) => Promise<Readonly<Record<string, string>>>;
  history: BuildHistory;
  disk: Pick<DiskMonitor, 'explained'>;
  /** `sha256:...` */
  digest: (bytes: Uint8Array) => string;
  newId: () => string;
  clock: Clock;
  log: Log;
}>;

type Build = Readonly<{
  request: SolveRequest;
  outputs: readonly Output[];
  progress: ProgressLog;
  /** Aborts when the client gives up. */
  signal: AbortSignal;
  /** Ids of what was built in it. */
  results: Set<string>;
  /** What it was asked for. */
  options: FrontendOptions[];
  returned: PromiseWithResolvers<Result | undefined>;
  /** What it was given and nobody may find later. */
  secrets: SecretTexts;
}>;

type Exported = Readonly<{ told: Record<string, string>; origins: readonly Origin[] }>;

const NO_RESULT = resultOf({ id: '', definition: undefined });
const NOTHING: Exported = { told: {}, origins: [] };
/** What is read of a build that has ended comes to an end by itself. */
const NEVER = new AbortController().signal;

/**
 * The builds of BuildKit's clients. One is a call that stays open until its result is handed over. Beside it the client asks for the
 * progress, has the frontend build, and says which result counts: all these calls name the build, and come in any order.
 */
export class Builds {
  readonly #deps: BuildsDeps;
  readonly #builds: Arrivals<Build>;
  /** Of all builds, as one may use the result of another. */
  readonly #results = new Map<string, Built>();

  constructor(deps: BuildsDeps) {
    this.#deps = deps;
    this.#builds = new Arrivals(deps.clock, (ref) => `no such build: ${ref}`);
  }

  /** A whole build. Resolves with what clients are told of its result. */
  async run(request: SolveRequest, signal: AbortSignal): Promise<Record<string, string>> {
    refuseUnsupported(request);
    const { exporters, exporter: type, exporterAttrs: attrs } = request;
    const build: Build = {
      request,
      outputs: parseOutputs(exporters.length > 0 ? exporters : [{ type, attrs }]),
      progress: new ProgressLog(this.#deps.clock),
      signal,
      results: new Set(),
      options: [],
      returned: Promise.withResolvers(),
      secrets: new SecretTexts(),
    };
    if (this.#builds.get(request.ref) !== undefined) {
      throw new ShoalError('already-exists', `there is a build ${request.ref} already`);
    }
    this.#builds.add(request.ref, build);
    const cancel = () => build.returned.reject(signal.reason);
    signal.addEventListener('abort', cancel, { once: true });
    build.returned.promise.catch(() => undefined); // an error before anybody waits for it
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
      this.#deps.clock.after(REMEMBERED_MS, () => this.#builds.remove(request.ref, build));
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

  /** Builds, within a build that is under way. */
  async solve(ref: string, request: FrontendRequest, signal: AbortSignal): Promise<Result> {
    const build = await this.#builds.wait(ref, signal);
    return this.#solve(build, request);
  }

  /** Ends the client's part of a build. */
  async return(ref: string, { result, error }: ReturnRequest, signal: AbortSignal): Promise<void> {
    const { returned } = await this.#builds.wait(ref, signal);
    if (error !== undefined && error.code !== 0) {
      // Its message has the words of the code already.
      returned.reject(new ClientFailure({ ...error, code: UNKNOWN }));
    } else returned.resolve(result);
  }

  async inputs(ref: string, signal: AbortSignal): Promise<Record<string, Definition>> {
    return (await this.#builds.wait(ref, signal)).request.frontendInputs;
  }

  /** Throws `not-found`. */
  result(id: string): Built {
    const built = this.#results.get(id);
    if (built === undefined) throw new ShoalError('not-found', `no such result of a build: ${id}`);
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
      if (id === undefined) throw notSupported(`the input ${name}: only results of builds are`);
      results.set(name, this.result(id));
    }
    const inputs = await this.#deps.inputs({ options, session, results, onEvent, signal });
    const keep = (built: Built): Ref => {
      const id = newId();
      this.#results.set(id, built);
      build.results.add(id);
      return { id, definition: definitionOf(id, digest) };
    };
    const client = notedSecrets(inputs.request.client, build.secrets);
    const { outputs } = build;
    const isForFiles = outputs.length > 0 && outputs.every(isFileOutput);
    const rewritesTimes = outputs.some((output) => output.rewritesTimes);
    const [epoch] = outputs.flatMap((output) => output.epoch ?? []);
    const args = { ...options.args, ...(epoch !== undefined && { SOURCE_DATE_EPOCH: epoch }) };
    const asked = { ...inputs.request, args, client, isForFiles, rewritesTimes };
    for (const message of optionWarnings(options, outputs)) {
      onEvent({ kind: 'warning', vertex: '', message });
    }
    try {
      if (options.call !== undefined) {
        const plan = (each: BuildRequest) => builder.plan(each, onEvent, signal);
        return { ...NO_RESULT, metadata: await answerCall(options.call, asked, plan) };
      }
      if (options.platforms.length < 2) {
        return resultOf(keep(await builder.build(asked, onEvent, signal)));
      }
      const failed = new AbortController();
      const all = AbortSignal.any([signal, failed.signal]);
      const building = options.platforms.map(async (platform) => {
        const label = ofPlatform(platform, digest);
        const request = { ...asked, platform };
        try {
          return await builder.build(request, (event) => onEvent(label(event)), all);
        } catch (error) {
          failed.abort(error);
          throw error;
        }
      });
      // The first failure ends the others; all are waited for.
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

  /** Clients also pass on what they have, or nothing, as a definition. */
  #known(definition: Definition | undefined): Result {
    if (definition === undefined || definition.ops.length === 0) return NO_RESULT;
    const id = resultIdIn(definition);
    if (id === undefined) throw notSupported('LLB definitions: only Dockerfiles are built here');
    this.result(id);
    return resultOf({ id, definition });
  }

  /** In the history, but for builds by which clients find out what the server can do. Answers what to call at its end. */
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
    // Pushes come last. Storing the image again would discard its registry digest, and the response must report that digest.
    const wanted = build.outputs.toSorted((a, b) => Number(a.push) - Number(b.push));
    // The image itself is a cache, too.
    const caches = (request.cache?.exports ?? []).filter(({ type }) => type !== 'inline');
    // A build without a result, by which clients find out what the server can do.
    if (ids.length === 0) return NOTHING;
    // Clients give them back in any order; the first that was asked for comes first.
    const order = [...build.results];
    const parts = ids
      .toSorted((a, b) => order.indexOf(a) - order.indexOf(b))
      .map((id) => this.result(id));
    const [first, ...others] = parts;
    const isAlone =
      others.length === 0 &&
      !build.options.some(({ attest, forcesIndex }) => attest || forcesIndex) &&
      !wanted.some(({ annotations }) => annotations.some(({ level }) => level !== 'manifest'));
    const built = isAlone ? first : this.#deps.builder?.join(parts);
    if (built === undefined) return NOTHING;
    const origins = request.internal ? [] : await built.origins(signal);
    if (wanted.length + caches.length === 0) return { told: {}, origins };
    const session = await this.#deps.sessions.wait(request.session, signal);
    const told: Record<string, string> = {};
    const onEvent = (event: BuildEvent) => progress.add(event);
    const target = { session, onEvent, signal };
    for (const output of wanted)
      Object.assign(told, await this.#deps.export(built, output, target));
    for (const cache of caches) {
      try {
        Object.assign(told, await this.#deps.exportCache(built, cache, target));
      } catch (error) {
        if (signal.aborted || cache.attrs['ignore-error'] !== 'true') throw error;
      }
    }
    return { told, origins };
  }

  async #close(build: Build): Promise<void> {
    for (const id of build.results) {
      const built = this.#results.get(id);
      this.#results.delete(id);
      if (built !== undefined) this.#closeLater(() => built.close());
    }
  }

  /** The client does not wait for it. */
  #closeLater(close: () => Promise<void>): void {
    close().catch((error: unknown) => {
      if (isShoalError(error, 'cancelled')) return;
      this.#deps.log.warn('files of a build are left', { error: messageOf(error) });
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
  // buildx itself rejects a strict policy, because the capability is not advertised.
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

function refuseUnsupported(request: SolveRequest): void {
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

/** Older clients return plain ids; a list has one entry for each platform. */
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
