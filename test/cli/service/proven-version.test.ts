import test from 'ava';
import { isProven } from '../../../cli/service/proven-version.ts';
import {
  type FailingReplica,
  type ServiceState,
  waitingState,
} from '../../../shared/project/wait/service-state.ts';

const failing = [{} as FailingReplica];

/** Returns a service whose tasks have started at the given times. */
const web = (starts: readonly number[], more: Partial<ServiceState> = {}): ServiceState => ({
  ...waitingState('web', ''),
  ...{ isUpdating: false, monitorMs: 5000 },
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
