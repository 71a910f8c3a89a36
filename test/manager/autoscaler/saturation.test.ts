import test from 'ava';
import { afterRelief } from '../../../manager/autoscaler/saturation.ts';
import { CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { type Ask, ask, list, memory, NOW } from './support/decisions.ts';

const saturation = { cores: 2, hasIdleNode: false, canMove: false };
const overload = { reason: 'no-cpu', cause: '', atMs: NOW };
const worker = (jobs: number, max: number, fields: object = {}): Ask => ({
  spec: { metrics: [list(5)], max },
  replicas: 2,
  metrics: [jobs],
  input: { saturation: { ...saturation, ...fields } },
});

test('a missed target on saturated CPUs asks for a host only if a task can get there', (t) => {
  const outcome = (row: Ask) => {
    const { overload, shortage } = ask(row).memory;
    return [overload?.reason, shortage?.needsIdleCpu];
  };
  t.deepEqual(outcome(worker(50, 9)), ['no-cpu', true]);
  t.deepEqual(outcome(worker(50, 2)), ['no-cpu', undefined]);
  t.deepEqual(outcome(worker(50, 2, { canMove: true })), ['no-cpu', true]);
  t.deepEqual(outcome(worker(50, 2, { hasIdleNode: true })), ['at-max', undefined]);
  t.deepEqual(outcome(worker(10, 9)), [undefined, undefined]);
});

test('a service that uses little of a saturated node asks for no host', (t) => {
  const row = {
    replicas: 2,
    tasks: [0.7, 0.7],
    input: { saturation: { ...saturation, cores: 8 } },
  };
  t.is(ask(row).memory.shortage, undefined);
});

test('a node with idle CPU gets one task of a service that has lacked one', (t) => {
  const row = {
    replicas: 2,
    tasks: [0.7, 0.7],
    input: { saturation: { ...saturation, hasIdleNode: true } },
  };
  const relieved = ask({ ...row, memory: { overload } });
  t.deepEqual(
    [relieved.replicas, relieved.record.reason, relieved.memory.overload],
    [3, 'idle-cpu', undefined],
  );
  t.is(ask(row).replicas, 2);
  t.is(ask({ ...row, spec: { max: 2 }, memory: { overload } }).replicas, 2);
});

test('a bottleneck that was found without idle CPU is discarded, and the measurements are kept', (t) => {
  const state = CapacityState.fromPartial({ provenRate: 7, bottleneck: { replicas: 2 } });
  const [kept] = afterRelief(memory({ capacity: { metrics: [state] } })).capacity?.metrics ?? [];
  t.deepEqual([kept?.provenRate, kept?.bottleneck], [7, undefined]);
});
