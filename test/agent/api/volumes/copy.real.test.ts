import { execFileSync, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable, Transform } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setImmediate, setTimeout } from 'node:timers/promises';
import anyTest, { type ExecutionContext } from 'ava';
import { CopyStart } from '../../../../shared/gen/shoal/v1/objects.ts';
import { issueIdentity } from '../../../support/identity.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { until } from '../../../support/until.ts';
import {
  fileEditor,
  ROOT_CA,
  treeOf,
  volumeNodes,
  volumeUser,
} from '../../../support/volume-nodes.ts';
import { TreeMutator } from './tree-mutator.ts';

// The tests block the event loop while they change files, which could make the connections of other tests time out.
const test = anyTest.serial;

const never = new AbortController().signal;
const BLOCK = 1 << 16;
const COPY = { nodeId: 'b', volume: 'data', copyId: 'c2' };
const FIRST_SEED = Number(process.env.SHOAL_TEST_SEED ?? 1);
const SEEDS = Number(process.env.SHOAL_TEST_CASES ?? 8);

const programs = fs.mkdtempSync(join(tmpdir(), 'shoal-editor-'));
const editor = await fileEditor(programs);
test.after.always(() => fs.rmSync(programs, { recursive: true }));

const noise = (bytes: number) => createHash('shake128', { outputLength: bytes }).digest();
const isFinished = (stage: string) => fs.existsSync(join(stage, 'volume/volume.json'));
/** Waits for a tick of the kernel's coarse clock, so that the next pass relies on the timestamps of existing files. */
const settle = () => setTimeout(25);

function overwrite(path: string, data: Buffer, offset: number): void {
  const file = fs.openSync(path, 'r+');
  fs.writeSync(file, data, 0, data.length, offset);
  fs.closeSync(file);
}

/** Returns a link filter that calls `act` once `bytes` have passed, and ends the stream if `act` returns `cut`. */
function after(bytes: number, act: () => 'cut' | 'hold' | undefined): () => Transform {
  return () => {
    let left = bytes;
    return new Transform({
      transform(chunk: Buffer, _encoding, next) {
        const [passed, isReached] = [left, left >= 0 && left < chunk.length];
        left -= chunk.length;
        const action = isReached ? act() : undefined;
        if (action === undefined) return next(null, chunk);
        if (passed > 0) this.push(chunk.subarray(0, passed));
        if (action === 'cut') this.push(null);
      },
    });
  };
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
  test(`a final pass gives an equal tree after changes and interrupted passes, seed ${seed}`, async (t) => {
    const { from, to, pass, link, stage } = await volumeNodes(t);
    const random = new SeededRandom(seed);
    const tree = new TreeMutator(from, random, editor);
    tree.mutate(40);
    for (let round = 0; round < 3; round++) {
      await settle();
      await pass(false);
      tree.mutate(15);
      if (random.next() < 0.5) {
        let wasCut = false;
        link.filter = after(Math.floor(70_000 + random.next() ** 3 * 200_000), () => {
          wasCut = true;
          return 'cut';
        });
        const [{ status }] = await Promise.allSettled([pass(true)]);
        link.filter = undefined;
        t.is(status, wasCut ? 'rejected' : 'fulfilled');
        t.is(isFinished(stage), !wasCut);
        tree.mutate(5);
      }
      await pass(true);
      t.is(await treeOf(to), await treeOf(from));
    }
  });
}

test('a live pass tolerates a tree that changes while it is read', async (t) => {
  const { from, to, pass } = await volumeNodes(t);
  const tree = new TreeMutator(from, new SeededRandom(FIRST_SEED), editor);
  tree.mutate(100);
  let isCopying = true;
  const changing = (async () => {
    for (; isCopying; await setImmediate()) tree.mutate(1);
  })();
  try {
    for (let round = 0; round < 5; round++) await pass(false);
  } finally {
    isCopying = false;
    await changing;
  }
  await pass(true);
  t.is(await treeOf(to), await treeOf(from));
});

test('later passes transfer only changed blocks, also of renamed files and after an interruption', async (t) => {
  const { from, to, pass, link } = await volumeNodes(t);
  fs.mkdirSync(join(from, 'old'));
  fs.writeFileSync(join(from, 'old/table'), noise(64 * BLOCK));
  link.filter = after(40 * BLOCK, () => 'cut');
  await t.throwsAsync(pass(false), { message: /connection to the source node was lost/ });
  link.filter = undefined;
  t.true((await pass(false)) < 48 * BLOCK);
  overwrite(join(from, 'old/table'), noise(10), 5 * BLOCK);
  fs.renameSync(join(from, 'old'), join(from, 'renamed'));
  t.is(await pass(true), BLOCK);
  t.is(await treeOf(to), await treeOf(from));
});

