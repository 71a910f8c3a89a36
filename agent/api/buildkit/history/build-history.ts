import { Channel } from '../../../../shared/async/channel.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { ClockSteps } from '../../../../shared/clock-steps.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { RpcStatus } from '../../../../shared/gen/buildkit/common.ts';
import {
  type BuildHistoryEvent,
  BuildHistoryEventType,
  type BuildHistoryRecord,
  type BuildHistoryRequest,
  type BuildResultInfo,
  type Descriptor,
  type StatusResponse,
  type UpdateBuildHistoryRequest,
} from '../../../../shared/gen/buildkit/control.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Origin } from '../../../builder/types.ts';
import { statusDetails } from '../build-status.ts';
import { timestamp } from '../progress-log.ts';
import { msOf, parseHistoryFilters } from './filters.ts';
import { errorOf } from './record.ts';
import { blobsOf, expiredRecords } from './retention.ts';
import type { SecretRedactor } from './secret-redactor.ts';
import { readLog, type StoredLog, storedLog } from './stored-log.ts';
import { traceOf } from './trace.ts';

const LOG = 'application/vnd.buildkit.status.v0';
const TRACE = 'application/vnd.buildkit.otlp.json.v0';
const ERROR = 'application/vnd.googeapis.google.rpc.status+proto';
const STATEMENT = 'application/vnd.in-toto+json';
const PREDICATE = 'in-toto.io/predicate-type';
const FAILED_STEP = 'github.com/moby/buildkit/errdefs.Vertex+json';
/** Maximum number of events that are queued for a slow client. */
const MAX_EVENTS = 1_000;

export type Blob = Readonly<{ descriptor: Descriptor; bytes: Uint8Array }>;

/** Persistent storage for the build history. */
export interface HistoryFiles {
  load(): Promise<readonly BuildHistoryRecord[]>;
  /** Stores a record and its blobs atomically. */
  add(record: BuildHistoryRecord, blobs: readonly Blob[]): Promise<void>;
  replace(record: BuildHistoryRecord): Promise<void>;
  remove(ref: string): Promise<void>;
  read(record: BuildHistoryRecord, digest: string): Promise<Buffer>;
}

export type FinishedBuild = Readonly<{
  record: BuildHistoryRecord;
  secrets: SecretRedactor;
  /** Progress stream, which ends when the build ends. */
  progress: AsyncIterable<StatusResponse>;
  error: RpcStatus | undefined;
  response: Readonly<Record<string, string>>;
  origins: readonly Origin[];
}>;

type Deps = Readonly<{
  files: HistoryFiles;
  /** Returns the maximum total size of the records' blobs. */
  maxBytes: () => number;
  /** Hashes `bytes` and returns the digest as `sha256:...`. */
  digest: (bytes: Uint8Array) => string;
  clock: Clock;
  log: Log;
}>;

