import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { AssignmentSaver } from '../../../../agent/cluster/task/assignment-saver.ts';
import { AssignmentSet } from '../../../../agent/cluster/task/assignment-set.ts';
import { assignmentFile } from '../../../../agent/cluster/task/io/assignment-file.ts';
import { Assignments } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

function temporaryFile(t: ExecutionContext) {
  const directory = mkdtempSync(join(tmpdir(), 'assignments-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'assignments.bin');
  return { path, file: assignmentFile(path) };
}

/** Returns a message that sets hosts by id, and removes those whose name is undefined. */
function hosts(revision: number, names: Record<string, string | undefined>): Assignments {
  const changes = Object.entries(names).map(([nodeId, hostname]) => ({
    key: `host/${nodeId}`,
    item:
      hostname === undefined
        ? undefined
        : { item: { $case: 'host' as const, value: { hostname } } },
  }));
  return Assignments.fromPartial({ complete: revision === 1, revision, changes });
}

function restored(saved: Assignments | undefined): string | undefined {
  if (saved?.complete !== true) return undefined;
  const set = new AssignmentSet();
  set.apply(saved);
  const names = [...set.view('', 0).hosts.values()].map(({ hostname }) => hostname);
  return `${set.revision}: ${names.join(' ')}`;
}

test('appended changes are restored', async (t) => {
  const { path, file } = temporaryFile(t);
  await file.save(hosts(1, { a: 'a1', b: 'b1' }));
  t.true(await file.append(hosts(2, { a: undefined, c: 'c2' })));
  t.true(await file.append(hosts(3, { b: 'b3' })));
  t.is(restored(await assignmentFile(path).load()), '3: b3 c2');
});

test('the file of a previous process is read, and is rewritten before anything is appended', async (t) => {
  const { path, file } = temporaryFile(t);
  await assignmentFile(path).save(hosts(1, { a: 'a1' }));
  t.is(restored(await file.load()), '1: a1');
  t.false(await file.append(hosts(2, { b: 'b2' })));
});

test('an interrupted append loses only its own changes', async (t) => {
  const { path, file } = temporaryFile(t);
  await file.save(hosts(1, { a: 'a1' }));
  await file.append(hosts(2, { b: 'b2' }));
  const intactBytes = statSync(path).size;
  await file.append(hosts(3, { a: undefined, c: 'c3' }));
  const bytes = readFileSync(path);
  for (let length = intactBytes; length < bytes.length; length++) {
    for (const content of [bytes.subarray(0, length), Buffer.from(bytes).fill(0, length)]) {
      writeFileSync(path, content);
      t.is(restored(await file.load()), '2: a1 b2');
    }
  }
  writeFileSync(path, Buffer.from(bytes).fill(0, 12, 14));
  t.is(await file.load(), undefined, 'changes are useless without the first record');
});

test('append() asks for a rewrite if the file has grown too much or is missing', async (t) => {
  const { path, file } = temporaryFile(t);
  const large = hosts(2, { a: 'x'.repeat(40_000) });
  await file.save(hosts(1, {}));
  t.deepEqual([await file.append(large), await file.append(large)], [true, false]);
  t.false(await file.append(hosts(3, {})), 'the file lacks the rejected changes');
  await file.save(hosts(1, {}));
  rmSync(path);
  t.false(await file.append(hosts(2, {})));
});

test('the saver writes only changed keys, never secrets, and everything if the file asks for it', async (t) => {
  const writes: string[] = [];
  const keysOf = ({ changes }: Assignments) => changes.map(({ key }) => key).join(' ');
  let canAppend = true;
  const file = {
    load: async () => undefined,
    save: async (all: Assignments) => void writes.push(`save ${keysOf(all)}`),
    append: async (changes: Assignments) => {
      if (canAppend) writes.push(`append ${keysOf(changes)}`);
      return canAppend;
    },
  };
  const [set, clock] = [new AssignmentSet(), new ManualClock()];
  const saver = new AssignmentSaver(set, { file, clock, log: silentLog });
  const receive = async (...messages: Assignments[]) => {
    for (const message of messages) {
      set.apply(message);
      saver.saveSoon(message);
    }
    await clock.advance(500);
  };
  const secret = { key: 'secret/s', item: { item: { $case: 'secret' as const, value: {} } } };
  await receive(hosts(1, { a: 'a1' }), hosts(2, { b: 'b2' }));
  await receive(hosts(3, { c: 'c3' }), Assignments.fromPartial({ changes: [secret] }));
  await receive(hosts(4, { a: 'a4' }), hosts(5, { a: undefined }));
  canAppend = false;
  await receive(hosts(6, { b: 'b6' }));
  t.deepEqual(writes, [
    'save host/a host/b',
    'append host/c',
    'append host/a',
    'save host/b host/c',
  ]);
  t.is(clock.timers, 0);
});

test('the environment of a removed task does not stay on disk', async (t) => {
  const { path, file } = temporaryFile(t);
  const set = new AssignmentSet();
  const receive = async (message: Assignments) => {
    const clock = new ManualClock();
    const saver = new AssignmentSaver(set, { file, clock, log: silentLog });
    set.apply(message);
    saver.saveSoon(message);
    await clock.advance(500);
    await saver.stop();
  };
  const value = { id: 't', spec: { container: { env: ['PASSWORD=hunter2'] } } };
  const added = { key: 'task/t', item: { item: { $case: 'task' as const, value } } };
  await receive(hosts(1, { a: 'a1' }));
  await receive(Assignments.fromPartial({ revision: 2, changes: [added] }));
  t.true(readFileSync(path).includes('hunter2'));
  await receive(Assignments.fromPartial({ revision: 3, changes: [{ key: 'task/t' }] }));
  t.false(readFileSync(path).includes('hunter2'));
  t.is(restored(await file.load()), '3: a1');
});
