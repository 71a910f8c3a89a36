import test from 'ava';
import { decompressed } from '../../../agent/image/io/decompress.ts';

const MAGIC = { gzip: '1f8b', zstd: '28b52ffd', xz: 'fd377a585a00', bzip2: '425a68' };

for (const [format, magic] of Object.entries(MAGIC)) {
  test(`a damaged ${format} stream is invalid input, also while the client still sends`, async (t) => {
    async function* endless() {
      yield Buffer.from(magic, 'hex');
      for (;;) yield Buffer.alloc(65_536, 0xff);
    }
    await t.throwsAsync(Array.fromAsync(decompressed(endless())), { code: 'invalid-argument' });
  });
}
