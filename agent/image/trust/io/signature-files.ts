import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { createDirectory } from '../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { readStateFile } from '../../../../shared/io/state-file.ts';
import { arrayOf, isString, objectWith } from '../../../../shared/json/shape.ts';
import type { Signature } from '../signature.ts';
import type { LocalSignatures } from '../types.ts';

const MAX_IMAGES = 4_096;

type Saved = Readonly<{ payload: string; signature: string }>;
const SAVED = arrayOf(objectWith({ payload: isString, signature: isString }));
const REMEDY = 'delete the file, and sign the image again unless its registry has the signature';

/** Stores signatures on this host, in one file per image digest. */
export class SignatureFiles implements LocalSignatures {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  async load(digest: string): Promise<readonly Signature[]> {
    const saved = (await readStateFile<Saved[]>(this.#path(digest), SAVED, REMEDY)) ?? [];
    return saved.map(({ payload, signature }) => ({
      payload: Buffer.from(payload, 'base64'),
      signature,
    }));
  }

  async save(digest: string, signatures: readonly Signature[]): Promise<void> {
    await createDirectory(this.#directory, 0o700);
    const saved = signatures.map(({ payload, signature }) => ({
      payload: Buffer.from(payload).toString('base64'),
      signature,
    }));
    await replaceFile(this.#path(digest), JSON.stringify(saved));
    await this.#dropOldest();
  }

  async #dropOldest(): Promise<void> {
    const names = (await readdir(this.#directory)).filter((name) => name.endsWith('.json'));
    if (names.length <= MAX_IMAGES) return;
    const files = await Promise.all(
      names.map(async (name) => ({ name, at: (await stat(join(this.#directory, name))).mtimeMs })),
    );
    files.sort((a, b) => a.at - b.at);
    for (const { name } of files.slice(0, names.length - MAX_IMAGES)) {
      await rm(join(this.#directory, name), { force: true });
    }
  }

  #path(digest: string): string {
    return join(this.#directory, `${digest.replace(':', '-')}.json`);
  }
}
