import { mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { GivenAdvice } from '../../../../cli/stack/report/io/given-advice.ts';
import { NoticeFilter, substanceOf } from '../../../../cli/stack/report/reporting.ts';
import type { ServerLossJson } from '../../../../shared/docker/api/server-loss.ts';

function temporaryDirectory(t: ExecutionContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-advice-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  return directory;
}

function loaded(directory: string, ...ids: string[]): GivenAdvice {
  const advice = new GivenAdvice(false, directory);
  advice.load(ids.map((ID) => ({ ID, CreatedAt: '2026-01-01T00:00:00Z' })));
  return advice;
}

test('advice is due until it is saved, when it changes or changes back, and for another stack', (t) => {
  const directory = temporaryDirectory(t);
  const give = (content: string, ...ids: string[]) => {
    const advice = loaded(directory, ...ids);
    const isDue = advice.isDue('topic', content);
    advice.save();
    return isDue;
  };
  t.true(loaded(directory, 'a').isDue('topic', 'one'));
  t.deepEqual(
    [give('one', 'a'), give('one', 'b', 'a'), give('two', 'a'), give('one', 'a'), give('one', 'c')],
    [true, false, true, true, true],
  );
});

test('advice is repeated if the cache cannot be written, and old records are removed', (t) => {
  const directory = temporaryDirectory(t);
  const file = join(directory, 'old');
  writeFileSync(file, '');
  utimesSync(file, 0, 0);
  for (const place of [file, file, directory]) {
    const advice = loaded(place, 'a');
    t.true(advice.isDue('topic'));
    advice.save();
  }
  t.false(readdirSync(directory).includes('old'));
});

test('the answer about server loss changes with the risk, and not with the nodes of the tasks', (t) => {
  const server = (Hostname: string, Services: string[], Data: string[] = []) => ({
    ...{ NodeID: Hostname, Hostname, Services, Data, WithoutBackup: Data },
  });
  const answer = (fields: Partial<ServerLossJson>) =>
    substanceOf({ Stack: 'shop', Survives: false, Servers: [], Advice: 'add managers', ...fields });
  const first = answer({ Servers: [server('h1', ['web'])] });
  t.is(answer({ Servers: [server('h1', ['web', 'worker'])], Memory: 'fits' }), first);
  t.is(answer({ Doubts: ['without h1, the managers have no quorum'] }), first);
  for (const changed of [
    answer({}),
    answer({ Servers: [server('h1', ['web'], ['uploads'])] }),
    answer({ Servers: [server('h1', ['web'])], Memory: 'does-not-fit' }),
    answer({ Servers: [server('h1', ['web'])], Advice: 'schedule backups' }),
  ])
    t.not(changed, first);
});

test('a failure is printed at once, advice once, and a wait only if it lasts', (t) => {
  const advice = loaded(temporaryDirectory(t));
  const waiting = (Notice: string, NoticeKind?: string) => [
    { Name: 'web', Text: '', Notice, ...(NoticeKind && { NoticeKind }) },
  ];
  const filter = new NoticeFilter({ isVerbose: false, advice });
  t.deepEqual(filter.update(waiting('pulling'), 0), []);
  t.deepEqual(filter.withheld, ['web: pulling']);
  t.deepEqual(filter.update(waiting(''), 9_000), []);
  t.deepEqual(filter.update(waiting('no port'), 11_000), []);
  t.deepEqual(filter.update(waiting('no port'), 21_000), ['web: no port']);
  t.deepEqual(filter.update(waiting('no port'), 22_000), []);
  t.deepEqual(filter.withheld, []);
  t.deepEqual(filter.update(waiting('exit 1', 'failure'), 23_000), ['web: exit 1']);
  t.deepEqual(filter.update(waiting('no port'), 24_000), []);
  t.deepEqual(filter.update(waiting('exit 1', 'failure'), 25_000), []);
  const first = (isVerbose: boolean, ...args: Parameters<typeof waiting>) =>
    new NoticeFilter({ isVerbose, advice }).update(waiting(...args), 0);
  t.deepEqual(first(false, 'exit 1', 'failure'), ['web: exit 1']);
  t.deepEqual(first(false, 'use init', 'advice'), ['web: use init']);
  t.deepEqual(first(false, 'use init', 'advice'), []);
  t.deepEqual(first(true, 'pulling'), ['web: pulling']);
});
