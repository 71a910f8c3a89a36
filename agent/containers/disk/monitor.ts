import { type Clock, sleep } from '../../../shared/clock.ts';
import { isDiskFault, isOutOfSpace } from '../../../shared/disk-errors.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import type { EventBus } from '../events/events.ts';
import {
  type DiskStatus,
  type DiskUsage,
  diskStatus,
  type PressureSettings,
  pressureReason,
  remedyFor,
  usageText,
} from './pressure.ts';

/** Space that is set aside, so that containers and images can be removed from a full disk. */
export interface Reserve {
  /** Allocates what is missing, if the disk has enough free space. */
  replenish(): Promise<void>;
  /** Releases a part of the reserve if the disk is too full for small writes. */
  ensureHeadroom(): void;
}

export type DiskMonitorDeps = Readonly<{
  /** Returns the usage of each file system that holds state. The state directory is first. */
  read: () => readonly DiskUsage[];
  settings: PressureSettings;
  reserve: Reserve;
  events: Pick<EventBus, 'publish'>;
  hostname: string;
  clock: Clock;
  log: Log;
}>;

const POLL_MS = 3_000;
/** Node.js names no file in the error of a write to an open file. */
const UNNAMED_WRITE = /, (write|fsync|fdatasync|close)$/;

/** Watches the disks that hold this host's state, and reports when they are under pressure. */
export class DiskMonitor {
  readonly #deps: DiskMonitorDeps;
  readonly #listeners = new Set<() => void>();
  #disks: readonly DiskStatus[] = [];
  #pressure: string | undefined;

  constructor(deps: DiskMonitorDeps) {
    this.#deps = deps;
  }

  /** The reason for disk pressure at the last check, or undefined. */
  get pressure(): string | undefined {
    return this.#pressure;
  }

  /** Calls `listener` after each change of `pressure`. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Checks the disks and maintains the reserve until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { reserve, clock, log } = this.#deps;
    while (!signal.aborted) {
      this.check();
      await reserve.replenish().catch((error: unknown) => {
        log.warn('failed to reserve emergency disk space for removing containers and images', {
          error: messageOf(error),
        });
      });
      await sleep(clock, POLL_MS, signal);
    }
  }

  /** Reads and returns the current status of the disks. */
  check(): readonly DiskStatus[] {
    const { read, settings } = this.#deps;
    this.#disks = read().map((usage) => {
      const previous = this.#disks.find(({ path }) => path === usage.path);
      return diskStatus(usage, settings, previous?.causes);
    });
    const reasons = this.#disks.flatMap((disk) => pressureReason(disk, settings) ?? []);
    this.#report(reasons.join(', ') || undefined);
    return this.#disks;
  }

  /** Returns a warning with the remedy for each disk that is under pressure now. */
  warnings(): string[] {
    return this.check()
      .filter(({ causes }) => causes.length > 0)
      .map((disk) => `disk pressure: ${usageText(disk)}: ${remedyFor(disk)}`);
  }

  ensureHeadroom(): void {
    this.#deps.reserve.ensureHeadroom();
  }

  /** Adds the disk and the remedy to the message of an error that a state disk caused. Returns other messages unchanged. */
  explain(message: string): string {
    if (!isDiskFault(message)) return message;
    const disks = this.check();
    // The same errors also come from a container's tmpfs or read-only root, and from kernel limits.
    // A failed operation may have released its space already, so a path in the message counts too.
    const disk = isOutOfSpace(message)
      ? (disks.find(({ causes }) => causes.length > 0) ??
        disks.findLast(({ path }) => message.includes(path)) ??
        (UNNAMED_WRITE.test(message) ? disks[0] : undefined))
      : disks.find(({ isWritable }) => !isWritable);
    if (disk === undefined || message.includes(remedyFor(disk))) return message;
    return `${message} (${usageText(disk)}: ${remedyFor(disk)})`;
  }

  /** Returns `error` with the message of `explain`. An error that no state disk caused is returned as it is. */
  explained(error: unknown): unknown {
    const message = this.explain(messageOf(error));
    if (message === messageOf(error)) return error;
    return new ShoalError('resource-exhausted', message, { cause: error });
  }

  #report(pressure: string | undefined): void {
    if (pressure === this.#pressure) return;
    this.#pressure = pressure;
    const { events, hostname, log } = this.#deps;
    if (pressure === undefined) log.info('disk pressure has ended');
    else log.warn('disk pressure: this node receives no new tasks', { reason: pressure });
    events.publish({
      type: 'daemon',
      action: pressure === undefined ? 'disk-pressure-end' : 'disk-pressure',
      actorId: hostname,
      attributes: { name: hostname, ...(pressure !== undefined && { reason: pressure }) },
    });
    for (const listener of this.#listeners) listener();
  }
}
