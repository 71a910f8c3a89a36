import { appendFile, mkdtemp, readdir, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { AuditLog } from '../../../../manager/api/audit/audit-log.ts';
import { mergeLines } from '../../../../manager/api/audit/entries.ts';
import { auditFile } from '../../../../manager/api/audit/io/audit-file.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { NotLeaderError, ShoalError } from '../../../../shared/errors.ts';
import { AuditLine, AuditQuery } from '../../../../shared/gen/shoal/v1/access.ts';
import { silentLog } from '../../../../shared/log.ts';
import { memoryAudit } from '../../../support/memory-audit.ts';

const query = (fields: Partial<AuditQuery> = {}) => AuditQuery.fromPartial(fields);
const subject = (name: string) => () => ({ action: 'create', kind: 'service', name, id: '' });

test('read() returns the latest changes, oldest first, filtered by user or time', async (t) => {
  let now = 0;
  const audit = new AuditLog(memoryAudit(), { now: () => ++now }, silentLog);
  for (const name of ['a', 'b', 'c', 'd']) {
    const caller = { ...SOCKET_CALLER, name: name === 'b' ? 'ann' : 'root' };
    await audit.by('h1').follow(caller, subject(name), async () => undefined);
  }
  const names = async (fields: Partial<AuditQuery>) =>
    (await audit.read(query(fields))).map((line) => line.name).join('');
  t.is(await names({}), 'abcd');
  t.is(await names({ limit: 2 }), 'cd');
  t.is(await names({ who: 'ann' }), 'b');
  t.is(await names({ sinceMs: 3 }), 'cd');
});

test('a change that is left to another manager is not audited locally', async (t) => {
  const audit = new AuditLog(memoryAudit(), { now: () => 1 }, silentLog);
  const change = () => Promise.reject(new NotLeaderError('m2'));
  await t.throwsAsync(() => audit.by('h1').follow(SOCKET_CALLER, subject('a'), change));
  t.deepEqual(await audit.read(query()), []);
});

test('the audit file is bounded, is readable only by root and tolerates a truncated line', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-audit-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const path = join(folder, 'audit', 'changes.log');
  const file = auditFile(join(folder, 'audit'), silentLog, 1_000);
  const audit = new AuditLog(file, { now: () => 1 }, silentLog);
  t.deepEqual(await audit.read(query()), []);
  await file.append('changes', ['{"who":"cut']);
  for (let i = 0; i < 100; i++) {
    await audit.by('h1').follow(SOCKET_CALLER, subject(`s${i}`), async () => undefined);
    await audit.close();
  }
  const found = await audit.read(query());
  t.is(found.at(-1)?.name, 's99');
  t.true(found.length < 30);
  t.deepEqual((await readdir(join(folder, 'audit'))).sort(), ['changes.log', 'changes.log.1']);
  t.is((await stat(path)).mode & 0o777, 0o600);
  t.true((await stat(path)).size < 1_300);
});

test('consecutive entries are readable before they are synced, and still rotate the file', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-audit-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const file = auditFile(directory, silentLog, 8);
  for (const line of ['one', 'two', 'six']) {
    await file.append('changes', [line]);
    t.is((await file.read('changes')).at(-1), line);
  }
  await file.flush();
  t.deepEqual(await file.read('changes'), ['one', 'two', 'six']);
  t.is((await stat(join(directory, 'changes.log'))).size, 'six\n'.length);
});

test('an entry is not appended to a truncated line, and a deleted file is created again', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-audit-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const path = join(directory, 'changes.log');
  await appendFile(path, 'one\ntw');
  const file = auditFile(directory, silentLog);
  await file.append('changes', ['three']);
  t.deepEqual(await file.read('changes'), ['one', 'tw', 'three']);
  await rm(path);
  await file.flush();
  await file.append('changes', ['four']);
  await file.flush();
  t.deepEqual(await file.read('changes'), ['four']);
});

test('mergeLines() merges the lines of all managers in order', (t) => {
  const line = (atMs: number) => AuditLine.fromPartial({ atMs });
  const merged = mergeLines(
    [
      [line(1), line(4)],
      [line(2), line(3)],
    ],
    3,
  );
  t.deepEqual(
    merged.map(({ atMs }) => atMs),
    [2, 3, 4],
  );
});

test('every field is truncated, and control characters are replaced', async (t) => {
  const file = memoryAudit();
  const audit = new AuditLog(file, { now: () => 1 }, silentLog);
  const long = `\u001b[2J\n${'😀'.repeat(100_000)}`;
  const fields = { action: long, kind: long, name: long, id: long, command: long };
  const caller = { ...SOCKET_CALLER, name: long, from: long };
  await audit.by(long).follow(
    caller,
    () => fields,
    async () => undefined,
  );
  await audit.close();
  const [stored = ''] = await file.read('changes');
  t.true(stored.length < 2_000, `${stored.length} characters`);
  t.notRegex(stored, /\\[un]/);
});

for (const [flood, action, error] of [
  ['failed sign-ins', 'sign-in', new ShoalError('unauthenticated', 'wrong password')],
  ['sign-ins', 'sign-in', undefined],
  ['denied requests', 'create', new ShoalError('permission-denied', 'denied')],
  ['invalid requests', 'create', new ShoalError('invalid-argument', 'invalid')],
] as const) {
  test(`a flood of ${flood} evicts no change from the files or from a query`, async (t) => {
    const directory = await mkdtemp(join(tmpdir(), 'shoal-audit-'));
    t.teardown(() => rm(directory, { recursive: true }));
    let now = 0;
    const audit = new AuditLog(
      auditFile(directory, silentLog, 5_000),
      { now: () => ++now },
      silentLog,
    );
    const trail = audit.by('h1');
    await trail.follow(SOCKET_CALLER, subject('real'), async () => undefined);
    const noise = () => ({ ...subject('noise')(), action });
    const attempt = () => (error ? Promise.reject(error) : Promise.resolve());
    for (let round = 0; round < 5; round++) {
      await Promise.allSettled(
        Array.from({ length: 50 }, () => trail.follow(SOCKET_CALLER, noise, attempt)),
      );
      await audit.close();
    }
    const found = await audit.read(query({ limit: 20 }));
    t.deepEqual(
      found.map(({ name }) => name),
      ['real', ...Array(19).fill('noise')],
    );
    t.is(found.at(-1)?.atMs, now);
  });
}
