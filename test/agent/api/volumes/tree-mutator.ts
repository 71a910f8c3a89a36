import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import type { Random } from '../../../../shared/random.ts';

type Entry = Readonly<{ path: Buffer; stats: fs.Stats }>;

/** Few names, so that entries often replace each other. One is not valid UTF-8. */
const NAMES = ['a', 'b', 'c', 'D', '.e', '-f g', 'h\ni', '\xff\xfe', 'n'.repeat(255)].map((name) =>
  Buffer.from(name, 'latin1'),
);
const SIZES = [0, 1, 15, 17, 4_096, 65_535, 65_536, 65_537, 200_000];
/** An ACL that gives user 7 read access, in the kernel's format. */
const ACL =
  '02000000 01000600ffffffff 0200040007000000 04000400ffffffff 10000400ffffffff 20000000ffffffff'.replaceAll(
    ' ',
    '',
  );
const CAPABILITY = '0100000200040000000000000000000000000000';
/** The errors of a random change that is not possible, such as moving a directory into itself. */
const IMPOSSIBLE = new Set([
  'EEXIST',
  'EINVAL',
  'EISDIR',
  'ENOTDIR',
  'ENOTEMPTY',
  'ENOENT',
  'ENAMETOOLONG',
]);

/** Makes seeded random changes to a directory tree. */
export class TreeMutator {
  readonly #root: Buffer;
  readonly #random: Random;
  readonly #editor: string;

  /** `editor` is the compiled `support/file-edits.c`. */
  constructor(root: string, random: Random, editor: string) {
    this.#root = Buffer.from(root);
    this.#random = random;
    this.#editor = editor;
  }

  mutate(count: number): void {
    for (let done = 0; done < count; done++) {
      try {
        this.#pick(this.#changes())();
      } catch (error) {
        if (!IMPOSSIBLE.has((error as NodeJS.ErrnoException).code ?? '')) throw error;
      }
    }
  }

  #changes(): (() => unknown)[] {
    const entries = [...entriesOf(this.#root)];
    const pickPath = (accept: (stats: fs.Stats) => boolean, first = 0) => {
      const paths = entries.slice(first).filter(({ stats }) => accept(stats));
      return paths.length === 0 ? Buffer.from(`${this.#root}/missing`) : this.#pick(paths).path;
    };
    const directory = pickPath((stats) => stats.isDirectory());
    const file = pickPath((stats) => stats.isFile());
    const entry = pickPath(() => true, 1);
    const name = Buffer.concat([directory, Buffer.from('/'), this.#pick(NAMES)]);
    const freed = () => {
      remove(name);
      return name;
    };
    const size = this.#pick(SIZES);
    const write = (data: Uint8Array) => {
      const { mtime } = fs.statSync(file);
      const opened = fs.openSync(file, 'r+');
      fs.writeSync(opened, data, 0, data.length, this.#pick(SIZES));
      fs.closeSync(opened);
      if (this.#random.next() < 0.5) fs.utimesSync(file, mtime, mtime);
    };
    // Arguments of a process cannot be arbitrary bytes, so the path is passed on stdin.
    const onPath = (input: Buffer, command: string) =>
      fs.existsSync(input) &&
      execFileSync('sh', ['-c', `p=$(cat); ${command}`, this.#editor], { input });
    const create = () => fs.writeFileSync(freed(), this.#random.bytes(size));
    const either = this.#pick([file, directory]);
    return [
      create,
      create,
      create,
      () => fs.mkdirSync(name),
      () => fs.mkdirSync(freed()),
      () => fs.symlinkSync(this.#pick(['a', '../b', 'nowhere']), freed()),
      () =>
        fs.linkSync(
          pickPath((stats) => !stats.isDirectory()),
          name,
        ),
      () => fs.linkSync(file, freed()),
      () => fs.renameSync(entry, name),
      () =>
        fs.renameSync(
          file,
          pickPath((stats) => stats.isFile()),
        ),
      () => remove(entry),
      () => write(this.#random.bytes(size)),
      () => write(new Uint8Array(size)),
      () => fs.truncateSync(file, size),
      () => fs.chmodSync(either, this.#pick([0o700, 0o644, 0o4755, 0o2770, 0o1777])),
      () => fs.lchownSync(entry, this.#pick([0, 70]), this.#pick([0, 71])),
      () => fs.lutimesSync(entry, 5, this.#random.next() * 2e9),
      () => onPath(directory, `rm -rf "$p/a"; mknod "$p/a" ${this.#pick(['p', 'c 1 3', 'c 1 5'])}`),
      () =>
        onPath(
          either,
          `"$0" set "$p" ${this.#pick(['user.a', 'trusted.b'])} ${this.#pick(['00', 'ff01'])}`,
        ),
      () => onPath(either, `"$0" unset "$p" ${this.#pick(['user.a', 'system.posix_acl_access'])}`),
      () => onPath(either, `"$0" set "$p" system.posix_acl_access ${ACL}`),
      () => onPath(directory, `"$0" set "$p" system.posix_acl_default ${ACL}`),
      () => onPath(file, `"$0" set "$p" security.capability ${CAPABILITY}`),
    ];
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random.next() * choices.length)] as T;
  }
}

function* entriesOf(path: Buffer): Generator<Entry> {
  const stats = fs.lstatSync(path);
  yield { path, stats };
  if (!stats.isDirectory()) return;
  for (const name of fs.readdirSync(path, 'buffer').sort(Buffer.compare))
    yield* entriesOf(Buffer.concat([path, Buffer.from('/'), name]));
}

/** Unlike `rmSync`, it accepts any bytes in names. */
function remove(root: Buffer): void {
  if (fs.lstatSync(root, { throwIfNoEntry: false }) === undefined) return;
  for (const { path, stats } of [...entriesOf(root)].reverse())
    (stats.isDirectory() ? fs.rmdirSync : fs.unlinkSync)(path);
}
