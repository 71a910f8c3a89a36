// Fuzzes the file tool's unpacker. Each seed extracts one archive into a root inside a scratch directory.
import { execFileSync, spawnSync } from 'node:child_process';
import {
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SANITIZER_EXIT_CODE } from '../support/c-programs.ts';
import { Dice } from './dice.ts';
import { damaged, randomEntries, tar } from './tar.ts';

/** The exit code for an invalid archive (`REFUSED` in tool.h). */
const REFUSED = 4;
const HANG_MS = 120_000;

export type UnpackResult = Readonly<{
  extracted: number;
  refused: number;
  findings: readonly string[];
}>;

/** `tool` is the path of a sanitized build. Needs root, because the tool calls chroot. */
export function fuzzUnpack(tool: string, firstSeed: number, count: number): UnpackResult {
  const scratch = mkdtempSync(join(tmpdir(), 'shoal-fuzz-'));
  // The extra levels keep a defective tool that follows `..` inside the scratch directory.
  const parent = join(scratch, 'watched/1/2/3');
  const [root, outside] = [join(parent, 'root'), join(parent, 'outside')];
  const escapes = [
    '..',
    '../outside',
    '../outside/file',
    '../../outside',
    '../../outside/file',
    'out/file',
    'out/new',
    outside,
    `${outside}/file`,
  ];
  const result = { extracted: 0, refused: 0, findings: [] as string[] };
  try {
    mkdirSync(outside, { recursive: true });
    writeFileSync(join(outside, 'file'), 'unchanged');
    for (let seed = firstSeed; seed < firstSeed + count; seed++) {
      const dice = new Dice(seed);
      const intact = tar(randomEntries(dice, { escapes, sparse: true }));
      const input = dice.chance(0.2) ? damaged(dice, intact) : intact;
      mkdirSync(join(root, 'sub'), { recursive: true });
      symlinkSync(dice.pick([outside, '../outside']), join(root, 'out'));
      const before = snapshot(join(scratch, 'watched'), root);
      const args = [
        'unpack',
        root,
        dice.pick(['/', '/sub']),
        dice.pick(['k', '-']),
        dice.pick(['-', '7:7']),
      ];
      const { status, signal, stderr } = spawnSync(tool, args, {
        input,
        env: {},
        timeout: HANG_MS,
      });
      if (status === 0) result.extracted++;
      else if (status === REFUSED) result.refused++;
      else {
        const what =
          status === SANITIZER_EXIT_CODE ? 'sanitizer report' : `exit with ${status ?? signal}`;
        result.findings.push(`seed ${seed}: ${what}: ${String(stderr).slice(0, 600)}`);
      }
      if (snapshot(join(scratch, 'watched'), root) !== before) {
        result.findings.push(`seed ${seed}: a file outside the root was changed`);
      }
      renameSync(root, join(scratch, `used-${seed}`));
    }
    return result;
  } finally {
    // Node cannot remove paths that are longer than PATH_MAX.
    execFileSync('rm', ['-rf', '--one-file-system', scratch]);
  }
}

/** Describes a tree without `except`. Any change of content, owner, mode, links or attributes changes a file's ctime. */
function snapshot(path: string, except: string): string {
  if (path === except) return '';
  const stat = lstatSync(path, { bigint: true });
  const children = stat.isDirectory() ? readdirSync(path) : [];
  const own = [path, stat.ctimeNs, stat.mtimeNs, stat.size, stat.nlink, stat.mode, stat.uid].join(
    ' ',
  );
  return [own, ...children.map((name) => snapshot(join(path, name), except))].join('\n');
}
