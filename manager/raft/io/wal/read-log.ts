import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { Disk, DiskFile } from '../disk.ts';
import type { LogKeys } from '../log-keys.ts';
import { decodeBatch, decodeState } from './content.ts';
import { classifyDamage } from './damage.ts';
import { boundPart, type FoundRecord, readRecord } from './record.ts';
import { Replay } from './replay.ts';
import {
  decodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  type SegmentName,
  segmentCipher,
  segmentsOf,
} from './segment.ts';

/** A closed segment. Its last entry is the one before the next segment's `firstIndex`. */
export type OldSegment = Readonly<{
  sequence: number;
  firstIndex: number;
  file: string;
  keyId: string;
}>;

export type ReadLog = Readonly<{
  replay: Replay;
  segments: readonly OldSegment[];
  /** Old segment files whose deletion was interrupted. */
  leftover: readonly string[];
  /** Checksum and end offset of the last record in the last segment. */
  crc: number;
  end: number;
  /** End offset of a torn write in the last segment, if there is one. */
  tornEnd: number | undefined;
}>;

/**
 * Reads all segments without modifying them. Throws `failed-precondition` for damage that a crash cannot explain. The
 * message includes the file, the offset and the recovery steps.
 */
export function readLog(disk: Disk, keys: LogKeys): ReadLog {
  const { names, leftover } = neededSegments(disk.list());
  const replay = new Replay();
  const segments: OldSegment[] = [];
  let crc = 0;
  let end = 0;
  let tornEnd: number | undefined;
  for (const [i, name] of names.entries()) {
    const before = names[i - 1];
    const reader = new SegmentReader(disk, keys, name, replay);
    if (before !== undefined && reader.header.previous !== crc) {
      throw refusal(
        disk,
        before.file,
        end,
        'the segment is truncated: the next segment continues from a different record',
      );
    }
    const isLast = i === names.length - 1;
    const result = reader.readAll(isLast);
    ({ crc, end, tornEnd } = result);
    segments.push({ ...name, keyId: reader.header.keyId });
  }
  return { replay, segments, leftover, crc, end, tornEnd };
}

/**
 * Splits the segments at the last gap in their sequence numbers. Deletions can reach the disk in any order, so the
 * segments before a gap were being deleted. Each segment starts with a state record, which reveals if a required
 * segment is missing.
 */
function neededSegments(files: readonly string[]) {
  const all = segmentsOf(files);
  const gap = all.findLastIndex((one, i) => one.sequence !== (all[i - 1]?.sequence ?? 0) + 1);
  const from = Math.max(0, gap);
  return { names: all.slice(from), leftover: all.slice(0, from).map(({ file }) => file) };
}

class SegmentReader {
  readonly header: SegmentHeader;
  readonly #disk: Disk;
  readonly #name: SegmentName;
  readonly #bytes: Uint8Array;
  readonly #replay: Replay;
  readonly #open: (at: number, record: FoundRecord) => Uint8Array | undefined;

  constructor(disk: Disk, keys: LogKeys, name: SegmentName, replay: Replay) {
    this.#disk = disk;
    this.#name = name;
    this.#replay = replay;
    this.#bytes = this.#readFile();
    const header = decodeSegmentHeader(this.#bytes);
    if (typeof header === 'string') throw this.#refusal(0, header);
    this.header = header;
    if (Buffer.compare(header.logId, keys.logId) !== 0) {
      throw this.#refusal(0, 'the segment belongs to another log');
    }
    if (header.sequence !== name.sequence || header.firstIndex !== name.firstIndex) {
      throw this.#refusal(0, 'the file name does not match the segment header');
    }
    const dataKey = keys.get(header.keyId);
    if (dataKey === undefined) throw this.#refusal(0, "the segment's encryption key is missing");
    const cipher = segmentCipher(dataKey, header.salt);
    this.#open = (at, record) => {
      return cipher.open(at, boundPart(this.#bytes.subarray(at)), record.payload);
    };
  }

  readAll(isLast: boolean): Pick<ReadLog, 'crc' | 'end' | 'tornEnd'> {
    let at = SEGMENT_HEADER_BYTES;
    let crc = this.header.crc;
    let ended = false;
    for (;;) {
      const record = readRecord(this.#bytes, at);
      if (record === undefined) break;
      if (record.previous !== crc)
        throw this.#refusal(at, 'a record does not chain to the previous record');
      if (record.type === 'end') {
        ended = true;
        break;
      }
      this.#take(at, record);
      crc = record.crc;
      at = record.end;
    }
    // The end record of an older segment may be torn. The checksum in the next segment's header reveals whether
    // anything else is missing.
    if (!isLast) return { crc, end: at, tornEnd: undefined };
    if (ended) throw this.#refusal(at, 'the next segment is missing');
    const damage = classifyDamage(this.#bytes, at);
    if (damage.kind === 'rotten') throw this.#refusal(at, `a record is damaged: ${damage.why}`);
    if (this.#bytes.length < this.header.size) {
      throw this.#refusal(
        this.#bytes.length,
        `the file is truncated: expected ${this.header.size} bytes`,
      );
    }
    return { crc, end: at, tornEnd: damage.kind === 'torn' ? damage.end : undefined };
  }

  #take(at: number, record: FoundRecord): void {
    const plain = this.#open(at, record);
    if (plain === undefined) throw this.#refusal(at, 'a record cannot be decrypted');
    let problem: string | undefined;
    try {
      problem =
        record.type === 'state'
          ? this.#replay.state(decodeState(plain))
          : this.#replay.batch(decodeBatch(plain, record.index));
    } catch (error) {
      problem = messageOf(error);
    }
    if (problem !== undefined) throw this.#refusal(at, problem);
  }

  #readFile(): Uint8Array {
    let file: DiskFile | undefined;
    try {
      file = this.#disk.open(this.#name.file);
      if (file === undefined) throw new RangeError('the file does not exist');
      const bytes = new Uint8Array(file.size());
      return bytes.subarray(0, file.read(bytes, 0));
    } catch (error) {
      throw this.#refusal(0, `the segment cannot be read: ${messageOf(error)}`, error);
    } finally {
      file?.close();
    }
  }

  #refusal(at: number, detail: string, cause?: unknown): ShoalError {
    return refusal(this.#disk, this.#name.file, at, detail, cause);
  }
}

export function refusal(
  disk: Disk,
  file: string | undefined,
  at: number | undefined,
  detail: string,
  cause?: unknown,
): ShoalError {
  const where = file === undefined ? '' : `${file}${at === undefined ? '' : ` at byte ${at}`}: `;
  return new ShoalError(
    'failed-precondition',
    `the Raft log in ${disk.path} cannot be trusted: ${where}${detail}. Starting with it could lose ` +
      'acknowledged writes. Remove this node from the managers, move the directory ' +
      'aside (do not delete it), and rejoin the node as a new member',
    cause === undefined ? undefined : { cause },
  );
}