test('holes stay holes, and paths can be longer than PATH_MAX', async (t) => {
  const { from, to, pass, copier, b } = await volumeNodes(t);
  const deep = 'for i in $(seq 30); do mkdir $0; cd $0; done; echo x >file; ln file link';
  execFileSync('bash', ['-c', deep, 'd'.repeat(200)], { cwd: from });
  await pass(false);
  t.is(await treeOf(to), await treeOf(from));
  fs.writeFileSync(join(from, 'sparse'), 'start');
  overwrite(join(from, 'sparse'), Buffer.from('end'), 2 ** 40);
  await pass(true);
  const { size, blocks } = fs.statSync(join(to, 'sparse'));
  t.is(size, 2 ** 40 + 3);
  t.true(blocks < 64);
  t.true((await copier.inspect('a', 'data', never)).usedBytes < 1 << 20);
  await copier.discard(COPY, never);
  await copier.discard(COPY, never);
  t.deepEqual(fs.readdirSync(join(b.directory, '.staged')), []);
});

test('the final pass finds a change that kept the size and the modification time', async (t) => {
  const { from, to, pass } = await volumeNodes(t);
  const path = join(from, 'file');
  fs.writeFileSync(path, 'old');
  fs.utimesSync(path, 1_000, 1_000);
  await settle();
  await pass(false);
  overwrite(path, Buffer.from('new'), 0);
  fs.utimesSync(path, 1_000, 1_000);
  await pass(true);
  t.is(fs.readFileSync(join(to, 'file'), 'utf8'), 'new');
});

for (const sourceParent of ['/var/tmp', '/dev/shm']) {
  test(`the final pass finds a store to a mapped page that was already dirty, in ${sourceParent}`, async (t) => {
    const { from, to, pass } = await volumeNodes(t, { sourceParent });
    fs.writeFileSync(join(from, 'file'), '0');
    const mapper = spawn(editor, ['map', join(from, 'file')]);
    t.teardown(() => void mapper.kill());
    const store = (byte: string) =>
      Promise.all([once(mapper.stdout, 'data'), mapper.stdin.write(byte)]);
    await store('1');
    await settle();
    await pass(false);
    await store('2');
    await pass(true);
    t.is(fs.readFileSync(join(to, 'file'), 'utf8'), '2');
  });
}

// A change without a new ctime cannot be provoked. These tests corrupt the file's digest in the index instead, so that a
// pass sends the file if and only if it reads the file again.
const REREADS: readonly (readonly [string, number, (index: Buffer) => unknown])[] = [
  ['changed shortly before the previous pass', 3_600_000, () => undefined],
  ['was stamped in another boot', 0, (index) => index.write('another', 8)],
  [
    'was stamped before the clock went back',
    0,
    (index) => index.writeBigInt64LE(index.readBigInt64LE(48) + 60_000n, 48),
  ],
];

async function bytesAfterTampering(
  t: ExecutionContext,
  settleMs: number,
  change: (index: Buffer) => unknown,
) {
  const { from, stage, pass } = await volumeNodes(t, { settleMs, sourceParent: '/var/tmp' });
  fs.writeFileSync(join(from, 'file'), 'content');
  await settle();
  await pass(false);
  const index = fs.readFileSync(join(stage, 'index'));
  index.fill(0, index.length - 24);
  change(index);
  fs.writeFileSync(join(stage, 'index'), index);
  return pass(true);
}

for (const [what, settleMs, change] of REREADS) {
  test(`the final pass reads a file again that ${what}`, async (t) => {
    t.is(await bytesAfterTampering(t, settleMs, change), 'content'.length);
  });
}

test('the final pass skips a settled file only on a file system with reliable timestamps', async (t) => {
  const isReliable = [0xef53, 0x58465342, 0x9123683e].includes(fs.statfsSync('/var/tmp').type);
  t.is(await bytesAfterTampering(t, 0, () => undefined), isReliable ? 0 : 'content'.length);
});

test('a final pass fails if a container uses the source before or during it', async (t) => {
  const { a, from, stage, pass, link } = await volumeNodes(t);
  fs.writeFileSync(join(from, 'file'), noise(256 * BLOCK));
  a.containers.push(volumeUser('running'));
  await t.throwsAsync(pass(true), { message: /volume data: it is in use by user/ });
  a.containers[0] = volumeUser('exited');
  link.filter = after(BLOCK, () => void a.containers.fill(volumeUser('exited', 2)));
  await t.throwsAsync(pass(true), { message: /a container used it during the final copy/ });
  t.false(isFinished(stage));
});

test('a final pass fails if a process changes a file while it is read', async (t) => {
  const { from, stage, pass, link } = await volumeNodes(t);
  fs.writeFileSync(join(from, 'file'), noise(256 * BLOCK));
  link.filter = after(4 * BLOCK, () => void fs.appendFileSync(join(from, 'file'), 'more'));
  await t.throwsAsync(pass(true), { message: /\/file changed during the final copy/ });
  t.false(isFinished(stage));
});

