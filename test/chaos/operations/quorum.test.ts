import test from 'ava';
import { lossesOf, type Observations, stopsOf } from './quorum.ts';
import { fault, observe } from './timeline.ts';

const causes = (observed: Observations) => lossesOf(observed).map(({ cause }) => cause);
const stops = (observed: Observations) =>
  stopsOf(observed).map(({ slot, cause, despiteSlot }) => [slot, cause, despiteSlot]);

test('a rolling update whose next stop follows immediately is safe', (t) => {
  const observed = observe(['+ss++++++', '+++ss++++', '+++++ss++']);
  t.deepEqual(
    stops(observed),
    [1, 2, 3].map((slot) => [slot, 'planned', undefined]),
  );
  t.deepEqual(causes(observed), []);
});

test('a stop while another member is stopped is a planned loss', (t) => {
  const observed = observe(['+ssssss++', '+++ssss++', '+++++++++']);
  t.deepEqual(stops(observed), [
    [1, 'planned', undefined],
    [2, 'planned', 1],
  ]);
  t.deepEqual(causes(observed), ['planned stop']);
});

test('two stops between the same samples are a planned loss', (t) => {
  t.deepEqual(causes(observe(['+ssss+', '+ssss+', '++++++'])), ['planned stop']);
});

test('a fault does not excuse a stop that began after the managers had noticed the fault', (t) => {
  const faults = [fault('power loss', 'h1', 0, 8)];
  t.deepEqual(causes(observe(['+xxxxxxx+', '+++ssss++', '+++++++++'], { faults })), [
    'planned stop',
  ]);
});

test('a fault after the start of a planned stop is reported separately', (t) => {
  const faults = [fault('power loss', 'h2', 2, 8)];
  const observed = observe(['+sssssss+', '+++xxxxx+', '+++++++++'], { faults });
  t.deepEqual(stops(observed), [
    [1, 'planned', undefined],
    [2, 'fault', undefined],
  ]);
  t.deepEqual(causes(observed), ['fault during a planned stop']);
});

test('a stop is safe while the managers cannot know of a partition', (t) => {
  const partial = { faults: [fault('partition', 'h2', 0, 6)], quorumTimesMs: [0, 7_000] };
  t.deepEqual(causes(observe(['++ssss++', '++++++++', '++++++++'], partial)), [
    'stop before a fault was visible',
  ]);
});

test('a stop is not safe once a silent or restarted host could have been noticed', (t) => {
  const members = ['++++++++++ssss++', '+'.repeat(16), '+'.repeat(16)];
  const withFault = (one: Observations['faults'][number]) =>
    causes(observe(members, { faults: [one], quorumTimesMs: [9_000, 15_000] }));
  t.deepEqual(withFault(fault('partition', 'h2', 1, 14)), ['planned stop']);
  t.deepEqual(withFault(fault('power loss', 'h2', 1, 3)), ['planned stop']);
  t.deepEqual(withFault(fault('partition', 'h2', 1, 3)), ['stop before a fault was visible']);
  t.deepEqual(withFault(fault('loss', 'h2', 1, 14)), ['stop before a fault was visible']);
});

test('only faults on the hosts of two members count as faults alone', (t) => {
  const withFaults = (...faults: Observations['faults']) =>
    causes(observe(Array(3).fill('+'.repeat(30)), { faults, quorumTimesMs: [0, 29_000] }));
  const first = fault('partition', 'h1', 0, 28);
  t.deepEqual(withFaults(first, fault('freeze host', 'h2', 0, 28)), ['faults alone']);
  t.deepEqual(withFaults(first, fault('freeze host', 'h4', 0, 28)), ['unexplained']);
  t.deepEqual(withFaults(first, fault('pause manager', 'h2', 0, 28)), ['unexplained']);
});

test('members that fail without a fault are unexplained, unless the machine stalled', (t) => {
  const members = ['+xxxxx+', '+xxxxx+', '+++++++'];
  t.deepEqual(causes(observe(members)), ['unexplained']);
  t.deepEqual(causes(observe(members, { stalls: [{ fromMs: 0, toMs: 3_000 }] })), [
    'starved machine',
  ]);
});

test('the replacement of a task whose node was down between two samples is not a planned stop', (t) => {
  const partial = {
    faults: [fault('partition', 'h2', 0, 3)],
    nodeDowns: [{ host: 'h2', atMs: 2_500 }],
  };
  t.deepEqual(stops(observe(['+sssss+', '+++sss+', '+++++++'], partial))[1], [
    2,
    'fault',
    undefined,
  ]);
});

test('a quorum that never returns is a loss', (t) => {
  t.deepEqual(causes(observe(Array(3).fill('+'.repeat(30)), { quorumTimesMs: [0] })), [
    'unexplained',
  ]);
});
