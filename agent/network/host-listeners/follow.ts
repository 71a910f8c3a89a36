import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { HostListener } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { type HostListenerReader, type ListeningSocket, socketKey } from './listeners.ts';

const INTERVAL_MS = 5_000;
/** The sockets are also listed after this time, because closing one and opening another keeps their number. */
const MAX_AGE_MS = 60_000;
const FIRST_UNPRIVILEGED_PORT = 1_024;

/** Keeps the list of this host's listeners current. */
export class ListenerFollower {
  readonly #reader: HostListenerReader;
  readonly #clock: Clock;
  readonly #log: Log;
  #current: HostListener[] | undefined;
  #listing: Readonly<{ count: string; atMs: number; isComplete: boolean }> | undefined;
  #previousKeys: ReadonlySet<string> = new Set();

  constructor(reader: HostListenerReader, clock: Clock, log: Log) {
    this.#reader = reader;
    this.#clock = clock;
    this.#log = log;
  }

  /** Undefined until the sockets have been read. */
  get current(): HostListener[] | undefined {
    return this.#current;
  }

  async run(onChange: () => void, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      // With `alignedMs`, this poll would coincide with the mesh's probes and count their sockets.
      await sleepOrAbort(this.#clock, INTERVAL_MS, signal);
      if (!signal.aborted && (await this.refresh())) onChange();
    }
  }

  /** Lists the sockets if they may have changed. Reports whether `current` has changed. Never throws. */
  async refresh(): Promise<boolean> {
    const [count, atMs, last] = [this.#reader.count(), this.#clock.monotonicMs(), this.#listing];
    if (last?.isComplete && last.count === count && atMs - last.atMs < MAX_AGE_MS) return false;
    let isComplete = true;
    try {
      const listeners = await this.#reader.read((sockets) => {
        const lasting = this.#lasting(sockets);
        isComplete = lasting.length === sockets.length;
        return lasting;
      });
      if (sameValue(listeners, this.#current)) return false;
      this.#current = listeners;
      return true;
    } catch (error) {
      this.#log.warn('cannot read the listening sockets of this host', { error: messageOf(error) });
      return false;
    } finally {
      this.#listing = { count, atMs, isComplete };
    }
  }

  /** A UDP client's socket looks like a listener but is usually short-lived, so it must appear in two listings. */
  #lasting(sockets: readonly ListeningSocket[]): ListeningSocket[] {
    const previous = this.#previousKeys;
    this.#previousKeys = new Set(sockets.map(socketKey));
    return sockets.filter(
      (socket) =>
        socket.protocol === 'tcp' ||
        socket.port < FIRST_UNPRIVILEGED_PORT ||
        previous.has(socketKey(socket)),
    );
  }
}
