import { ShoalError } from '../../../shared/errors.ts';

/** The tar block size. An archive ends with two blocks of zeros. */
const BLOCK = 512;

/** Passes a tar stream through. Throws `invalid-argument` at the end if the archive is truncated. */
export async function* requireCompleteArchive(
  tar: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  let end = new Uint8Array();
  for await (const chunk of tar) {
    end =
      chunk.length >= BLOCK
        ? Uint8Array.from(chunk.subarray(-BLOCK))
        : Uint8Array.from([...end, ...chunk].slice(-BLOCK));
    yield chunk;
  }
  if (end.length < BLOCK || end.some((byte) => byte !== 0)) {
    throw new ShoalError('invalid-argument', 'the archive is truncated or is not a tar archive');
  }
}
