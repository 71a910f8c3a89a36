import { hash } from 'node:crypto';
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ShoalError } from '../../../../../shared/errors.ts';
import { BuildHistoryRecord } from '../../../../../shared/gen/buildkit/control.ts';
import { createDirectory, removeDurably } from '../../../../../shared/io/disk-sync.ts';
import { isTemporaryFile, replaceFile } from '../../../../../shared/io/replace-file.ts';
import type { Blob, HistoryFiles } from '../build-history.ts';
import { joinParts, splitParts } from '../parts.ts';
import { blobsOf } from '../retention.ts';

/**
 * Stores each build in one file that only root can read. The file contains the record, followed by its blobs in the
 * order in which the record references them.
 */
export class HistoryDirectory implements HistoryFiles {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  async load(): Promise<readonly BuildHistoryRecord[]> {
    await createDirectory(this.#path, 0o700);
    const records: BuildHistoryRecord[] = [];
    for (const entry of await readdir(this.#path, { withFileTypes: true })) {
      const file = join(this.#path, entry.name);
      const isRecord = entry.isFile() && !isTemporaryFile(entry.name);
      const record = isRecord ? wholeRecord(await readFile(file)) : undefined;
      if (record === undefined) await rm(file, { recursive: true });
      else records.push(record);
    }
    return records;
  }

  add(record: BuildHistoryRecord, blobs: readonly Blob[]): Promise<void> {
    const byDigest = new Map(blobs.map(({ descriptor, bytes }) => [descriptor.digest, bytes]));
    const ordered = blobsOf(record).flatMap(({ digest }) => byDigest.get(digest) ?? []);
    return write(this.#file(record.ref), record, ordered);
  }

  async replace(record: BuildHistoryRecord): Promise<void> {
    const file = this.#file(record.ref);
    const [, ...blobs] = splitParts(await readFile(file));
    await write(file, record, blobs);
  }

  remove(ref: string): Promise<void> {
    return removeDurably(this.#file(ref));
  }

  async read(record: BuildHistoryRecord, digest: string): Promise<Buffer> {
    const [, ...blobs] = splitParts(await readFile(this.#file(record.ref)));
    const blob = blobs[blobsOf(record).findIndex((each) => each.digest === digest)];
    if (blob === undefined) throw new ShoalError('not-found', `content ${digest}: not found`);
    return blob;
  }

  /** Hashes the ref, because clients choose it and it may not be a safe file name. */
  #file(ref: string): string {
    return join(this.#path, hash('sha256', ref));
  }
}

function write(
  file: string,
  record: BuildHistoryRecord,
  blobs: readonly Uint8Array[],
): Promise<void> {
  const bytes = joinParts([BuildHistoryRecord.encode(record).finish(), ...blobs]);
  return replaceFile(file, bytes);
}

/**
 * Decodes the build record in a history file. Returns undefined if the file is damaged, for example by a power loss.
 */
function wholeRecord(bytes: Buffer): BuildHistoryRecord | undefined {
  const [first = Buffer.alloc(0)] = splitParts(bytes);
  try {
    const record = BuildHistoryRecord.decode(first);
    if (record.ref === '') return undefined;
    const [, ...blobs] = splitParts(bytes);
    return blobsOf(record).every(({ size }, i) => blobs[i]?.length === size) ? record : undefined;
  } catch {
    return undefined;
  }
}
