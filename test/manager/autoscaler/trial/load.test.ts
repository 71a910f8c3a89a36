// Runs `decide` once per second against simple models of tasks, for the metrics that the proxies do not measure.
import test from 'ava';
import { decide } from '../../../../manager/autoscaler/decide.ts';
import { EMPTY_MEMORY } from '../../../../manager/autoscaler/memory.ts';
import type { Activity, DecisionInput, TaskView } from '../../../../manager/autoscaler/types.ts';
import { parseSettings, type Settings } from '../../../../shared/model/autoscale/settings.ts';
import { NOW } from '../support/decisions.ts';

type World = Readonly<{ second: number; ready: number }>;
type Model = Readonly<{
  settings: Settings;
  /** The load of a task that has been ready for `age` seconds. */
  perTask?(age: number, world: World): number;
  queue?(world: World): number;
  activity(world: World): Activity;
  room?: number;
  neverReady?: boolean;
  replicas?: number;
}>;

function run(model: Model, seconds: number) {
  const parsed = parseSettings({ max: '12', ...model.settings });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  const readyAt: number[] = Array.from({ length: model.replicas ?? 1 }, () => 0);
  let memory = EMPTY_MEMORY;
  const history = [];
  for (let second = 1; second <= seconds; second++) {
    const tasks = readyAt.map((at, index): TaskView => {
      if (index >= (model.room ?? Infinity)) return { phase: 'unplaced', readySinceMs: 0 };
      const isReady = at < second && !model.neverReady;
      return isReady
        ? { phase: 'ready', readySinceMs: NOW + at * 1000 }
        : { phase: 'starting', readySinceMs: 0 };
    });
    const world = { second, ready: tasks.filter(({ phase }) => phase === 'ready').length };
    const both = (value: number | undefined) => ({ stable: value, fast: value });
    const input: DecisionInput = {
      replicas: readyAt.length,
      setReplicas: readyAt.length,
      tasks,
      metrics: [
        model.queue
          ? { kind: 'value', value: both(model.queue(world)) }
          : {
              kind: 'tasks',
              loads: readyAt.map((at) => both(model.perTask?.(second - at, world))),
            },
      ],
      request: { cores: 1, memoryBytes: undefined },
      updating: false,
      knocks: 0,
      activity: model.activity(world),
    };
    const decision = decide(parsed.spec, memory, input, NOW + second * 1000);
    memory = decision.memory;
    readyAt.length = Math.min(readyAt.length, decision.replicas);
    while (readyAt.length < decision.replicas) readyAt.push(second + 2);
    history.push({
      replicas: decision.replicas,
      message: decision.record.message,
      overload: memory.overload,
    });
  }
  const last = history.at(-1);
  const peak = Math.max(...history.map(({ replicas }) => replicas));
  return { history, peak, replicas: last?.replicas, reason: last?.overload?.reason };
}

const CPU = { cpu: '50%' };
const PIDS = { pids: '10' };
const LIST = {
  'redis-list.address': 'redis:6379',
  'redis-list.key': 'jobs',
  'redis-list.per-replica': '5',
};
const silent = () => ({ networkBytes: 0, cpuCores: 0 });
const busy = () => ({ networkBytes: 50_000, cpuCores: 0.5 });

test('the start-up of an idle service costs one trial, and the explanation names it', (t) => {
  const result = run(
    { settings: CPU, perTask: (age) => (age < 45 ? 1 : 0), activity: silent },
    200,
  );
  t.like(result, { peak: 2, replicas: 1, reason: undefined });
  t.true(result.history.some(({ message }) => /do not help.*"warmup"/.test(message)));
});

test('the start-up of new tasks adds no task beyond what the requests need', (t) => {
  const perTask = (age: number, { second, ready }: World) =>
    second < 400 ? 0.1 : Math.min(1, age < 60 ? 1 : 0.8 / ready);
  const result = run({ settings: CPU, perTask, activity: busy }, 700);
  t.like(result, { peak: 2, replicas: 2 });
  t.true(
    result.history.some(({ message }) => message.includes('without the start-up cost of 1 task')),
  );
});

