import { mkdirSync, rmSync } from 'node:fs';
import { messageOf, ShoalError } from '../../../../../shared/errors.ts';
import type { Replication } from '../../../../../shared/gen/shoal/v1/replication.ts';
import { minimumSize, peerOf } from '../../../../../shared/replication/record.ts';
import type { Command } from '../../../../../shared/replication/types.ts';
import { type Connection, type KernelState, stateOf } from '../kernel-state.ts';
import { drbdAddress, linkOf } from '../link.ts';
import { deviceBytes, resourceName } from '../names.ts';
import type { BackingStore, CopyDevice, CopyState } from '../ports.ts';
import {
  attach,
  connect,
  disableDiscards,
  drbdmeta,
  drbdsetup,
  readConnection,
  readResources,
  resize,
} from './drbd.ts';
import { FileSystem } from './file-system.ts';
import type { PeerFile } from './peer-file.ts';
import { createTunnel, drbdSecret, removeTunnel } from './tunnel.ts';

type LinuxCopyDeps = Readonly<{
  nodeId: string;
  tunnelRange: string;
  volumeId: string;
  /** The copy's directory in the run directory. It exists while the kernel may have the resource. */
  directory: string;
  helper: string;
  peerFile: PeerFile;
  store: BackingStore;
  /** Loads the kernel module and installs the fence-peer handler, unless that has been done. */
  prepareKernel(): Promise<void>;
  /** Called after the free space of the backing store has changed. */
  onAllocation(): void;
}>;

/** Observes one copy, and executes the protocol's commands with the system's tools. */
export class LinuxCopy implements CopyDevice {
  readonly #deps: LinuxCopyDeps;
  readonly #name: string;
  readonly #fileSystem: FileSystem;
  /** The size of the backing store. It is cached, because LVM is slow and blocks on a failing disk. */
  #backingBytes: Promise<number> | undefined;
  #connection: Connection | undefined;
  #kernel: KernelState | undefined;

  constructor(deps: LinuxCopyDeps) {
    this.#deps = deps;
    this.#name = resourceName(deps.volumeId);
    this.#fileSystem = new FileSystem(deps.directory, deps.helper);
  }

  async observe(record: Replication): Promise<CopyState | 'changing'> {
    await this.#deps.prepareKernel();
    const backing = await this.#size().then(
      (backingBytes) => ({ backingBytes, storeProblem: undefined }),
      (error) => ({ backingBytes: 0, storeProblem: messageOf(error) }),
    );
    const lastPeer = await this.#deps.peerFile.read();
    const fields = (await readResources()).get(this.#name);
    const kernel = fields && stateOf(fields);
    if (kernel === 'changing') return kernel;
    this.#kernel = kernel;
    const isLinked = kernel !== undefined && kernel.connection !== 'StandAlone';
    if (isLinked) this.#connection ??= await readConnection(this.#name);
    const secret = this.#connection?.secret === drbdSecret(record) ? record.secret : '';
    return {
      ...backing,
      lastPeer,
      kernel,
      resource: kernel && { ...kernel, secret },
      mounted: this.#fileSystem.isMounted,
    };
  }

  async isInUse(): Promise<boolean> {
    const { role, minor } = this.#kernel ?? {};
    return role === 'Primary' && minor !== undefined && this.#fileSystem.isInUse(minor);
  }

