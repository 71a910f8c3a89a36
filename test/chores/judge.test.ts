import test from 'ava';
import { confirmedServices } from './confirmation.ts';
import { remainingContainerRows } from './container-rows.ts';
import type { Absence } from './host-chores.ts';
import { type Alert, copyKey, judge, type Replica, type Situation, type View } from './judge.ts';
import type { PlaceName } from './places.ts';
import { CONTAINER_FILES, type Mount, type Project, type Service } from './project.ts';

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
  return judge({
    project,
    compose,
    shoal,
    alerts: [],
    written: new Set(),
    containerRows: [],
    ...more,
  }).map(({ text, isFinal }) => (isFinal ? `${text}!` : text));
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
  ['anonymous', 'unwritten', 'down', true],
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

test('one of several replicas must not wait for an unwritten anonymous volume', (t) => {
  const project = projectOf(service('web', 2, mount('anonymous')));
  const before = { web: [running(1, 'h1'), running(2, 'h2')] };
  const away = { host: 'h1', absence: 'down', before } as const;
  t.deepEqual(findingsOf(project, before, { web: [waiting(1), running(2, 'h2')] }, { away }), [
    'web.1 does not run: pending',
  ]);
});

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

const ROW = { row: 'a', service: 'web', number: 1, host: 'h1' };
const withFiles = (number: number, host: string, ...rows: string[]): Replica => ({
  number,
  state: 'running',
  running: { host, rows: { [CONTAINER_FILES.target]: rows } },
});
const staying = (number: number): Replica => ({ number, state: 'ready', staysOnHost: true });
const BEFORE = { web: [withFiles(1, 'h1', 'a')] };
const awayFor = (absence: Absence, reboot?: 'orderly' | 'planned', host = 'h1') => ({
  away: { host, absence, reboot, before: BEFORE },
});
const deleting = (confirmed: string[], scaledDown: string[]) => ({
  deletions: { confirmed, scaledDown },
});

// biome-ignore format: a table
const CONTAINER_LOSSES: readonly [string, Partial<Situation>, Replica, boolean][] = [
  ['in a crash or a restart', {}, withFiles(1, 'h1'), false],
  ['in an orderly reboot', awayFor('down', 'orderly'), withFiles(1, 'h2'), false],
  ['in a planned reboot', awayFor('down', 'planned'), withFiles(1, 'h2'), false],
  ['in an outage of its host', awayFor('down'), withFiles(1, 'h2'), true],
  ['in an outage of another host', awayFor('down', undefined, 'h3'), withFiles(1, 'h2'), false],
  ['in a drain of its host', awayFor('drained'), withFiles(1, 'h2'), true],
  ['in a drain of another host', awayFor('drained', undefined, 'h3'), withFiles(1, 'h2'), false],
  ['in a confirmed deployment', deleting(['web'], []), withFiles(1, 'h1'), true],
  ['in the deployment of another service', deleting(['db'], []), withFiles(1, 'h1'), false],
  ['if a scale-down removes its replica', deleting([], ['web']), withFiles(2, 'h2'), true],
  ['if a scale-down keeps its replica', deleting([], ['web']), withFiles(1, 'h1'), false],
  ['if its replica disappears', {}, withFiles(2, 'h1'), false],
];

for (const [when, more, replica, isAllowed] of CONTAINER_LOSSES) {
  test(`a row outside of mounts ${isAllowed ? 'can' : 'must not'} be lost ${when}`, (t) => {
    const facts = { compose: BEFORE, shoal: { web: [replica] }, containerRows: [ROW], ...more };
    const findings = findingsOf(projectOf(service('web', 1)), BEFORE, facts.shoal, facts);
    t.is(findings.length, isAllowed ? 0 : 1);
    t.deepEqual(remainingContainerRows(facts), isAllowed ? [] : [ROW]);
  });
}

test('a replica that joins a filled bind can lose the rows in its container only if status reports them', (t) => {
  const alerts = [
    { kind: 'files-left-behind', cause: `the container of shop_web.1 on ${ROW.host} (task a)` },
  ];
  const remaining = (place: PlaceName, more: Partial<Situation>) =>
    remainingContainerRows({
      project: projectOf(service('web', 1, mount(place))),
      compose: BEFORE,
      shoal: { web: [withFiles(1, 'h2')] },
      containerRows: [ROW],
      ...more,
    });
  t.deepEqual(remaining('filledBind', { alerts }), []);
  t.deepEqual([remaining('filledBind', {}), remaining('named', { alerts })], [[ROW], [ROW]]);
});

test('a task that waits during an outage must keep the rows in its container', (t) => {
  const facts = { compose: BEFORE, shoal: { web: [waiting(1)] }, containerRows: [ROW] };
  t.deepEqual(remainingContainerRows({ ...facts, ...awayFor('down') }), [ROW]);
  t.deepEqual(remainingContainerRows({ ...facts, ...awayFor('drained') }), []);
});

test('rows in a container let a task wait only for a reboot', (t) => {
  const before = { web: [withFiles(1, 'h1', 'a'), withFiles(2, 'h1')] };
  const notAllowed = (reboot?: 'orderly' | 'planned') =>
    findingsOf(
      projectOf(service('web', 2)),
      before,
      { web: [staying(1), staying(2)] },
      {
        containerRows: [ROW],
        away: { host: 'h1', absence: 'down', reboot, before },
      },
    ).map((text) => text.split(' ')[0]);
  t.deepEqual(notAllowed('planned'), []);
  t.deepEqual(notAllowed('orderly'), ['web.2']);
  t.deepEqual(notAllowed(), ['web.1', 'web.2']);
});

test('a deployment can ask only about rows in containers that Compose replaces', (t) => {
  const inContainer = (container: string) => ({ web: [{ ...withFiles(1, 'h1'), container }] });
  const text = `this deletes the files that shop_web has written in ${CONTAINER_FILES.target}`;
  const plan = [{ code: 'files-deleted', text }];
  const [before, after] = [inContainer('old'), inContainer('new')];
  const refusal = { stack: 'shop', plan, containerRows: [ROW], before, after };
  t.deepEqual(confirmedServices(refusal), ['web']);
  t.throws(() => confirmedServices({ ...refusal, after: before }), { message: /Compose keeps/ });
  t.throws(() => confirmedServices({ ...refusal, containerRows: [] }), { message: /no replica/ });
  const more = [...plan, { code: 'anonymous-volume-dropped', text: 'a volume' }];
  t.throws(() => confirmedServices({ ...refusal, plan: more }), { message: /a volume/ });
});
