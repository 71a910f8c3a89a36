import test from 'ava';
import type { Absence } from './host-chores.ts';
import { type Alert, copyKey, judge, type Replica, type Situation, type View } from './judge.ts';
import type { PlaceName } from './places.ts';
import type { Mount, Project, Service } from './project.ts';

const mount = (place: PlaceName, storage = 'files'): Mount => ({
  place,
  storage,
  target: `/${storage}`,
});
const service = (name: string, replicas: number, ...mounts: Mount[]): Service => ({
  name,
  replicas,
  mounts,
  isScalable: true,
  revision: 1,
});
const projectOf = (...services: Service[]): Project => ({
  stack: 'shop',
  isExample: false,
  restart: 'always',
  services,
});
const running = (number: number, host: string, ...rows: string[]): Replica => ({
  number,
  state: 'running',
  running: { host, rows: { '/files': rows } },
});
const waiting = (number: number): Replica => ({ number, state: 'pending', waitsFor: 'its node' });

/** Returns the findings, with an exclamation mark after those that are final. */
function findingsOf(project: Project, compose: View, shoal: View, more: Partial<Situation> = {}) {
  return judge({ project, compose, shoal, alerts: [], written: new Set(), ...more }).map(
    ({ text, isFinal }) => (isFinal ? `${text}!` : text),
  );
}

test('every replica must read the rows of its counterpart in Compose', (t) => {
  const project = projectOf(service('web', 2, mount('named')));
  const compose = { web: [running(1, 'h1', 'a', 'b'), running(2, 'h1', 'a', 'b')] };
  t.deepEqual(findingsOf(project, compose, compose), []);
  t.deepEqual(
    findingsOf(project, compose, { web: [running(1, 'h1', 'a', 'b'), running(3, 'h2', 'b')] }),
    ['web.3 on h2 cannot read a in /files (named)!'],
  );
});

test('replicas with their own volumes must not swap them', (t) => {
  const project = projectOf(service('web', 2, mount('anonymous')));
  const compose = { web: [running(1, 'h1', 'a'), running(2, 'h1')] };
  t.deepEqual(findingsOf(project, compose, { web: [running(1, 'h2'), running(2, 'h3', 'a')] }), [
    'web.1 on h2 cannot read a in /files (anonymous)!',
  ]);
});

test('Shoal can keep rows that Compose has deleted', (t) => {
  const project = projectOf(service('web', 1, mount('anonymous')));
  const shoal = { web: [running(1, 'h1', 'a')] };
  t.deepEqual(findingsOf(project, { web: [running(1, 'h1')] }, shoal), []);
});

test('a temporary directory is not compared, and a shipped bind can be shared late', (t) => {
  const lost = (place: PlaceName) =>
    findingsOf(
      projectOf(service('web', 1, mount(place))),
      { web: [running(1, 'h1', 'a')] },
      { web: [running(1, 'h2')] },
    );
  t.deepEqual(lost('temporaryVolume'), []);
  t.deepEqual(lost('filledBind'), ['web.1 on h2 cannot read a in /files (filledBind)']);
});

test('a replica that is missing or stopped on either platform is a finding', (t) => {
  const project = projectOf(service('web', 1, mount('named')));
  const [up, down] = [{ web: [running(1, 'h1')] }, { web: [waiting(1)] }];
  t.deepEqual(findingsOf(project, up, {}), ['Shoal has 0 replicas of web instead of 1']);
  t.deepEqual(findingsOf(project, {}, up), ['Compose has 0 replicas of web instead of 1']);
  t.deepEqual(findingsOf(project, up, down), ['web.1 does not run: pending']);
  t.deepEqual(findingsOf(project, down, up), ['Compose does not run web-1: pending']);
});

const WAITS: readonly [PlaceName, 'written' | 'unwritten', Absence, boolean][] = [
  ['named', 'unwritten', 'down', true],
  ['named', 'written', 'drained', false],
  ['hostPath', 'unwritten', 'down', true],
  ['hostPath', 'unwritten', 'drained', true],
  ['databaseVolume', 'unwritten', 'down', true],
  ['anonymous', 'unwritten', 'down', false],
  ['anonymous', 'written', 'down', true],
  ['imageVolume', 'unwritten', 'down', false],
  ['imageVolume', 'written', 'down', true],
  ['filledBind', 'unwritten', 'down', false],
  ['filledBind', 'written', 'down', true],
  ['temporaryVolume', 'written', 'down', false],
];

for (const [place, state, absence, mayWait] of WAITS) {
  test(`a task whose ${place} is ${state} ${mayWait ? 'may' : 'must not'} wait for a host that is ${absence}`, (t) => {
    const project = projectOf(service('web', 1, mount(place)));
    const before = { web: [running(1, 'h1')] };
    const written = new Set(state === 'written' ? [copyKey(mount(place), 0)] : []);
    const findingsWithout = (host: string, shoal: View) =>
      findingsOf(project, before, shoal, { written, away: { host, absence, before } });
    t.is(findingsWithout('h1', { web: [waiting(1)] }).length, mayWait ? 0 : 1);
    t.is(findingsWithout('h1', before).length, mayWait ? 0 : 1);
    t.is(findingsWithout('h2', { web: [waiting(1)] }).length, 1);
  });
}

test('a task that is still being scheduled does not count as waiting', (t) => {
  const before = { web: [running(1, 'h1')] };
  const findings = findingsOf(
    projectOf(service('web', 1, mount('named'))),
    before,
    { web: [{ number: 1, state: 'new' }] },
    { away: { host: 'h1', absence: 'down', before } },
  );
  t.deepEqual(findings, ['web.1 does not run: new']);
});

test('a host path keeps the services that share storage with its service, and no others', (t) => {
  const project = projectOf(
    service('web', 1, mount('hostPath', 'logos'), mount('named')),
    service('worker', 1, mount('named')),
    service('cron', 1, mount('named', 'state')),
  );
  const each = (replica: Replica) => ({ web: [replica], worker: [replica], cron: [replica] });
  const before = each(running(1, 'h1'));
  const away = { host: 'h1', absence: 'drained', before } as const;
  t.deepEqual(findingsOf(project, before, each(waiting(1)), { away }), [
    'cron.1 does not run: pending',
  ]);
});

test('the only true alert about data is that of a task that waits for an absent host', (t) => {
  const project = projectOf(service('web', 1, mount('named')));
  const before = { web: [running(1, 'h1')] };
  const alerts: Alert[] = [
    'data-unavailable',
    'data-left-behind',
    'copies-separate',
    'backup-missing',
  ].map((kind) => ({ kind, cause: 'h1' }));
  t.deepEqual(findingsOf(project, before, before, { alerts }), [
    'status reports data-unavailable: h1',
    'status reports data-left-behind: h1!',
    'status reports copies-separate: h1!',
  ]);
  const away = { host: 'h1', absence: 'down', before } as const;
  t.deepEqual(findingsOf(project, before, { web: [waiting(1)] }, { alerts, away }), [
    'status reports data-left-behind: h1!',
    'status reports copies-separate: h1!',
  ]);
});
