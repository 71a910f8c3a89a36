// Tests mounting the file systems of stopped containers, using temporary files. Requires root.

import { execFileSync, spawn } from 'node:child_process';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import { StoppedRoots } from '../../../../../../agent/containers/runtime/mounts/io/container-root.ts';
import { FileTool } from '../../../../../../agent/host/file-tool/io/file-tool.ts';
import { sanitized } from '../../../../../support/c-programs.ts';

const test = anyTest as TestFn;
const folder = mkdtempSync(join(tmpdir(), 'shoal-root-'));
const here = (path: string) => join(folder, path);
const ROUNDS = 60;
const OPTIONS = { id: 'c', readOnly: false };

/** Builds of the file tool, with and without the newer system calls that old kernels lack. */
const TOOLS = { today: '', 'an old kernel': 'FOR_OLD_KERNELS' };
const toolPaths = new Map<string, string>();

test.before(async () => {
  execFileSync('cc', ['-O2', 'test/agent/containers/runtime/mounts/io/swap.c', '-o', here('swap')]);
  for (const [name, define] of Object.entries(TOOLS)) {
    toolPaths.set(name, await sanitized('shoal-files', define));
  }
});
test.after.always(() => rmSync(folder, { recursive: true }));

function rootsBy(name: string): StoppedRoots {
  return new StoppedRoots(here(`${name} roots`), new FileTool(toolPaths.get(name) ?? ''));
}

function bind(source: string, destination: string, option = 'rw') {
  return { type: 'bind', source, destination, options: ['rbind', option] };
}

/** Creates new directories for a root file system, a volume and a location outside both. */
function folders(name: string) {
  const made = {
    root: here(`${name}/root`),
    volume: here(`${name}/volume`),
    outside: here(`${name}/outside`),
    file: here(`${name}/file`),
  };
  for (const path of [made.root, made.volume, made.outside]) mkdirSync(path, { recursive: true });
  writeFileSync(made.file, 'bound');
  return { ...made, mounts: [{ type: 'bind', source: made.root, target: '', options: [] }] };
}

for (const name of Object.keys(TOOLS)) {
  test.serial(
    `mount points are created and mounted inside the container root, on ${name}`,
    async (t) => {
      const { root, volume, outside, file, mounts } = folders(`${name} plain`);
      mkdirSync(join(root, 'real'));
      symlinkSync('/real', join(root, 'absolute'));
      symlinkSync('../../../real', join(root, 'up'));
      symlinkSync(`${outside}/new`, join(root, 'dangling'));
      writeFileSync(join(root, 'existing'), 'covered');
      const roots = rootsBy(name);
      const binds = [
        bind(volume, '/data'),
        bind(file, '/data/deep/file'),
        bind(file, '/absolute/a', 'ro'),
        bind(file, '/up/b'),
        bind(file, '/existing'),
      ];
      await roots.withMounted(mounts, binds, OPTIONS, async (seen) => {
        for (const path of ['data/deep/file', 'real/a', 'real/b', 'existing']) {
          t.is(readFileSync(join(seen, path), 'utf8'), 'bound', path);
        }
        t.throws(() => writeFileSync(join(seen, 'real/a'), 'x'), { code: 'EROFS' });
        writeFileSync(join(seen, 'real/b'), 'bound');
      });
      t.deepEqual(readdirSync(join(volume, 'deep')), ['file']);
      t.is(readFileSync(join(root, 'existing'), 'utf8'), 'covered');
      await t.throwsAsync(
        roots.withMounted(mounts, [bind(file, '/dangling')], OPTIONS, async () => undefined),
        { message: 'invalid mount target: path component dangling is a symbolic link' },
      );
      t.deepEqual(readdirSync(outside), []);
      t.false(readFileSync('/proc/self/mountinfo', 'utf8').includes(here(`${name} roots`)));
    },
  );

  test.serial(
    `a symlink swap race cannot move a mount outside the container root, on ${name}`,
    async (t) => {
      const { volume, outside, file, mounts } = folders(`${name} race`);
      mkdirSync(join(volume, 'way'));
      symlinkSync(outside, join(volume, 'link'));
      writeFileSync(join(outside, 'there'), 'of the host');
      const swapper = spawn(here('swap'), [join(volume, 'way'), join(volume, 'link')], {
        stdio: ['pipe', 'ignore', 'inherit'],
      });
      const ended = new Promise((resolve) => swapper.once('exit', resolve));
      const roots = rootsBy(name);
      let shown = 0;
      try {
        for (let round = 0; round < ROUNDS; round += 1) {
          // Two mount points must be created. The third already exists at the symlink's target.
          const places = [`new-${round}`, `newer-${round}`, 'there'];
          const binds = [
            bind(volume, '/data'),
            ...places.map((place) => bind(file, `/data/way/${place}`)),
          ];
          // The mount is allowed to fail. What matters is that nothing outside the root changes.
          const work = roots.withMounted(mounts, binds, OPTIONS, async () => {
            shown += 1;
            t.is(readFileSync(join(outside, 'there'), 'utf8'), 'of the host');
          });
          await work.catch((error: unknown) => t.true(error instanceof Error));
          t.deepEqual(readdirSync(outside), ['there'], `round ${round}`);
        }
      } finally {
        swapper.stdin.end();
        t.is(await ended, 0);
      }
      t.log(`${shown} of ${ROUNDS} rounds mounted all`);
    },
  );
}
