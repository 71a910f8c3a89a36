import { dirname } from 'node:path';
import { createDirectory, removeDurably } from '../../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../../shared/io/replace-file.ts';
import { ifDamaged, readStateFile } from '../../../../../shared/io/state-file.ts';
import { isNumber, isString, objectWith } from '../../../../../shared/json/shape.ts';
import type { LastPeer } from '../../../../../shared/replication/types.ts';

const SHAPE = objectWith({ nodeId: isString, epoch: isNumber });
/** Stands for a damaged file. It matches no node, and any verified record replaces it. */
const UNKNOWN: LastPeer = { nodeId: '(unknown)', epoch: 0 };

/** Stores the last peer of one copy. The value is cached, so that a stalled disk cannot delay the fence-peer handler. */
export class PeerFile {
  readonly #path: string;
  #cache: Readonly<{ peer: LastPeer | undefined }> | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  async read(): Promise<LastPeer | undefined> {
    if (this.#cache !== undefined) return this.#cache.peer;
    const peer = await readStateFile<LastPeer>(this.#path, SHAPE, 'delete it').catch(
      (error: unknown) => ifDamaged(error) && UNKNOWN,
    );
    // A write that finished meanwhile is newer.
    this.#cache ??= { peer };
    return this.#cache.peer;
  }

  async write(peer: LastPeer): Promise<void> {
    await createDirectory(dirname(this.#path), 0o700);
    await replaceFile(this.#path, JSON.stringify(peer));
    this.#cache = { peer };
  }

  async remove(): Promise<void> {
    await removeDurably(this.#path);
    this.#cache = { peer: undefined };
  }
}
