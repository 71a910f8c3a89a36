/** A host with its disk, kernel and task, and the commands that the agent runs on it. */
import type { Replication } from '../../../shared/gen/shoal/v1/replication.ts';
import { minimumSize, peerOf } from '../../../shared/replication/record.ts';
import type { Command, LastPeer, Observation } from '../../../shared/replication/types.ts';
import { type Disk, Drbd, type Environment, type FenceCall, type Writes } from './drbd.ts';

/** The write that `mkfs` makes. */
export const FILE_SYSTEM: Writes = 1n;

export type Outside = Environment & Readonly<{ acknowledge(writes: Writes): void }>;

export class Host {
  readonly id: string;
  powered = true;
  disk: Disk | undefined;
  diskFailing = false;
  diskFull = false;
  lastPeer: LastPeer | undefined;
  drbd: Drbd | undefined;
  mounted = false;
  /** True while the task's process runs. */
  writing = false;
  readonly #outside: Outside;

  constructor(id: string, outside: Outside) {
    this.id = id;
    this.#outside = outside;
  }

  observe(): Observation {
    const { drbd, mounted, writing } = this;
    const abandoned = drbd?.suspended === true && drbd.calls.length === 0;
    return {
      backingBytes: this.disk?.bytes ?? 0,
      resource: drbd?.observe(),
      mounted,
      inUse: writing,
      abandoned,
      lastPeer: this.lastPeer,
    };
  }

  cutPower(): void {
    if (this.drbd?.link) this.drbd.link.broken = true;
    this.powered = false;
    this.drbd = undefined;
    this.mounted = false;
    this.writing = false;
  }

  /** Returns whether the command succeeded, or the handler call that it waits for. */
  run(command: Command, record: Replication): boolean | FenceCall {
    switch (command) {
      case 'create':
        this.disk = {
          bytes: record.sizeBytes,
          deviceBytes: 0,
          data: 0n,
          generations: [],
          state: 'Inconsistent',
          peerOutdated: false,
          crashedPrimary: false,
        };
        return true;
      case 'extend':
        if (this.diskFull) return false;
        if (this.disk) this.disk.bytes = Math.max(this.disk.bytes, record.sizeBytes);
        return true;
      case 'delete':
        this.disk = undefined;
        this.lastPeer = undefined;
        return true;
      case 'remember-peer':
        this.lastPeer = { nodeId: peerOf(record, this.id) ?? '', epoch: record.epoch };
        return true;
      case 'attach':
        if (this.drbd?.role !== 'Primary') this.drbd = new Drbd(this.#outside);
        if (this.disk && !this.diskFailing) this.drbd.attach(this.disk);
        return true;
      case 'kill':
        this.writing = false;
        return true;
      default:
        return this.drbd !== undefined && this.#runOnResource(command, record, this.drbd);
    }
  }

  #runOnResource(command: Command, record: Replication, drbd: Drbd): boolean | FenceCall {
    switch (command) {
      case 'detach':
        drbd.detach();
        return true;
      case 'connect':
      case 'connect-discarding':
        drbd.net ??= {
          peer: peerOf(record, this.id) ?? '',
          secret: record.secret,
          discard: command !== 'connect',
        };
        return true;
      case 'disconnect':
        drbd.disconnect();
        return true;
      case 'skip-initial-sync':
        return drbd.skipInitialSync();
      case 'promote':
      case 'force-promote':
        return drbd.promote(command === 'force-promote') ?? drbd.role === 'Primary';
      case 'resume-io': {
        const completed = drbd.resumeIo();
        if (this.writing) this.#outside.acknowledge(completed);
        return true;
      }
      default:
        return !drbd.suspended && this.#runUnlessFrozen(command, record, drbd);
    }
  }

  #runUnlessFrozen(command: Command, record: Replication, drbd: Drbd): boolean {
    const disks = [drbd.disk, drbd.peer?.disk].filter((disk) => disk !== undefined);
    switch (command) {
      case 'format':
        // The real command skips an existing file system. The protocol has to be safe without that check.
        if (drbd.canWrite) for (const disk of disks) disk.data = FILE_SYSTEM;
        return drbd.canWrite;
      case 'mount':
        this.mounted = drbd.canWrite && disks.some(({ data }) => (data & FILE_SYSTEM) !== 0n);
        return this.mounted;
      case 'resize':
        return drbd.resize(record.sizeBytes, false);
      case 'resize-alone':
        return drbd.resize(minimumSize(record), true);
      case 'grow':
        return drbd.canWrite && drbd.sizeBytes >= record.sizeBytes;
      case 'unmount':
        this.mounted &&= this.writing;
        return !this.mounted;
      case 'demote':
        if (!this.mounted) drbd.demote();
        return !this.mounted;
      default:
        if (this.mounted) return false;
        drbd.down();
        this.drbd = undefined;
        return true;
    }
  }
}
