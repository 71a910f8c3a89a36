import { randomBytes } from 'node:crypto';
import { createReadStream, existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KeyedLock } from '../../../../shared/async/keyed-lock.ts';
import { BackupFileError, SCRYPT } from '../../../../shared/backups/format.ts';
import { openSealedBackup } from '../../../../shared/backups/io/open-sealed-backup.ts';
import { sealBackup } from '../../../../shared/backups/io/sealed-backup.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { BackupMessage } from '../../../../shared/gen/shoal/v1/control.ts';
import { createDirectory, removeDurably } from '../../../../shared/io/disk-sync.ts';
import { removeTemporaryFiles, replaceFile } from '../../../../shared/io/replace-file.ts';
import type { Log } from '../../../../shared/log.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { formatUnlockKey } from '../../../../shared/pki/unlock-key.ts';
import { type BackupDeps, backupMessages } from '../../../api/control/backups/backup.ts';

type Key = Uint8Array | undefined;
type Opened = Awaited<ReturnType<typeof openSealedBackup>>;

export type KeptSnapshotDeps = Readonly<{ store: BackupDeps['store']; clock: Clock; log: Log }>;

/** Both kinds of passphrase are 256 random bits, so an expensive key derivation would only cost memory. */
const KEY_COST = { ...SCRYPT, N: 1 << 10 };

/**
 * The state before the last migration, as a cluster backup that the previous release can restore. It is protected like
 * the Raft log. With autolock, its passphrase is the unlock key. Otherwise, the passphrase is in a file next to it.
 */
export class KeptSnapshot {
  readonly #deps: KeptSnapshotDeps;
  readonly #directory: string;
  readonly #backupFile: string;
  readonly #passphraseFile: string;
  readonly #lock = new KeyedLock();
  #key: Key;

  /** `key` is the unlock key with which this process has started. */
  constructor(deps: KeptSnapshotDeps, stateDir: string, key: Key) {
    this.#deps = deps;
    this.#directory = join(stateDir, 'before-migration');
    this.#backupFile = join(this.#directory, 'cluster.backup');
    this.#passphraseFile = join(this.#directory, 'passphrase');
    this.#key = key;
  }

  /** Durably replaces the snapshot with the state at the time of the call, unless the log is only being replayed. */
  async save(): Promise<void> {
    const { store, clock } = this.#deps;
    const [index, messages] = [store.index, backupMessages(store, clock.now())];
    await this.#lock.run('', async () => {
      const keptIndex = await this.#read('', async ({ header }) => header.index);
      if (keptIndex !== undefined && keptIndex >= index) return;
      await createDirectory(this.#directory, 0o700);
      await removeTemporaryFiles(this.#directory);
      await this.#write(encoded(messages), await this.#passphrase());
    });
  }

  /** Like `save`, but only logs a failure. The leader has saved a snapshot before it proposed the migration. */
  saveInBackground(): void {
    this.save().catch((error: unknown) =>
      this.#deps.log.warn('cannot keep a snapshot of the state before the migration', {
        error: messageOf(error),
      }),
    );
  }

  /**
   * Encrypts the snapshot for a new unlock key, or for none. Call it before the log's key changes, so that a restart
   * still has the previous key. If that fails, the snapshot is deleted, because a revoked key must not open it.
   */
  setKey(key: Key): Promise<void> {
    return this.#lock.run('', async () => {
      const previous = this.#key;
      this.#key = key;
      if (!existsSync(this.#directory)) return;
      try {
        await removeTemporaryFiles(this.#directory);
        await this.#encryptAgain(previous);
        if (key !== undefined) await removeDurably(this.#passphraseFile);
      } catch (error) {
        // A disk error at a start with the same key is no reason to lose the snapshot.
        if (sameValue(previous, key) && !(error instanceof BackupFileError)) return;
        this.#deps.log.warn('deleting the snapshot of the state before the last migration', {
          directory: this.#directory,
          error: messageOf(error),
        });
        await removeDurably(this.#directory);
      }
    });
  }

  async #encryptAgain(previous: Key): Promise<void> {
    const wanted = await this.#passphrase();
    if (await this.#read(wanted, ({ messages }) => messages.next())) return;
    for (const known of [previous && formatUnlockKey(previous), await this.#storedPassphrase()]) {
      if (known && (await this.#read(known, ({ messages }) => this.#write(messages, wanted))))
        return;
    }
    throw new BackupFileError(
      'the snapshot is missing, damaged, or encrypted with an earlier unlock key',
    );
  }

  async #passphrase(): Promise<string> {
    if (this.#key !== undefined) return formatUnlockKey(this.#key);
    const stored = await this.#storedPassphrase();
    if (stored) return stored;
    const created = randomBytes(32).toString('hex');
    await replaceFile(this.#passphraseFile, `${created}\n`);
    return created;
  }

  async #storedPassphrase(): Promise<string | undefined> {
    if (!existsSync(this.#passphraseFile)) return undefined;
    return (await readFile(this.#passphraseFile, 'utf8')).trim();
  }

  /** Returns the result of `use`, or undefined if the snapshot is missing or damaged or has another passphrase. */
  async #read<T>(passphrase: string, use: (opened: Opened) => Promise<T>): Promise<T | undefined> {
    if (!existsSync(this.#backupFile)) return undefined;
    const file = createReadStream(this.#backupFile);
    try {
      return await use(await openSealedBackup(file[Symbol.asyncIterator](), passphrase));
    } catch (error) {
      if (error instanceof BackupFileError) return undefined;
      throw error;
    } finally {
      file.destroy();
    }
  }

  #write(messages: AsyncIterable<Uint8Array>, passphrase: string): Promise<true> {
    return replaceFile(this.#backupFile, async (file) => {
      for await (const { bytes } of sealBackup(passphrase, messages, undefined, KEY_COST))
        await file.writeFile(bytes);
      return true as const;
    });
  }
}

async function* encoded(messages: Iterable<BackupMessage>): AsyncGenerator<Uint8Array> {
  for (const message of messages) yield BackupMessage.encode(message).finish();
}