/** Tracks running and recently finished builds for `docker buildx history`. */
export class BuildHistory {
  readonly #deps: Deps;
  readonly #steps: ClockSteps;
  readonly #active = new Map<string, BuildHistoryRecord>();
  #records: Map<string, BuildHistoryRecord> | undefined;
  readonly #listeners = new Set<Channel<BuildHistoryEvent>>();
  /** The most recent operation. Operations are serialized, so each one waits for the previous one. */
  #last: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#steps = new ClockSteps(deps.clock);
  }

  /** Resolves when pending writes are done. Builds that finish afterwards are not recorded. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#last;
  }

  begin(record: BuildHistoryRecord): void {
    this.#active.set(record.ref, record);
    this.#notify(BuildHistoryEventType.STARTED, record);
  }

  /** Stores a finished build in the background. A failure is logged and does not affect the build's result. */
  finish(build: FinishedBuild): void {
    const completedMs = this.#deps.clock.now();
    const { ref } = build.record;
    if (this.#isClosed) return;
    this.#change(async (records) => {
      try {
        const { record, blobs } = await this.#storedLogOf(build, completedMs);
        await this.#deps.files.add(record, blobs);
        records.set(ref, record);
        this.#active.delete(ref);
        this.#notify(BuildHistoryEventType.COMPLETE, record);
        await this.#enforceRetention(records);
      } finally {
        this.#active.delete(ref);
      }
    }).catch((error: unknown) => {
      this.#deps.log.warn('failed to record a build in the history', { error: messageOf(error) });
    });
  }

  async *listen(
    { activeOnly, ref, earlyExit, filter, limit }: BuildHistoryRequest,
    signal: AbortSignal,
  ): AsyncGenerator<BuildHistoryEvent> {
    const now = this.#deps.clock.now();
    const matches = parseHistoryFilters(filter, now);
    const isWanted = (record: BuildHistoryRecord) =>
      (ref === '' || record.ref === ref) && matches(record);
    const records = await this.#change(async (all) => {
      await this.#enforceRetention(all);
      return all;
    });
    const later = new Channel<BuildHistoryEvent>(MAX_EVENTS, signal);
    if (!earlyExit) this.#listeners.add(later);
    try {
      const active = [...this.#active.values()].filter(isWanted);
      const ended = [...records.values()]
        .filter((record) => !activeOnly && isWanted(record))
        .sort((a, b) => msOf(b.createdAt) - msOf(a.createdAt))
        .slice(0, limit > 0 ? limit : undefined);
      for (const record of active) yield { type: BuildHistoryEventType.STARTED, record };
      for (const record of ended) yield { type: BuildHistoryEventType.COMPLETE, record };
      if (earlyExit) return;
      for await (const event of later) {
        if (ref === '' || event.record?.ref === ref) yield event;
      }
    } finally {
      this.#listeners.delete(later);
    }
  }

  /** Pins, unpins or deletes a record. Throws `not-found`. */
  async update({
    ref,
    pinned,
    delete: isRemoved,
    finalize,
  }: UpdateBuildHistoryRequest): Promise<void> {
    await this.#change(async (records) => {
      const record = records.get(ref);
      if (record === undefined) {
        const why = this.#active.has(ref) ? 'the build is still running' : 'no such build';
        throw new ShoalError('not-found', `no history record for build ${ref}: ${why}`);
      }
      if (isRemoved) return this.#remove(records, ref);
      // A record is complete when it is stored, so there is nothing to finalize.
      if (finalize || record.pinned === pinned) return;
      const changed = { ...record, pinned, generation: record.generation + 1 };
      await this.#deps.files.replace(changed);
      records.set(ref, changed);
      this.#notify(BuildHistoryEventType.COMPLETE, changed);
    });
  }

  /** Returns a build's stored progress messages, or undefined if the build is not in the history. */
  async progress(ref: string): Promise<Iterable<StatusResponse> | undefined> {
    const record = await this.#change(async (records) => records.get(ref));
    return record?.logs && readLog(await this.#deps.files.read(record, record.logs.digest));
  }

  /** Returns the blob with a digest that a record references. Throws `not-found`. */
  async blob(digest: string): Promise<Blob> {
    const records = await this.#change(async (all) => [...all.values()]);
    for (const record of records) {
      const descriptor = blobsOf(record).find((each) => each.digest === digest);
      if (descriptor === undefined) continue;
      return { descriptor, bytes: await this.#deps.files.read(record, digest) };
    }
    throw new ShoalError('not-found', `content ${digest}: not found`);
  }

  #change<T>(change: (records: Map<string, BuildHistoryRecord>) => Promise<T>): Promise<T> {
    const done = this.#last.then(async () => {
      this.#records ??= new Map(
        (await this.#deps.files.load()).map((record) => [record.ref, record]),
      );
      return change(this.#records);
    });
    this.#last = done.catch(() => undefined); // The caller receives the error through `done`.
    return done;
  }

  async #enforceRetention(records: Map<string, BuildHistoryRecord>): Promise<void> {
    for (const { ref } of expiredRecords(
      [...records.values()],
      this.#deps.clock.now(),
      this.#steps.adjust,
      this.#deps.maxBytes(),
    )) {
      await this.#remove(records, ref);
    }
  }

  async #remove(records: Map<string, BuildHistoryRecord>, ref: string): Promise<void> {
    await this.#deps.files.remove(ref);
    const record = records.get(ref);
    records.delete(ref);
    if (record !== undefined) this.#notify(BuildHistoryEventType.DELETED, record);
  }

  #notify(type: BuildHistoryEventType, record: BuildHistoryRecord): void {
    for (const each of this.#listeners) {
      if (each.offer({ type, record })) continue;
      each.fail(
        new ShoalError(
          'resource-exhausted',
          'the client read build history events too slowly: retry the request',
        ),
      );
    }
  }

  async #storedLogOf(
    { record, secrets, progress, error, response, origins }: FinishedBuild,
    completedMs: number,
  ): Promise<Readonly<{ record: BuildHistoryRecord; blobs: readonly Blob[] }>> {
    const blobs: Blob[] = [];
    const keep = (mediaType: string, bytes: Uint8Array, annotations = {}): Descriptor => {
      const digest = this.#deps.digest(bytes);
      const descriptor = { mediaType, digest, size: bytes.length, annotations };
      blobs.push({ descriptor, bytes });
      return descriptor;
    };
    const log = storedLog(await Array.fromAsync(progress), secrets);
    const steps = [...log.steps.values()];
    const build = { name: record.ref, createdMs: msOf(record.createdAt), completedMs };
    const resultInfos = origins.map(({ platform, type, predicate }): [string, BuildResultInfo] => {
      const document = Buffer.from(secrets.hide(JSON.stringify(predicate)));
      return [platform, { attestations: [keep(STATEMENT, document, { [PREDICATE]: type })] }];
    });
    const stored: BuildHistoryRecord = {
      ...record,
      completedAt: timestamp(completedMs),
      logs: keep(LOG, log.bytes),
      trace: keep(TRACE, traceOf(build, log.steps, this.#deps.digest)),
      exporterResponse: { ...response },
      ...(resultInfos.length === 1
        ? { result: resultInfos[0]?.[1] }
        : { results: Object.fromEntries(resultInfos) }),
      numTotalSteps: steps.length,
      numCompletedSteps: steps.filter(({ completed }) => completed !== undefined).length,
      numCachedSteps: steps.filter(({ cached }) => cached).length,
      numWarnings: log.warnings,
      ...(error && {
        error: errorOf(error, secrets),
        externalError: keep(ERROR, statusDetails(detailedError(error, log, secrets))),
      }),
    };
    return { record: stored, blobs };
  }
}

/** Returns the error with a reference to the failed step, so that clients can show that step's output. */
function detailedError(error: RpcStatus, { steps }: StoredLog, secrets: SecretRedactor): RpcStatus {
  const failed = [...steps.values()].find((step) => step.error !== '');
  const step = failed && {
    typeUrl: FAILED_STEP,
    value: Buffer.from(JSON.stringify({ digest: failed.digest })),
  };
  const details = [...error.details, ...(step ? [step] : [])];
  return { ...errorOf(error, secrets), details };
}
