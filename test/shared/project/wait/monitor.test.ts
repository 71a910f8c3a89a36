import test from 'ava';
import type { ServiceJson, TaskJson } from '../../../../shared/docker/api/swarm.ts';
import { stateOfJson } from '../../../../shared/project/wait/json-state.ts';
import { monitor, type Observations } from '../../../../shared/project/wait/monitor.ts';
import {
  type FailingReplica,
  waitingState,
} from '../../../../shared/project/wait/service-state.ts';
import { errorJson } from '../../../support/status-json.ts';

const MISSING_BIND = 'invalid mount config for type "bind": bind source path does not exist: /srv';

/** Rejects a task on each of the nodes in turn. Returns the number of rejections at which the wait fails, and why. */
function failureAfter(
  nodeIds: string,
  Mode: ServiceJson['Spec']['Mode'],
  errors = [MISSING_BIND],
  history = 5,
) {
  const Spec = { Name: 'web', Mode, TaskTemplate: {} };
  const ServiceStatus = { RunningTasks: 0, DesiredTasks: 1, CompletedTasks: 0 };
  const service = { ID: 's', Version: { Index: 1 }, Spec, ServiceStatus };
  const tasks: TaskJson[] = [];
  let seen: Observations = new Map();
  for (const [index, NodeID] of [...nodeIds].entries()) {
    const atMs = 5_000 * index;
    const Timestamp = new Date(atMs).toISOString();
    const Err = errors[Math.min(index, errors.length - 1)] ?? '';
    tasks.push({
      ID: `t${index}`,
      ServiceID: 's',
      NodeID,
      ...(Mode.Replicated && { Slot: 1 }),
      Spec: {},
      DesiredState: 'shutdown',
      Status: { State: 'rejected', Timestamp, Message: '', ...errorJson(Err) },
    });
    const found = new Map([['web', stateOfJson(service, tasks.slice(-history))]]);
    const { states, observations } = monitor(found, seen, { monotonicMs: atMs, wallMs: atMs });
    seen = observations;
    const failure = states.get('web')?.failure;
    if (failure !== undefined) return { count: index + 1, failure };
  }
  return undefined;
}

const REPLICATED = { Replicated: { Replicas: 1 } };

test('a missing bind source fails a wait once the scheduler has no other node to try', (t) => {
  const pinned = failureAfter('aaaaaaaa', REPLICATED);
  t.is(pinned?.count, 6);
  t.regex(pinned?.failure ?? '', /^a task cannot start: .* exist: \/srv\nCreate the path/);
  t.is(failureAfter('aaaaabbbbb', REPLICATED), undefined);
  t.is(failureAfter('aaaaabbbbbab', REPLICATED)?.count, 11);
  t.is(failureAfter('aaaaaaaa', { Global: {} })?.count, 3);
});

const NO_USER = 'unable to find user app: no matching entries in passwd file';
const OUTAGE = 'No such image: web:1 (Get "https://registry.test/v2/": connection refused)';

test('an error in creating a container fails a wait once it repeats', (t) => {
  for (const history of [1, 5]) {
    t.deepEqual(failureAfter('aaaaaaaa', REPLICATED, [NO_USER], history), {
      count: 3,
      failure: `a task cannot start: ${NO_USER}\nSet "user" and "group_add" to names that the image has, or to numeric IDs.`,
    });
  }
  t.is(failureAfter('aaaaaaaa', REPLICATED, [OUTAGE, OUTAGE, OUTAGE, NO_USER])?.count, 5);
  t.is(failureAfter('aaaaaaaa', REPLICATED, [OUTAGE, OUTAGE, NO_USER, OUTAGE]), undefined);
});

test('a temporary error never fails a wait', (t) => {
  t.is(failureAfter('a'.repeat(20), REPLICATED, [OUTAGE]), undefined);
});

for (const [title, crashMs, hasClients, isUnchecked, expectedMs] of [
  ['a worker that crashed after the monitor period', 8_000, false, true, 12_000],
  ['a worker that crashed at once', 1_000, false, true, 5_000],
  ['a worker that had run for long', 90_000, false, true, 5_000],
  ['a service with a health check', 8_000, false, false, 5_000],
  ['a site', 8_000, true, true, 5_000],
] as const) {
  test(`the replacement of ${title} has to stay up for ${expectedMs} ms`, (t) => {
    const failure = { task: { id: 'first', hasClients }, cause: { kind: 'crash' }, count: 1 };
    const failing = [{ key: '1', state: 'ready', failure } as unknown as FailingReplica];
    let seen: Observations = new Map();
    const isStableAt = (atMs: number) => {
      const hasCrashed = atMs >= crashMs;
      const state = {
        ...waitingState('worker', ''),
        reached: { started: true, healthy: true, completed: false },
        running: [{ id: hasCrashed ? 'second' : 'first', sinceMs: 0 }],
        failing: hasCrashed ? failing : [],
        monitorMs: 5_000,
        isUnchecked,
      };
      const result = monitor(new Map([['worker', state]]), seen, {
        monotonicMs: atMs,
        wallMs: atMs,
      });
      seen = result.observations;
      return result.states.get('worker')?.isStable;
    };
    const times = [0, crashMs, crashMs + expectedMs - 1, crashMs + expectedMs];
    t.deepEqual(times.map(isStableAt), [false, false, false, true]);
  });
}
