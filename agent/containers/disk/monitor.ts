import { alignedMs, type Clock, sleep } from '../../../shared/clock.ts';
import {
  type DiskStatus,
  type DiskUsage,
  diskStatus,
  nearlyFullReason,
  type PressureSettings,
  pressureReason,
  remedyFor,
  usageText,
} from '../../../shared/disk/pressure.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { isDiskFault, isOutOfSpace } from '../../../shared/reasons/disk-errors.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import type { FreeSpace } from '../../host/disk/free-space.ts';
import type { EventBus } from '../events/events.ts';

/** Space that is set aside, so that containers and images can be removed from a full disk. */
export interface Reserve {
  /** Grows the reserve back to its full size, if the disk has enough free space. */
  replenish(): Promise<void>;
  /** Releases a part of the reserve if the disk is too full for small writes. */
  ensureHeadroom(): void;
}

export type DiskMonitorDeps = Readonly<{
  /** Returns the usage of each file system that holds state. The state directory is first. */
  read: () => readonly DiskUsage[];
  settings: PressureSettings;
  reserve: Reserve;
  space: Pick<FreeSpace, 'collectIfLow'>;
  events: Pick<EventBus, 'publish'>;
  hostname: string;
  clock: Clock;
  log: Log;
}>;

const POLL_MS = 3_000;

/** Watches the disks that hold this host's state, and reports when they are under pressure. */
export class DiskMonitor {
  readonly #deps: DiskMonitorDeps;
  readonly #listeners = new Set<() => void>();
  #disks: readonly DiskStatus[] = [];
  #pressure: string | undefined;
  #warning: string | undefined;

  constructor(deps: DiskMonitorDeps) {
    this.#deps = deps;
  }

  /** The reason for disk pressure at the last check, or undefined. */
  get pressure(): string | undefined {
    return this.#pressure;
  }

  /** Describes the disks that were nearly full at the last check, or is undefined. */
  get warning(): string | undefined {
    return this.#warning;
  }

  /** Calls `listener` after each change of `pressure` or `warning`. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Periodically checks the disks, starts collections and replenishes the emergency reserve, until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { reserve, space, clock, log } = this.#deps;
    while (!signal.aborted) {
      for (const { path, isWritable } of this.check())
        if (isWritable) void space.collectIfLow(path);
      await reserve.replenish().catch((error: unknown) => {
        log.warn('failed to reserve emergency disk space for removing containers and images', {
          error: messageOf(error),
        });
      });
      await sleep(clock, alignedMs(clock, POLL_MS), signal);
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
    const before = [this.#pressure, this.#warning] as const;
    const wasNearlyFull = this.#warning !== undefined;
    const warnings = this.#disks.flatMap(
      (disk) => nearlyFullReason(disk, settings, wasNearlyFull) ?? [],
    );
    this.#warning = warnings.join(', ') || undefined;
    this.#report(reasons.join(', ') || undefined);
    if (before[0] !== this.#pressure || before[1] !== this.#warning)
      for (const listener of this.#listeners) listener();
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

  /**
   * If an error was caused by a disk that holds Shoal's state, adds the disk's usage and a remedy to its message.
   * Returns other messages unchanged.
   */
  explain(message: string): string {
    if (!isDiskFault(message)) return message;
    const disks = this.check();
    // Find the state disk that caused the error, if any. A container's tmpfs, a read-only root file system and kernel
    // limits cause the same errors. A disk whose path is in the message counts even if it is no longer full, because
    // the failed operation may already have freed the space that it used.
    const disk = isOutOfSpace(message)
      ? (disks.find(({ causes }) => causes.length > 0) ??
        disks.findLast(({ path }) => message.includes(path)) ??
        (isOutsideError('write-without-path', message) ? disks[0] : undefined))
      : disks.find(({ isWritable }) => !isWritable);
    if (disk === undefined || message.includes(remedyFor(disk))) return message;
    return `${message} (${usageText(disk)}: ${remedyFor(disk)})`;
  }

  /**
   * Applies `explain` to the message of `error`. Returns the error unchanged if it was not caused by a disk that holds
   * Shoal's state.
   */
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
  }
}
