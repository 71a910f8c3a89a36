import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import test from 'ava';
import { FileTool } from '../../../../agent/host/file-tool/io/file-tool.ts';
import { type Entry, tar } from '../../../fuzz/tar.ts';
import { sanitized } from '../../../support/c-programs.ts';

const tool = new FileTool(await sanitized('shoal-files'));

const INVALID: Readonly<Record<string, readonly Entry[]>> = {
  'a loop of links': [
    { name: 'a', type: '2', link: 'b' },
    { name: 'b', type: '2', link: 'a' },
    { name: 'a/x' },
  ],
  'a hard link to a directory': [
    { name: 'a', type: '5' },
    { name: 'b', type: '1', link: 'a' },
  ],
  'a size near 2^63': [
    { name: 'pax', type: 'x', data: '28 size=9223372036854775807\n' },
    { name: 'a', type: '5' },
  ],
  'a name of 80,000 bytes': [
    { name: 'long', type: 'L', data: `a${'/'.repeat(80_000)}b` },
    { name: 'a' },
  ],
};

for (const [defect, entries] of Object.entries(INVALID)) {
  test(`an archive with ${defect} is rejected as invalid input`, async (t) => {
    const root = await mkdtemp(join(tmpdir(), 'shoal-unpack-'));
    t.teardown(() => rm(root, { recursive: true }));
    const unpacked = tool.feed(
      ['unpack', root, '/', '-', '-'],
      Readable.from([tar(entries)]),
      new AbortController().signal,
    );
    await t.throwsAsync(unpacked, { code: 'invalid-argument' });
  });
}