for (const [title, model, expected] of [
  [
    'an endless loop',
    { settings: CPU, perTask: () => 1, activity: silent },
    { peak: 2, replicas: 1, reason: 'no-help' },
  ],
  [
    'an endless loop at the maximum',
    { settings: CPU, perTask: () => 1, activity: silent, replicas: 12 },
    { replicas: 1, reason: 'no-help' },
  ],
  [
    'saturated tasks with traffic',
    { settings: CPU, perTask: () => 1, activity: busy },
    { replicas: 12, reason: 'at-max' },
  ],
  [
    'saturated tasks whose traffic is unknown',
    { settings: CPU, perTask: () => 1, activity: () => ({}) },
    { replicas: 12, reason: 'at-max' },
  ],
  [
    'saturated tasks on a full cluster',
    { settings: CPU, perTask: () => 1, activity: busy, room: 2 },
    { replicas: 4, reason: 'no-room' },
  ],
  [
    'a service that must not grow',
    { settings: { ...CPU, 'up.select': 'disabled' }, perTask: () => 1, activity: busy },
    { replicas: 1, reason: 'held' },
  ],
  [
    'a constant number of processes',
    { settings: PIDS, perTask: () => 20, activity: silent },
    { peak: 2, replicas: 1, reason: 'no-help' },
  ],
  [
    'processes that the tasks share',
    { settings: PIDS, perTask: (_, { ready }) => 80 / ready, activity: silent },
    { replicas: 8, reason: undefined },
  ],
  [
    'a process for each connection of a saturated task',
    { settings: PIDS, perTask: () => 20, activity: busy },
    { replicas: 12, reason: 'at-max' },
  ],
  [
    'a queue that no worker reads',
    { settings: LIST, queue: ({ second }) => 500 + second, activity: silent },
    { replicas: 1, reason: 'no-help' },
  ],
  [
    'a queue whose workers crash',
    { settings: LIST, queue: () => 500, neverReady: true, activity: () => ({ isCrashing: true }) },
    { replicas: 1, reason: 'no-help' },
  ],
  [
    'a queue whose workers crash at the maximum',
    { settings: LIST, queue: () => 500, replicas: 12, activity: () => ({ isCrashing: true }) },
    { replicas: 1, reason: 'no-help' },
  ],
  [
    'a queue whose workers start slowly',
    { settings: LIST, queue: () => 500, neverReady: true, activity: () => ({}) },
    { replicas: 12, reason: 'at-max' },
  ],
  [
    'a queue that grows beside busy workers',
    { settings: LIST, queue: ({ second }) => 500 + second, activity: busy },
    { replicas: 12, reason: 'at-max' },
  ],
  [
    'a queue whose workers wait in long jobs',
    { settings: LIST, queue: ({ ready }) => 500 - ready, activity: silent },
    { replicas: 12, reason: 'at-max' },
  ],
] as const satisfies readonly [string, Model, object][]) {
  test(`${title} ends with ${expected.replicas} tasks and the overload ${expected.reason}`, (t) => {
    const result = run(model, 290);
    t.like(result, expected);
    const missing = result.history.filter(({ overload }) => overload !== undefined);
    t.false(missing.slice(15).some(({ message }) => message.startsWith('steady')));
  });
}

test('a queue scales again as soon as its workers take a job', (t) => {
  const queue = ({ second }: World) => (second < 250 ? 500 : 750 - second);
  const { history } = run({ settings: LIST, queue, activity: silent }, 280);
  t.like(history[240], { replicas: 1 });
  t.like(history[279], { replicas: 12 });
});

test('a queue that no worker reads stays limited while a new leader has no samples', (t) => {
  const activity = ({ second }: World) => (second >= 200 && second < 210 ? {} : silent());
  const { history } = run({ settings: LIST, queue: () => 500, activity }, 290);
  for (const moment of history.slice(195))
    t.like(moment, { replicas: 1, overload: { reason: 'no-help' } });
});

test('the trial of a queue waits for missing samples', (t) => {
  const activity = ({ second }: World) => (second >= 50 && second < 100 ? {} : silent());
  const result = run({ settings: LIST, queue: () => 500, activity }, 290);
  t.like(result, { replicas: 1, reason: 'no-help' });
});
