import { Backoff, backoffMs } from '../../../shared/async/backoff.ts';
import { type Clock, sleep, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { isCachedLog, logBufferBytes } from '../../../shared/model/logging/log-driver.ts';
import type { Random } from '../../../shared/random.ts';
import { BLOCK_BYTES } from '../runtime/streams/io/log-file.ts';
import type { LogLine, LogSource } from '../runtime/types.ts';
import type { Destination } from './io/destination.ts';
import { type LogPosition, LogTail } from './io/log-tail.ts';
import { readPosition, writePosition } from './io/position-file.ts';
import { LineParts } from './line-parts.ts';

export type ForwarderOptions = Readonly<{
  destination: (config: LogSource) => Destination | Promise<Destination>;
  clock: Clock;
  random: Random;
  log: Log;
}>;

const POLL = { firstMs: 50, lastMs: 1_000 };
/**
 * Interval for saving how far a log has been forwarded. After a crash, the lines sent since the last save are sent
 * again.
 */
const SAVE_EVERY_MS = 1_000;
const RETRY = { firstMs: 200, lastMs: 15_000 };
/**
 * How long to keep trying to send the last log lines of a removed container. At daemon shutdown, STOP_TIMEOUT_MS
 * applies instead, to all containers together.
 */
const REMOVED_GRACE_MS = 60_000;
const STOP_TIMEOUT_MS = 3_000;

/** Forwards container logs to external receivers. After any interruption, it resumes from the saved position. */
export class LogForwarders {
  readonly #options: ForwarderOptions;
  readonly #all = new Map<string, Forwarder>();
  readonly #running = new Set<Promise<void>>();

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /**
   * Starts forwarding a container's log. `directory` is the container's directory, which contains `logs`. Does nothing
   * if the log driver is local or the log is already being forwarded.
   */
  follow(config: LogSource, directory: string): void {
    if (!isCachedLog(config.logDriver) || this.#all.has(config.id)) return;
    const { log } = this.#options;
    const logFields = { container: config.id, driver: config.logDriver };
    try {
      const forwarder = new Forwarder(config, directory, this.#options);
      this.#all.set(config.id, forwarder);
      const work = forwarder.run().catch((error: unknown) => {
        log.error('log forwarding stopped unexpectedly', { ...logFields, error: messageOf(error) });
      });
      this.#running.add(work);
      void work.then(() => this.#running.delete(work));
    } catch (error) {
      log.error('failed to start log forwarding', { ...logFields, error: messageOf(error) });
    }
  }

  /**
   * Opens a container's log files so that their remaining lines can still be sent. Call it before the files are
   * deleted.
   */
  async release(id: string): Promise<void> {
    const forwarder = this.#all.get(id);
    this.#all.delete(id);
    await forwarder?.release();
  }

  /** Stops all forwarders, waiting up to STOP_TIMEOUT_MS. Unsent lines are sent after the daemon restarts. */
  async close(): Promise<void> {
    for (const forwarder of this.#all.values()) forwarder.stop();
    this.#all.clear();
    await Promise.race([Promise.all(this.#running), sleep(this.#options.clock, STOP_TIMEOUT_MS)]);
  }
}

class Forwarder {
  readonly #config: LogSource;
  readonly #directory: string;
  readonly #options: ForwarderOptions;
  readonly #tail: LogTail;
  readonly #parts: LineParts;
  /** Maximum backlog in non-blocking mode, beyond which lines are dropped. */
  readonly #bufferBytes: number | undefined;
  /** The position up to which the log has been sent. */
  #position: LogPosition | undefined;
  #readTo: LogPosition | undefined;
  #isSaved = true;
  #cannotSave = false;
  #savedAtMs = 0;
  #removedAtMs: number | undefined;
  #isStopped = false;
  #isFinished = false;
  #wake = new AbortController();

  constructor(config: LogSource, directory: string, options: ForwarderOptions) {
    this.#config = config;
    this.#directory = directory;
    this.#options = options;
    this.#position = readPosition(directory);
    this.#readTo = this.#position;
    this.#parts = new LineParts(options.random);
    this.#tail = new LogTail(`${directory}/logs`, this.#position);
    const { logOptions = {} } = config;
    this.#bufferBytes = logOptions.mode === 'non-blocking' ? logBufferBytes(logOptions) : undefined;
  }

  async release(): Promise<void> {
    if (this.#isFinished) return;
    await this.#tail.open().catch((error: unknown) => {
      const why = { container: this.#config.id, error: messageOf(error) };
      this.#options.log.warn('failed to read the remaining logs of a removed container', why);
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
      this.#isFinished = true;
      this.#save();
      destination?.transport.close?.();
      await this.#tail.close();
    }
  }

  async #forward(to: Destination): Promise<void> {
    const poll = new Backoff(POLL);
    let quietMs = 0;
    while (!this.#isStopped) {
      const isLast = this.#removedAtMs !== undefined;
      const next = await this.#read();
      if (next === 'failed') return;
      if (next !== undefined) {
        poll.reset();
        quietMs = 0;
        if (await this.#sendBatch(to, next.lines, next.place)) continue;
        return;
      }
      if (isLast) break;
      if (quietMs >= (to.holdMs ?? 0) && !(await this.#flush(to))) return;
      this.#save();
      const pollMs = poll.next();
      await this.#pause(pollMs);
      quietMs += pollMs;
    }
    await this.#flush(to);
  }

  /** Sends the lines from one read of the container's log. Returns false if sending was abandoned. */
  async #sendBatch(
    to: Destination,
    lines: readonly LogLine[],
    position: LogPosition,
  ): Promise<boolean> {
    const events = to.joiner?.push(lines) ?? lines.map((line) => this.#parts.mark(line));
    if (!(await this.#send(to, events))) return false;
    // While a multiline event is buffered, the saved log position must stay before the event's first line, or a crash
    // would lose the event. If these lines completed an earlier event, the buffered event began among them, so the
    // position can advance to where they start.
    if (!to.joiner?.isHolding) this.#advance(position);
    else if (events.length > 0) this.#advance(this.#readTo);
    const from = this.#readTo?.inode === position.inode ? this.#readTo.offset : 0;
    this.#readTo = position;
    const isSmall = position.offset - from < BLOCK_BYTES / 2 && !this.#tail.hasNewerFile;
    const isStopping = this.#isStopped || this.#removedAtMs !== undefined;
    if (to.gatherMs && isSmall && !isStopping) await this.#pause(to.gatherMs);
    return true;
  }

  /** Sends the buffered multiline event. Returns false if the forwarder gave up. */
  async #flush(to: Destination): Promise<boolean> {
    if (!to.joiner?.isHolding) return true;
    const isSent = await this.#send(to, to.joiner.flush());
    if (isSent) this.#advance(this.#readTo);
    return isSent;
  }

  #advance(position: LogPosition | undefined): void {
    this.#position = position;
    this.#isSaved = false;
    if (this.#options.clock.monotonicMs() - this.#savedAtMs >= SAVE_EVERY_MS) this.#save();
  }

  /**
   * Reads the next lines, retrying from the same position after an error. Returns `failed` if the forwarder gave up.
   */
  async #read(): Promise<Awaited<ReturnType<LogTail['next']>> | 'failed'> {
    const { random, log } = this.#options;
    const logFields = { container: this.#config.id, driver: this.#config.logDriver };
    for (let failures = 1; ; failures += 1) {
      try {
        const next = await this.#tail.next();
        if (failures > 1) log.info('container log is readable again', logFields);
        return next;
      } catch (error) {
        const why = { ...logFields, error: messageOf(error) };
        if (failures === 1) log.warn('failed to read container log, retrying', why);
        if (this.#isStopped || this.#isExpired()) return 'failed';
        // Close the log files so that the next read reopens them. The files of a removed container cannot be reopened,
        // so they stay open.
        if (this.#removedAtMs === undefined) await this.#tail.close();
        await this.#pause(backoffMs(failures, RETRY, random));
      }
    }
  }

  /** Reports whether the container was removed so long ago that its last lines should be dropped. */
  #isExpired(): boolean {
    const removed = this.#removedAtMs;
    return removed !== undefined && this.#options.clock.monotonicMs() - removed > REMOVED_GRACE_MS;
  }

  /**
   * Sends lines and retries on failure. Returns false if the forwarder is stopped or the container was removed too long
   * ago.
   */
  async #send({ encode, transport }: Destination, lines: readonly LogLine[]): Promise<boolean> {
    const packets = lines.flatMap(encode);
    const { random, log } = this.#options;
    const logFields = { container: this.#config.id, driver: this.#config.logDriver };
    for (let failures = 1; ; failures += 1) {
      try {
        await transport.send(packets);
        if (failures > 1) log.info('log forwarding resumed', logFields);
        return true;
      } catch (error) {
        const why = { ...logFields, error: messageOf(error) };
        if (failures === 1) log.warn('failed to forward container log, retrying', why);
        if (this.#isStopped) return false;
        if (this.#isExpired()) {
          log.warn('dropped the unsent logs of a removed container', why);
          return false;
        }
        if (this.#bufferBytes !== undefined) {
          const skipped = await this.#tail.skipTo(this.#bufferBytes);
          if (skipped > 0)
            log.warn('dropped log lines because the buffer is full', {
              ...logFields,
              bytes: skipped,
            });
        }
        await this.#pause(backoffMs(failures, RETRY, random));
      }
    }
  }

  async #pause(ms: number): Promise<void> {
    await sleepOrAbort(this.#options.clock, ms, this.#wake.signal);
    if (this.#wake.signal.aborted) this.#wake = new AbortController();
  }

  /**
   * Saves the log position. If that fails, for example on a full disk, forwarding continues, but more lines are sent
   * twice after a crash.
   */
  #save(): void {
    if (this.#isSaved || this.#position === undefined) return;
    this.#savedAtMs = this.#options.clock.monotonicMs();
    try {
      writePosition(this.#directory, this.#position);
      this.#isSaved = true;
      this.#cannotSave = false;
    } catch (error) {
      if (this.#cannotSave) return;
      this.#cannotSave = true;
      this.#options.log.warn('failed to save the log forwarding position', {
        container: this.#config.id,
        error: messageOf(error),
      });
    }
  }
}
