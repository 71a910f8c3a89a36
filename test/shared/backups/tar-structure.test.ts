import test from 'ava';
import { BackupFileError } from '../../../shared/backups/format.ts';
import { TarStructureCheck } from '../../../shared/backups/tar-structure.ts';
import { Dice } from '../../fuzz/dice.ts';
import { damaged, randomEntries, tar } from '../../fuzz/tar.ts';

const TOP = { name: 'data/', type: '5' };
const FILE = { name: 'data/zeros', type: '0', data: Buffer.alloc(2_000) };
const records = (text: string) => ({ name: 'x', type: 'x', data: Buffer.from(text) });
const GOOD = tar([TOP, records('19 path=data/other\n'), FILE]);

/** Returns the problem of an archive, or `ok`. */
function check(archive: Buffer, chunkBytes = archive.length): string {
  const structure = new TarStructureCheck();
  try {
    for (let at = 0; at < archive.length; at += chunkBytes)
      structure.add(archive.subarray(at, at + chunkBytes));
    structure.end();
    return 'ok';
  } catch (error) {
    if (!(error instanceof BackupFileError)) throw error;
    return error.message;
  }
}

test('TarStructureCheck accepts a complete archive in chunks of any size, and no prefix of it', (t) => {
  for (const bytes of [1, 511, 512, 513, 4_000]) t.is(check(GOOD, bytes), 'ok');
  for (let length = 0; length < GOOD.length; length += 128)
    t.regex(check(GOOD.subarray(0, length)), /truncated/);
});

test('TarStructureCheck measures the blocks of large files, and the inodes of small ones', (t) => {
  const spaceOf = (archive: Buffer) => {
    const structure = new TarStructureCheck();
    structure.add(archive);
    return structure.spaceBytes;
  };
  t.is(spaceOf(tar([TOP, { ...FILE, data: Buffer.alloc(100_000) }])), 102_400);
  t.is(spaceOf(tar([TOP, FILE, FILE])), 3 * 8192);
});

test('TarStructureCheck names the defect of an archive', (t) => {
  const rows: [Buffer, RegExp][] = [
    [tar([]), /no entries/],
    [tar([FILE]), /entry 1 .* not under/],
    [tar([TOP, { ...FILE, name: 'data/../x' }]), /entry 2 .* not under/],
    [tar([TOP, records('14 path=other\n'), FILE]), /not under/],
    [tar([TOP, records('99 path=data/x\n'), FILE]), /extended header/],
    [tar([TOP, records('11 size=-1\n'), FILE]), /invalid size/],
    [tar([TOP, records('19 path=data/other\n')]), /is missing/],
    [tar([TOP, { ...FILE, type: 'Z' }]), /unknown type/],
    [Buffer.from(GOOD).fill('x', 3, 4), /checksum/],
    [Buffer.concat([GOOD, GOOD]), /follows the end/],
  ];
  for (const [archive, problem] of rows) t.regex(check(archive), problem);
});

test('TarStructureCheck gives one result for a random archive, however it is split', (t) => {
  for (let seed = 1; seed <= 200; seed++) {
    const dice = new Dice(seed);
    const entries = randomEntries(dice, { escapes: ['..'], sparse: true });
    const archive = damaged(dice, dice.chance(0.5) ? GOOD : tar([TOP, ...entries]));
    t.is(check(archive, 333), check(archive), `seed ${seed}`);
  }
});
