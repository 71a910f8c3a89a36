import test from 'ava';
import { isProven, withoutMonitorPeriod } from '../../../cli/service/proven-version.ts';
import {
  type FailingReplica,
  type ServiceState,
  waitingState,
} from '../../../shared/project/wait/service-state.ts';

const failing = [{} as FailingReplica];

/** Returns a service whose tasks have started at the given times. */
const web = (starts: readonly number[], more: Partial<ServiceState> = {}): ServiceState => ({
  ...waitingState('web', ''),
  ...{ isUpdating: false, isStable: false, monitorMs: 5000 },
  running: starts.map((sinceMs) => ({ id: String(sinceMs), sinceMs })),
  ...more,
});

test('isProven() requires a task that has outlasted the monitor period', (t) => {
  t.true(isProven(web([5000, 9900]), 10_000));
  t.false(isProven(web([5001, 9900]), 10_000));
  t.false(isProven(web([]), 10_000));
  t.false(isProven(web([0], { failing }), 10_000));
  t.false(isProven(web([0], { isUpdating: true }), 10_000));
});

test('withoutMonitorPeriod() keeps the period of other services, and after a failure', (t) => {
  const isStable = (state: ServiceState, proven: string) =>
    withoutMonitorPeriod(new Map([['web', state]]), new Set([proven])).get('web')?.isStable;
  t.true(isStable(web([0]), 'web'));
  t.false(isStable(web([0]), 'db'));
  t.false(isStable(web([0], { failing }), 'web'));
});
