import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { removeOldHistory } from '../../../../../agent/network/kernel/io/nft-history.ts';
import { silentLog } from '../../../../../shared/log.ts';

const folder = mkdtempSync(join(tmpdir(), 'old-history-'));
test.after.always(() => rmSync(folder, { recursive: true }));

const OURS = [
  'add element ip sw vips { 10.0.0.2 : 1 }; delete element ip sw gen { 1, 2 }',
  'list map ip shoal sync1',
  'list set ip swi knocks',
  'list map ip shoal sync2',
];
const files: [string, readonly string[], boolean][] = [
  ['from readline with only Shoal commands', OURS, true],
  [
    'from libedit with only Shoal commands',
    ['_HiStOrY_V2_', ...OURS.map((l) => l.replaceAll(' ', '\\040'))],
    true,
  ],
  ['with a command that a user typed', ['list ruleset', ...OURS], false],
  [
    'with a line that only starts like a Shoal command',
    [...OURS, 'list set ip sw a; flush ruleset'],
    false,
  ],
  ['without any marker', ['list set ip sw vips'], false],
  ['that is empty', [], false],
];
for (const [what, lines, isRemoved] of files) {
  test(`a history ${what} is ${isRemoved ? 'removed' : 'kept'}`, async (t) => {
    const path = join(folder, what);
    writeFileSync(path, lines.map((line) => `${line}\n`).join(''));
    await removeOldHistory(new AbortController().signal, silentLog, path);
    t.is(existsSync(path), !isRemoved);
  });
}

test('an nft history is kept if reading it was interrupted', async (t) => {
  const path = join(folder, 'cut');
  writeFileSync(path, `${OURS.join('\n')}\n`);
  await removeOldHistory(AbortSignal.abort(), silentLog, path);
  t.true(existsSync(path));
});