  execute(command: Command, record: Replication): Promise<void> {
    const { nodeId, peerFile } = this.#deps;
    const fileSystem = this.#fileSystem;
    const sizeBytes = deviceBytes(record.sizeBytes);
    const commands: Record<Command, () => Promise<void>> = {
      create: () =>
        this.#changeStore(async (store) => {
          await store.allocate(sizeBytes);
          await drbdmeta(record.minor, await store.open(), 'create-md');
          await store.commit(sizeBytes);
        }),
      extend: () => this.#changeStore(async (store) => store.extend(await this.#size(), sizeBytes)),
      delete: () => this.#changeStore((store) => store.remove()).then(() => peerFile.remove()),
      'remember-peer': () =>
        peerFile.write({ nodeId: peerOf(record, nodeId) ?? '', epoch: record.epoch }),
      attach: () => this.#attach(record),
      detach: () => drbdsetup('detach', this.#minor(), '--force'),
      down: () => this.#down(),
      connect: () => this.#connect(record, false),
      'connect-discarding': () => this.#connect(record, true),
      disconnect: () => this.#disconnect(),
      'skip-initial-sync': () => drbdsetup('new-current-uuid', this.#minor(), '--clear-bitmap'),
      promote: () => drbdsetup('primary', this.#minor()),
      'force-promote': () => drbdsetup('primary', this.#minor(), '--force'),
      demote: () => drbdsetup('secondary', this.#minor()),
      format: () => fileSystem.format(this.#minor()),
      mount: () => fileSystem.mount(this.#minor()),
      unmount: () => fileSystem.unmount(),
      kill: () => fileSystem.killUsers(this.#minor()),
      'resume-io': () => drbdsetup('resume-io', this.#minor()),
      resize: () => this.#resize(sizeBytes, false),
      'resize-alone': () => this.#resize(deviceBytes(minimumSize(record)), true),
      grow: () => fileSystem.grow(this.#minor(), sizeBytes),
    };
    return commands[command]();
  }

  expose(): Promise<string> {
    return this.#fileSystem.expose();
  }

  async reallocate(): Promise<void> {
    const { store } = this.#deps;
    const minor = this.#kernel?.minor;
    await Promise.all([store.reallocate(), store.usesFiles && minor && disableDiscards(minor)]);
  }

  async forget(): Promise<void> {
    this.#fileSystem.removeMountpoint(); // Fails if a file system is mounted, whose files must not be removed.
    await this.#deps.store.close();
    rmSync(this.#deps.directory, { recursive: true, force: true });
  }

  /** Returns the observed minor, so that no command can affect a device of another resource. */
  #minor(): number {
    const minor = this.#kernel?.minor;
    if (minor === undefined)
      throw new ShoalError('unavailable', `DRBD resource ${this.#name} has no device`);
    return minor;
  }

  async #size(): Promise<number> {
    this.#backingBytes ??= this.#deps.store.size();
    try {
      return await this.#backingBytes;
    } catch (error) {
      this.#backingBytes = undefined;
      throw error;
    }
  }

  async #changeStore(change: (store: BackingStore) => Promise<void>): Promise<void> {
    try {
      await change(this.#deps.store);
    } finally {
      this.#backingBytes = undefined;
      this.#deps.onAllocation();
    }
  }

  async #attach({ minor }: Replication): Promise<void> {
    mkdirSync(this.#deps.directory, { recursive: true, mode: 0o700 });
    try {
      const { store } = this.#deps;
      // A resource remembers the size of a peer that it has refused, and then rejects its own, larger disk.
      if (this.#kernel !== undefined) await drbdsetup('down', this.#name);
      const devices = await store.open();
      await drbdsetup('new-resource', this.#name, '--on-no-data-accessible=io-error');
      // `new-minor` fails if another resource has the minor.
      await drbdsetup('new-minor', this.#name, minor, 0);
      await attach(minor, devices, await this.#size(), store.usesFiles);
    } catch (error) {
      this.#backingBytes = undefined; // The disk may be gone.
      throw error;
    }
  }

  async #resize(sizeBytes: number, isAlone: boolean): Promise<void> {
    if (sizeBytes < (this.#kernel?.sizeBytes ?? 0))
      throw new ShoalError('internal', `refusing to shrink DRBD resource ${this.#name}`);
    await resize(this.#minor(), sizeBytes, isAlone);
  }

  async #connect(record: Replication, discard: boolean): Promise<void> {
    const { nodeId } = this.#deps;
    const link = linkOf(record, nodeId, this.#deps.tunnelRange);
    if (record.encrypted) await createTunnel(record, nodeId, link);
    const connection = {
      local: drbdAddress(link.localAddress, record.port),
      remote: drbdAddress(link.remoteAddress, record.port),
      secret: drbdSecret(record),
    };
    this.#connection = undefined;
    await connect(this.#name, connection, discard);
    this.#connection = connection;
  }

  async #disconnect(): Promise<void> {
    const connection = this.#connection;
    this.#connection = undefined;
    if (connection !== undefined)
      await drbdsetup('disconnect', connection.local, connection.remote, '--force');
  }

  async #down(): Promise<void> {
    const minor = this.#kernel?.minor;
    this.#fileSystem.removeMountpoint();
    this.#connection = undefined;
    await drbdsetup('down', this.#name);
    if (minor !== undefined) await removeTunnel(minor);
  }
}
