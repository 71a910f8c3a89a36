import { readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Channel } from '../../../../shared/async/channel.ts';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { HttpIngressSettings } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { replaceFileSync } from '../../../../shared/io/replace-file.ts';
import { parseJson } from '../../../../shared/json/fields.ts';
import { arrayOf, isNumber, objectWith, recordOf } from '../../../../shared/json/shape.ts';
import type { Log } from '../../../../shared/log.ts';
import { parseRequestLine } from '../../../network/proxy/haproxy/access-log.ts';
import type { ProxyUpdate } from '../../../network/proxy/types.ts';
import { nanoseconds } from '../../engine/query/times.ts';
import { later, timeText } from '../../log-search/order.ts';
import { DropCounter, type Sequences } from '../drop-counter.ts';
import { entryOf, type Names } from '../entry.ts';
import { KnownNames } from '../names.ts';
import { type AccessQuery, entryFilter } from '../query.ts';
import { type AccessRecord, isDrop } from '../records.ts';
import type { NodeAccessLog } from '../routes.ts';
import { DriverLog, type DriverLogOptions } from './driver-log.ts';
import { Spool, type SpoolPosition } from './spool.ts';
import { AccessStore } from './store.ts';

export type AccessLogOptions = DriverLogOptions &
  Readonly<{
    directory: string;
    /** Path of the log of the proxy's launcher. */
    proxyLog: string;
    hostname: string;
    clock: Clock;
    log: Log;
  }>;

type Progress = Readonly<{ position: SpoolPosition; sequences: Sequences }>;
type Source = Readonly<{ spool: Spool; drops: DropCounter }>;

const PROGRESS = objectWith({
  position: objectWith({ inode: isNumber, offset: isNumber }),
  sequences: recordOf(arrayOf(isNumber)),
});
const POLL_MS = 250;
/** Number of polls after which a missing line counts as lost, and a failed record of lost lines is repeated. */
const POLLS_PER_PERIOD = 4;
const HEARTBEAT_MS = 2_000;
/** Maximum number of reads of the spool before a reader gets its turn. They cover a full spool. */
const MAX_READS = 80;
const MAX_READERS = 256;
/** Number of batches that wait for a follower. If it falls further behind, it continues from the files. */
const FOLLOWER_BATCHES = 16;
/** An earlier time within this range is raised, so that times are unique. A larger step means that the clock was set back. */
const MAX_DISORDER_NS = 10_000_000_000n;

/** Collects the lines of this node's proxy, stores them, and serves readers. */
export class AccessLog implements NodeAccessLog {
  readonly #options: AccessLogOptions;
  readonly #queue = new Limiter(1);
  readonly #names = new KnownNames();
  readonly #driver: DriverLog;
  readonly #followers = new Set<(records: readonly AccessRecord[]) => void>();
  #store: AccessStore | undefined;
  #source: Source | undefined;
  /** Set while the spool is being followed. */
  #polling: AbortController | undefined;
  #settings: HttpIngressSettings | undefined;
  #configured: HttpIngressSettings | undefined;
  #lastNs = 0n;
  /** Number of lost lines that no stored record covers yet. */
  #lost = 0;
  #readers = 0;
  #problem = '';

  constructor(options: AccessLogOptions) {
    this.#options = options;
    this.#driver = new DriverLog(join(options.directory, 'driver'), options);
  }

  /** Follows an update of the proxy. It returns immediately, so that a slow disk cannot delay the update. */
  update({ settings, services }: Pick<ProxyUpdate, 'settings' | 'services'>): void {
    this.#names.update(services, this.#options.clock.now());
    this.#settings = settings;
    if (!settings.accessLog) {
      this.stop();
    } else if (this.#polling === undefined) {
      this.#polling = new AbortController();
      void this.#poll(this.#polling.signal);
    }
  }

