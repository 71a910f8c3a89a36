import { formatBinarySize } from '../docker/size.ts';
import { keptFree, type PressureSettings } from './pressure.ts';

export type MeasuredDisk = Readonly<{
  totalBytes: number;
  freeBytes: number;
  settings: PressureSettings;
}>;

export type SpaceGuard = Readonly<{
  measure(): Promise<MeasuredDisk>;
  /** Maximum number of bytes that the writer has received, but not yet written to the disk. */
  bufferedBytes?: number;
  /** A stream of up to this size is not checked. */
  uncheckedBytes?: number;
  /** Returns the error to throw. `why` names the space that must stay free. */
  refusal(why: string): Error;
}>;

/** A small file is worth more than the space that it takes from a nearly full disk, such as the backup before a repair. */
export const SMALL_FILE_BYTES = 8 * 1024 ** 2;
/** Other processes write to the disk too, so a measurement is valid for at most this many bytes. */
const MEASURE_EVERY_BYTES = 32 * 1024 ** 2;

/** Passes on a stream that is written to a disk, and throws before the stream would bring the disk close to disk pressure. */
export async function* keepingSpace(
  parts: AsyncIterable<Uint8Array>,
  { measure, bufferedBytes = 0, uncheckedBytes = 0, refusal }: SpaceGuard,
): AsyncGenerator<Uint8Array> {
  let sentBytes = 0;
  let allowedBytes = uncheckedBytes;
  for await (const part of parts) {
    if (sentBytes + part.length > allowedBytes) {
      const disk = await measure();
      const spareBytes = spareOf(disk) - Math.min(sentBytes, bufferedBytes);
      if (part.length > spareBytes) {
        throw refusal(
          `not enough disk space for the backup: ${formatBinarySize(keptBytesOf(disk), ' ')} must stay free to avoid disk pressure`,
        );
      }
      allowedBytes = sentBytes + Math.min(spareBytes, MEASURE_EVERY_BYTES);
    }
    sentBytes += part.length;
    yield part;
  }
}

/** Returns how many bytes can be written. Some network and FUSE file systems report no size, and have no limit. */
export function spareOf(disk: MeasuredDisk): number {
  return disk.totalBytes === 0 ? Number.POSITIVE_INFINITY : disk.freeBytes - keptBytesOf(disk);
}

function keptBytesOf({ settings, ...space }: MeasuredDisk): number {
  return keptFree({ ...space, freeInodes: 0, totalInodes: 0 }, settings).keptBytes;
}