test('only a finished copy is used, and a late pass does not change it', async (t) => {
  const { b, from, pass, copier } = await volumeNodes(t);
  const use = () => b.copies.use({ name: 'data', copyId: 'c2', start: CopyStart.KEEP }, {});
  fs.writeFileSync(join(from, 'file'), 'moved');
  await pass(true);
  await pass(false);
  await copier.activate(COPY, never);
  await t.throwsAsync(use(), { message: /copy of volume data on this node is incomplete/ });
  t.deepEqual(await b.volumes.list(), []);
  await pass(true);
  await copier.activate(COPY, never);
  const volume = await use();
  t.like(volume, { copyId: 'c2', labels: { app: 'db' }, wasMoved: true });
  fs.writeFileSync(join(from, 'file'), 'stale');
  await t.throwsAsync(pass(true), { message: /already in use/ });
  await copier.discard(COPY, never);
  t.is(fs.readFileSync(join(volume.mountpoint, 'file'), 'utf8'), 'moved');
  t.like(await copier.inspect('b', 'data', never), {
    isPresent: true,
    copyId: 'c2',
    isEmpty: false,
  });
});

test('inspect() reports a retired copy', async (t) => {
  const { copier } = await volumeNodes(t);
  await copier.retire({ nodeId: 'a', volume: 'data', copyId: 'c1', movedTo: 'h3' }, never);
  t.like(await copier.inspect('a', 'data', never), { copyId: 'c1', movedTo: 'h3' });
});

test('a token is valid only for the node that the leader named', async (t) => {
  const { from, to, pass, link } = await volumeNodes(t);
  fs.writeFileSync(join(from, 'file'), 'private');
  link.identity = issueIdentity(ROOT_CA, 'c', 'worker');
  await t.throwsAsync(pass(false));
  t.deepEqual(fs.readdirSync(to), []);
});

test('a newer pass cancels a stuck one', async (t) => {
  const { from, to, pass, link } = await volumeNodes(t);
  fs.writeFileSync(join(from, 'file'), noise(32 * BLOCK));
  link.filter = after(16 * BLOCK, () => 'hold');
  const stuck = t.throwsAsync(pass(true), { message: /a newer request replaced this copy/ });
  await until('the first pass to write', async () => fs.existsSync(join(to, 'file')));
  link.filter = undefined;
  await Promise.all([pass(true), stuck]);
  t.is(await treeOf(to), await treeOf(from));
});

test('a stalled source ends the pass with an error', async (t) => {
  const clock = new ManualClock();
  const { pass, link } = await volumeNodes(t, { clock });
  const held = Promise.withResolvers<void>();
  link.filter = after(0, () => {
    held.resolve();
    return 'hold';
  });
  const failed = t.throwsAsync(pass(false), { message: /no progress for 120 s/ });
  await held.promise;
  await clock.advance(120_000);
  await failed;
});

test('corrupt operations never crash the receiver or leave its directory', async (t) => {
  const { b, from, stage, pass } = await volumeNodes(t);
  const random = new SeededRandom(FIRST_SEED);
  execFileSync('sh', ['-c', 'mkdir d; echo a >d/f; ln d/f g; ln -s ../.. s; mkfifo p'], {
    cwd: from,
  });
  execFileSync(editor, ['set', join(from, 'g'), 'user.a', '01']);
  await pass(false);
  fs.renameSync(join(from, 'd'), join(from, 'e'));
  const index = fs.readFileSync(join(stage, 'index'));
  const send = (input: Buffer) =>
    b.tool.start(['sync-send', from, 'live', '0'], never, Readable.from([input]));
  const operations = await buffer(send(index).output);
  const corrupt = (valid: Buffer) => {
    const copy = Buffer.from(valid);
    // The key in the first block has no structure.
    const at = BLOCK + Math.floor(random.next() * (copy.length - BLOCK));
    return copy.fill(Math.floor(random.next() * 256), at, at + 1);
  };
  for (let round = 0; round < SEEDS * 4; round++) {
    fs.rmSync(stage, { recursive: true });
    fs.mkdirSync(join(stage, 'volume/_data/d'), { recursive: true });
    fs.writeFileSync(join(stage, 'volume/_data/d/f'), 'a\n');
    fs.writeFileSync(join(stage, 'index'), index);
    const receive = b.tool.start(
      ['sync-receive', stage, '0', '0'],
      never,
      Readable.from([corrupt(operations)]),
    );
    const results = await Promise.allSettled([
      buffer(receive.output),
      buffer(send(corrupt(index)).output),
    ]);
    for (const result of results)
      t.notRegex(
        result.status === 'rejected' ? String(result.reason) : '',
        /Sanitizer|runtime error|exited with/,
      );
    t.deepEqual(fs.readdirSync(join(stage, 'volume')), ['_data']);
  }
});

test('fetchImage() ends when the node has the image, and throws the error of a failed pull', async (t) => {
  const pulled: string[] = [];
  const { copier } = await volumeNodes(t, {
    async fetchImage(taskId) {
      await setImmediate();
      if (taskId === 'private') throw new Error('pull access denied');
      pulled.push(taskId);
    },
  });
  await copier.fetchImage('b', 'public', never);
  t.deepEqual(pulled, ['public']);
  await t.throwsAsync(copier.fetchImage('b', 'private', never), { message: 'pull access denied' });
});