  /** Collects the remaining lines in the background, and then stops. The stored log remains readable. */
  stop(): void {
    this.#polling?.abort();
    this.#polling = undefined;
  }

  /** Stops, and waits for the last write. */
  async close(): Promise<void> {
    this.stop();
    await this.#queue.run(() => this.#collectRest());
  }

  /** Deletes the log, whose requests belong to the cluster that the node leaves. */
  async remove(): Promise<void> {
    await this.close();
    await this.#queue.run(async () => {
      await this.#driver.configure(undefined);
      await rm(this.#options.directory, { recursive: true, force: true });
      this.#store = undefined;
      this.#configured = undefined;
      this.#lost = 0;
    });
  }

  async *read(
    query: AccessQuery,
    signal: AbortSignal,
  ): AsyncGenerator<readonly AccessRecord[], string> {
    if (this.#readers >= MAX_READERS) {
      throw new ShoalError('resource-exhausted', 'too many readers have the access log open');
    }
    const accepts = entryFilter(query);
    const live = new Channel<readonly AccessRecord[]>(FOLLOWER_BATCHES, signal);
    const follower = (records: readonly AccessRecord[]) => {
      const wanted = records.filter((record) => isDrop(record) || accepts(record));
      if (wanted.length > 0 && !live.offer(wanted)) live.close();
    };
    this.#readers += 1;
    try {
      // Between two writes, every record is either in the files or will reach the follower.
      const { store, newest } = await this.#queue.run(async () => {
        if (this.#source !== undefined) await this.#collect(this.#source, false);
        const store = await this.#openStore();
        if (query.follow) this.#followers.add(follower);
        return { store, newest: store.newest };
      }, signal);
      const until = query.until !== '' && query.until < newest ? query.until : newest;
      for await (const records of store.read({ ...query, until })) {
        signal.throwIfAborted();
        yield records;
      }
      if (query.follow) return yield* this.#follow(live, later(newest, query.after));
      if (this.#lost > 0) yield [this.#dropRecord(newest || this.#nextTime(this.#nowNs()))];
      return newest;
    } finally {
      this.#readers -= 1;
      this.#followers.delete(follower);
    }
  }

  async *#follow(
    live: Channel<readonly AccessRecord[]>,
    after: string,
  ): AsyncGenerator<readonly AccessRecord[], string> {
    const { clock } = this.#options;
    const beat = () => {
      live.offer([]);
      timer = clock.after(HEARTBEAT_MS, beat);
    };
    let timer = clock.after(0, beat);
    let newest = after;
    try {
      for await (const records of live) {
        newest = later(newest, records.at(-1)?.Time ?? '');
        yield records;
      }
      return newest;
    } finally {
      timer.cancel();
    }
  }

  async #poll(signal: AbortSignal): Promise<void> {
    for (let polls = 1; !signal.aborted; polls++) {
      await this.#queue.run(() =>
        this.#attempt(async () => {
          if (signal.aborted) return;
          this.#source ??= await this.#openSource();
          await this.#configureDriver();
          await this.#collect(this.#source, polls % POLLS_PER_PERIOD === 0);
        }),
      );
      await sleepOrAbort(this.#options.clock, POLL_MS, signal);
    }
    await this.#queue.run(() => this.#collectRest());
  }

  async #collectRest(): Promise<void> {
    const source = this.#source;
    if (source === undefined) return;
    this.#source = undefined;
    await this.#attempt(() => this.#collect(source, true));
    await this.#attempt(() => source.spool.close());
    await this.#attempt(() => this.#configureDriver());
  }

  async #configureDriver(): Promise<void> {
    const settings = this.#settings;
    if (settings !== this.#configured) await this.#driver.configure(settings);
    this.#configured = settings;
  }

  async #collect({ spool, drops }: Source, isEndOfPeriod: boolean): Promise<void> {
    const store = await this.#openStore();
    const names: Names = {
      node: this.#options.hostname,
      service: (id) => this.#names.service(id) ?? store.serviceName(id),
      task: (...args) => this.#names.task(...args),
    };
    const save = () => this.#save({ position: spool.position, sequences: drops.saved });
    for (let reads = 0; reads < MAX_READS; reads++) {
      const lines = await spool.next();
      if (lines === undefined) break;
      const entries = lines.flatMap((text) => {
        const line = parseRequestLine(text);
        if (line === undefined) return [];
        drops.note(`${line.worker}/${line.frontend}`, Number(line.sequence));
        return entryOf(line, this.#nextTime(BigInt(line.endUs) * 1000n), names) ?? [];
      });
      await this.#write(store, entries);
      await save();
    }
    const lost = drops.take(isEndOfPeriod);
    this.#lost += lost;
    if (lost === 0 && (this.#lost === 0 || !isEndOfPeriod)) return;
    // The record follows the last line, whose successors can still be in the spool.
    const record = this.#dropRecord(this.#nextTime(this.#lastNs || this.#nowNs()));
    this.#lost = 0;
    await this.#write(store, [record]);
    await save();
  }

  async #write(store: AccessStore, records: readonly AccessRecord[]): Promise<void> {
    if (records.length === 0) return;
    const failed = new Set<AccessRecord>();
    await this.#attempt(() =>
      store.append(records, (group, error) => {
        for (const record of group) {
          this.#lost += isDrop(record) ? record.Dropped : 1;
          failed.add(record);
        }
        this.#warn(error);
      }),
    );
    // A record of lost lines is repeated until it is stored, so it is passed on only then.
    const passed = records.filter((record) => !isDrop(record) || !failed.has(record));
    for (const follower of this.#followers) follower(passed);
    await this.#attempt(() => this.#driver.append(passed));
  }

  #dropRecord(time: string): AccessRecord {
    return { Time: time, Node: this.#options.hostname, Dropped: this.#lost };
  }

  /** Returns a time that no earlier record has, so that a reader can resume after any record. */
  #nextTime(ns: bigint): string {
    const isBehind = ns <= this.#lastNs && this.#lastNs - ns < MAX_DISORDER_NS;
    this.#lastNs = isBehind ? this.#lastNs + 1n : ns;
    return timeText(this.#lastNs);
  }

  #nowNs(): bigint {
    return BigInt(Math.floor(this.#options.clock.now())) * 1_000_000n;
  }

  async #openStore(): Promise<AccessStore> {
    if (this.#store === undefined) {
      this.#store = await AccessStore.open(join(this.#options.directory, 'services'));
      this.#lastNs = nanoseconds(this.#store.newest);
    }
    return this.#store;
  }

  /** The progress is stored next to the spool, so that both disappear together. */
  get #progressPath(): string {
    return join(dirname(this.#options.proxyLog), 'access-log.json');
  }

  async #openSource(): Promise<Source> {
    const json = parseJson(await readFile(this.#progressPath, 'utf8').catch(() => ''));
    const saved = PROGRESS(json) ? (json as Progress) : undefined;
    return {
      spool: new Spool(this.#options.proxyLog, saved?.position),
      drops: new DropCounter(saved?.sequences),
    };
  }

  #save(progress: Progress): Promise<void> {
    return this.#attempt(async () => {
      try {
        replaceFileSync(this.#progressPath, JSON.stringify(progress));
      } catch (error) {
        // The directory is removed with the proxy.
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      }
    });
  }

  async #attempt(work: () => Promise<void>): Promise<void> {
    await work().catch((error: unknown) => this.#warn(error));
  }

  /** Logs each kind of failure once, until another kind occurs. */
  #warn(error: unknown): void {
    const problem = (error as NodeJS.ErrnoException).code ?? messageOf(error);
    if (problem === this.#problem) return;
    this.#problem = problem;
    this.#options.log.warn('cannot record the access log', { error: messageOf(error) });
  }
}
