import { backoffMs } from '../../../shared/backoff.ts';
import { type Clock, sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { isForwarding, logBufferBytes } from '../../../shared/model/log-driver.ts';
import type { Random } from '../../../shared/random.ts';
import { BLOCK_BYTES } from '../../runtime/io/log-file.ts';
import type { ContainerConfig, LogLine } from '../../runtime/types.ts';
import type { Destination } from './io/destination.ts';
import { type LogPlace, LogTail } from './io/log-tail.ts';
import { readPlace, writePlace } from './io/place-file.ts';
import { LineParts } from './line-parts.ts';

export type ForwarderOptions = Readonly<{
  destination: (config: ContainerConfig) => Destination | Promise<Destination>;
  clock: Clock;
  random: Random;
  log: Log;
}>;

const POLL_MIN_MS = 50;
const POLL_MAX_MS = 1_000;
/** A crash sends again at most what came since then. */
const SAVE_EVERY_MS = 1_000;
const RETRY = { firstMs: 200, lastMs: 15_000 };
/** How long the last lines of a container that is gone are tried, and those of all when the daemon stops. */
const REMOVED_MS = 60_000;
const STOP_MS = 3_000;

/** Sends logs of containers elsewhere, from where they were left, whatever stops in between. */
export class LogForwarders {
  readonly #options: ForwarderOptions;
  readonly #all = new Map<string, Forwarder>();
  readonly #running = new Set<Promise<void>>();

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /** `folder`: the container's, with `logs` in it. Does nothing for one whose log stays here, or is followed already. */
  follow(config: ContainerConfig, folder: string): void {
    if (!isForwarding(config.logDriver ?? '') || this.#all.has(config.id)) return;
    const { log } = this.#options;
    const about = { container: config.id, driver: config.logDriver };
    try {
      const forwarder = new Forwarder(config, folder, this.#options);
      this.#all.set(config.id, forwarder);
      const work = forwarder.run().catch((error: unknown) => {
        log.error('log is no longer sent', { ...about, error: messageOf(error) });
      });
      this.#running.add(work);
      void work.then(() => this.#running.delete(work));
    } catch (error) {
      log.error('log cannot be sent', { ...about, error: messageOf(error) });
    }
  }

  /** To be called before its files go: what is in them is still sent. */
  async release(id: string): Promise<void> {
    const forwarder = this.#all.get(id);
    this.#all.delete(id);
    await forwarder?.release();
  }

  /** Ends soon; what is not sent by then is when the daemon is back. */
  async close(): Promise<void> {
    for (const forwarder of this.#all.values()) forwarder.stop();
    this.#all.clear();
    await Promise.race([Promise.all(this.#running), sleep(this.#options.clock, STOP_MS)]);
  }
}

class Forwarder {
  readonly #config: ContainerConfig;
  readonly #folder: string;
  readonly #options: ForwarderOptions;
  readonly #tail: LogTail;
  readonly #parts: LineParts;
  /** Of one that may lose lines rather than fall behind. */
  readonly #bufferBytes: number | undefined;
  /** All before it was sent. */
  #place: LogPlace | undefined;
  #readTo: LogPlace | undefined;
  #isSaved = true;
  #cannotSave = false;
  #savedAtMs = 0;
  #removedAtMs: number | undefined;
  #isStopped = false;
  #isOver = false;
  #wake = new AbortController();

  constructor(config: ContainerConfig, folder: string, options: ForwarderOptions) {
    this.#config = config;
    this.#folder = folder;
    this.#options = options;
    this.#place = readPlace(folder);
    this.#readTo = this.#place;
    this.#parts = new LineParts(options.random);
    this.#tail = new LogTail(`${folder}/logs`, this.#place);
    const { logOptions = {} } = config;
    this.#bufferBytes = logOptions.mode === 'non-blocking' ? logBufferBytes(logOptions) : undefined;
  }

  async release(): Promise<void> {
    if (this.#isOver) return;
    await this.#tail.open().catch((error: unknown) => {
      const why = { container: this.#config.id, error: messageOf(error) };
      this.#options.log.warn('the last lines of a removed container cannot be read', why);
    });
    this.#removedAtMs = this.#options.clock.monotonicMs();
    this.#wake.abort();
  }

  stop(): void {
    this.#isStopped = true;
    this.#wake.abort();
  }

  async run(): Promise<void> {
    let destination: Destination | undefined;
    try {
      destination = await this.#options.destination(this.#config);
      await this.#forward(destination);
    } finally {
      this.#isOver = true;
      this.#save();
      destination?.transport.close?.();
      await this.#tail.close();
    }
  }

  async #forward(to: Destination): Promise<void> {
    let pollMs = POLL_MIN_MS;
    let quietMs = 0;
    while (!this.#isStopped) {
      const isLast = this.#removedAtMs !== undefined;
      const next = await this.#read();
      if (next === 'failed') return;
      if (next !== undefined) {
        [pollMs, quietMs] = [POLL_MIN_MS, 0];
        if (await this.#pass(to, next.lines, next.place)) continue;
        return;
      }
      if (isLast) break;
      if (quietMs >= (to.holdMs ?? 0) && !(await this.#flush(to))) return;
      this.#save();
      await this.#pause(pollMs);
      quietMs += pollMs;
      pollMs = Math.min(pollMs * 2, POLL_MAX_MS);
    }
    await this.#flush(to);
  }

  /** Sends the lines of one read; false when there is no more time. */
  async #pass(to: Destination, lines: readonly LogLine[], place: LogPlace): Promise<boolean> {
    const events = to.joiner?.push(lines) ?? lines.map((line) => this.#parts.mark(line));
    if (!(await this.#send(to, events))) return false;
    // The saved place stays before a held event, so a crash does not lose it. If another one ended, it began in this read.
    if (!to.joiner?.isHolding) this.#advance(place);
    else if (events.length > 0) this.#advance(this.#readTo);
    const from = this.#readTo?.inode === place.inode ? this.#readTo.offset : 0;
    this.#readTo = place;
    const isSmall = place.offset - from < BLOCK_BYTES / 2 && !this.#tail.hasNewerFile;
    const isEnding = this.#isStopped || this.#removedAtMs !== undefined;
    if (to.gatherMs && isSmall && !isEnding) await this.#pause(to.gatherMs);
    return true;
  }

  /** Sends the event that is held; false when there is no more time. */
  async #flush(to: Destination): Promise<boolean> {
    if (!to.joiner?.isHolding) return true;
    const isSent = await this.#send(to, to.joiner.flush());
    if (isSent) this.#advance(this.#readTo);
    return isSent;
  }

  #advance(place: LogPlace | undefined): void {
    this.#place = place;
    this.#isSaved = false;
    if (this.#options.clock.monotonicMs() - this.#savedAtMs >= SAVE_EVERY_MS) this.#save();
  }

  /** The next lines. A file that cannot be read now is tried again, from where the log was left; `failed`: no more time. */
  async #read(): Promise<Awaited<ReturnType<LogTail['next']>> | 'failed'> {
    const { random, log } = this.#options;
    const about = { container: this.#config.id, driver: this.#config.logDriver };
    for (let failures = 1; ; failures += 1) {
      try {
        const next = await this.#tail.next();
        if (failures > 1) log.info('log is read again', about);
        return next;
      } catch (error) {
        const why = { ...about, error: messageOf(error) };
        if (failures === 1) log.warn('log waits: it cannot be read', why);
        if (this.#isStopped || this.#isTooLate()) return 'failed';
        // Opened anew, unless it is gone by now.
        if (this.#removedAtMs === undefined) await this.#tail.close();
        await this.#pause(backoffMs(failures, RETRY, random));
      }
    }
  }

  /** The container is gone for so long that its last lines are given up. */
  #isTooLate(): boolean {
    const removed = this.#removedAtMs;
    return removed !== undefined && this.#options.clock.monotonicMs() - removed > REMOVED_MS;
  }

  /** Tries until it works; false when there is no more time. */
  async #send({ encode, transport }: Destination, lines: readonly LogLine[]): Promise<boolean> {
    const packets = lines.flatMap(encode);
    const { random, log } = this.#options;
    const about = { container: this.#config.id, driver: this.#config.logDriver };
    for (let failures = 1; ; failures += 1) {
      try {
        await transport.send(packets);
        if (failures > 1) log.info('log is sent again', about);
        return true;
      } catch (error) {
        const why = { ...about, error: messageOf(error) };
        if (failures === 1) log.warn('log waits: it cannot be sent', why);
        if (this.#isStopped) return false;
        if (this.#isTooLate()) {
          log.warn('the last lines of a removed container are lost', why);
          return false;
        }
        if (this.#bufferBytes !== undefined) {
          const skipped = await this.#tail.skipTo(this.#bufferBytes);
          if (skipped > 0) log.warn('lines of a log are left out', { ...about, bytes: skipped });
        }
        await this.#pause(backoffMs(failures, RETRY, random));
      }
    }
  }

  async #pause(ms: number): Promise<void> {
    await sleep(this.#options.clock, ms, this.#wake.signal).catch(() => undefined);
    if (this.#wake.signal.aborted) this.#wake = new AbortController();
  }

  /** On a full disk the log goes on: a crash then sends more of it again. */
  #save(): void {
    if (this.#isSaved || this.#place === undefined) return;
    this.#savedAtMs = this.#options.clock.monotonicMs();
    try {
      writePlace(this.#folder, this.#place);
      this.#isSaved = true;
      this.#cannotSave = false;
    } catch (error) {
      if (this.#cannotSave) return;
      this.#cannotSave = true;
      this.#options.log.warn('cannot write down how far a log was sent', {
        container: this.#config.id,
        error: messageOf(error),
      });
    }
  }
}
