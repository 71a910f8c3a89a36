import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { HostUsers } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { ImagePolicy } from '../../../../shared/gen/shoal/v1/objects.ts';
import { clearDurably, createDirectory, removeDurably } from '../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import {
  type DamagedFileError,
  ifDamaged,
  readStateFile,
} from '../../../../shared/io/state-file.ts';
import {
  arrayOf,
  isNumber,
  isString,
  objectWith,
  optional,
  recordOf,
} from '../../../../shared/json/shape.ts';
import type { RangeSettings } from '../../../../shared/model/network/address-ranges.ts';
import type { TlsIdentity } from '../../../../shared/pki/identity.ts';
import {
  IDENTITY_FILE,
  identityText,
  isIdentityLocked,
  REJOIN_REMEDY,
  ROOTS_FILE,
  readIdentity,
} from '../../../../shared/pki/io/identity-files.ts';
import { splitPem } from '../../../../shared/pki/io/trust.ts';
import { rootDigest } from '../../../../shared/pki/io/x509.ts';
import type { SavedIncarnation } from '../incarnation.ts';
import type { NodeRecord } from '../record.ts';

const POLICY = objectWith({
  keysPem: arrayOf(isString),
  repositories: arrayOf(isString),
  vulnerabilityDb: optional(isString),
  leastSeverity: optional(isString),
});
const RECORD = objectWith({
  nodeId: isString,
  clusterId: isString,
  role: (json) => json === 'manager' || json === 'worker',
  listenAddress: isString,
  advertiseAddress: isString,
  advertise: optional(objectWith({ asked: isString, flag: isString })),
  dataPathAddress: isString,
  dataPathPort: isNumber,
  addressRanges: optional(recordOf(isString)),
  managers: arrayOf(objectWith({ nodeId: isString, address: isString })),
  imagePolicy: optional(POLICY),
  hostUsers: optional(
    objectWith({ users: arrayOf(objectWith({ name: isString, role: isString })) }),
  ),
});
const INCARNATION = objectWith({
  nodeId: isString,
  bootId: isString,
  since: isNumber,
  counter: isNumber,
});
const INCARNATION_FILE = 'incarnation.json';
/** Exists while the cluster has an image policy, so that damage to `node.json` cannot lift the policy. */
const POLICY_MARKER = 'image-policy-required';

/** Stores the node's membership on disk as `node.json` and certificates, with mode 0600. */
export class NodeStore {
  readonly #dir: string;
  readonly #listeners = new Set<() => void>();
  #unlockKey: Uint8Array | undefined;
  #imagePolicy: ImagePolicy | undefined;
  #hostUsers: HostUsers | undefined;
  #servesTokenApi = false;
  #servesDashboard = false;
  #addressRanges: RangeSettings | undefined;
  /** Set while `node.json` is damaged. */
  #damage: DamagedFileError | undefined;
  #isLoaded = false;
  #writing: Promise<unknown> = Promise.resolve();
  constructor(stateDir: string) {
    this.#dir = stateDir;
  }

  get certificateDir(): string {
    return join(this.#dir, 'certificates');
  }
  get managerDir(): string {
    return join(this.#dir, 'manager');
  }

  /** The image policy of this node's cluster. Throws DamagedFileError if a policy exists but cannot be read. */
  get imagePolicy(): ImagePolicy | undefined {
    if (this.#damage !== undefined && existsSync(join(this.#dir, POLICY_MARKER)))
      throw this.#damage;
    return this.#imagePolicy;
  }

  /**
   * The cluster's users, or undefined if no cluster has sent any. Throws DamagedFileError if they cannot be read,
   * because an empty result would lift all access restrictions.
   */
  get hostUsers(): HostUsers | undefined {
    if (this.#damage !== undefined) throw this.#damage;
    return this.#hostUsers;
  }

  /** The address ranges that differ from the defaults, or undefined if this host is not in a cluster. */
  get addressRanges(): RangeSettings | undefined {
    return this.#addressRanges;
  }

  get servesTokenApi(): boolean {
    return this.#servesTokenApi;
  }

  get servesDashboard(): boolean {
    return this.#servesDashboard;
  }

  /** Calls `listener` when one of the cluster's settings may have changed. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The key that encrypts the TLS key. It is kept only in memory. */
  get unlockKey(): Uint8Array | undefined {
    return this.#unlockKey;
  }

  /** Loads the membership. The identity is undefined while the TLS key is locked. Throws DamagedFileError. */
  async load(): Promise<{ record: NodeRecord; identity: TlsIdentity | undefined } | undefined> {
    const path = join(this.#dir, 'node.json');
    const record = await readStateFile<NodeRecord>(path, RECORD, REJOIN_REMEDY).catch(
      (error: unknown) => {
        if (!this.#isLoaded) this.#damage = ifDamaged(error);
        throw error;
      },
    );
    if (record === undefined) return undefined;
    if (!this.#isLoaded) {
      this.#remember(record);
      // A crash after the write of `node.json` leaves the marker outdated. Ignore a failure, because a full disk must not
      // keep shoald from starting.
      await Promise.allSettled([this.#markPolicy(record)]);
    }
    const needsKey = this.#unlockKey === undefined && (await isIdentityLocked(this.certificateDir));
    return {
      record,
      identity: needsKey ? undefined : await readIdentity(this.certificateDir, this.#unlockKey),
    };
  }

  async saveRecord(record: NodeRecord): Promise<void> {
    this.#remember(record);
    await createDirectory(this.#dir);
    await replaceFile(join(this.#dir, 'node.json'), `${JSON.stringify(record, undefined, 2)}\n`);
    await this.#markPolicy(record);
  }

  /** Decrypts the TLS key. Throws `unauthenticated` if `key` is wrong. */
  async unlock(key: Uint8Array): Promise<TlsIdentity> {
    const identity = await readIdentity(this.certificateDir, key);
    this.#unlockKey = key;
    return identity;
  }

  /** Encrypts the TLS key with `key`, or stores it unencrypted if `key` is undefined. */
  async setUnlockKey(key: Uint8Array | undefined): Promise<void> {
    await this.#serialize(async () => {
      if (sameKey(key, this.#unlockKey)) return;
      const identity = await readIdentity(this.certificateDir, this.#unlockKey);
      await this.#writeIdentity(identity, key);
      this.#unlockKey = key;
    });
  }

  async saveIdentity(identity: TlsIdentity): Promise<void> {
    await this.#serialize(async () => {
      await createDirectory(this.certificateDir, 0o700);
      // Write the root CA certificates first, so that a reader of the new node certificate finds the root that issued
      // it.
      await replaceFile(join(this.certificateDir, ROOTS_FILE), identity.rootsPem);
      await this.#writeIdentity(identity, this.#unlockKey);
    });
  }

  /** Returns the digests of the trusted root certificates, of which there are two during a rotation. */
  async rootDigests(): Promise<string[]> {
    return splitPem(await readFile(join(this.certificateDir, ROOTS_FILE), 'utf8')).map(rootDigest);
  }

  get incarnationFile(): string {
    return join(this.#dir, INCARNATION_FILE);
  }

  loadIncarnation(): Promise<SavedIncarnation | undefined> {
    return readStateFile<SavedIncarnation>(this.incarnationFile, INCARNATION, 'remove it');
  }

  saveIncarnation(saved: SavedIncarnation): Promise<void> {
    return replaceFile(this.incarnationFile, `${JSON.stringify(saved)}\n`);
  }

  /** Deletes the manager's Raft log and snapshots. */
  async clearManager(): Promise<void> {
    await clearDurably(this.managerDir);
  }

  /**
   * Deletes this node's cluster state, which is `node.json`, the certificates, the Raft log and the saved task
   * assignments.
   */
  async clear(): Promise<void> {
    this.#unlockKey = undefined;
    this.#remember({});
    for (const name of [
      'node.json',
      INCARNATION_FILE,
      POLICY_MARKER,
      'certificates',
      'manager',
      'tasks',
    ]) {
      await clearDurably(join(this.#dir, name));
    }
  }

  #remember(record: Partial<NodeRecord>): void {
    const { nodeId, addressRanges = {}, imagePolicy, hostUsers, servesTokenApi } = record;
    this.#addressRanges = nodeId === undefined ? undefined : addressRanges;
    this.#imagePolicy = imagePolicy;
    this.#hostUsers = hostUsers;
    this.#servesTokenApi = servesTokenApi === true;
    this.#servesDashboard = record.servesDashboard === true;
    this.#damage = undefined;
    this.#isLoaded = true;
    for (const listener of this.#listeners) listener();
  }

  async #markPolicy({ imagePolicy }: NodeRecord): Promise<void> {
    const path = join(this.#dir, POLICY_MARKER);
    const isRequired = Boolean(imagePolicy?.keysPem.length || imagePolicy?.vulnerabilityDb);
    if (isRequired === existsSync(path)) return;
    await (isRequired ? replaceFile(path, '') : removeDurably(path));
  }

  #writeIdentity(identity: TlsIdentity, key: Uint8Array | undefined): Promise<void> {
    return replaceFile(join(this.certificateDir, IDENTITY_FILE), identityText(identity, key));
  }

  /**
   * Serializes writes to the identity file, so that a certificate renewal and an unlock key change cannot overwrite
   * each other.
   */
  #serialize(work: () => Promise<void>): Promise<void> {
    const done = this.#writing.then(work);
    this.#writing = done.catch(() => undefined);
    return done;
  }
}

function sameKey(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
}
