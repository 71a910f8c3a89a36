import test from 'ava';
import type { ServiceJson, TaskJson } from '../../../../shared/docker/api/swarm.ts';
import type { TaskFacts } from '../../../../shared/model/replica/task.ts';
import { stateOfJson } from '../../../../shared/project/wait/json-state.ts';
import { unreadyWarnings, withEndlessWait } from '../../../../shared/project/wait/order.ts';
import { type ServiceFacts, serviceState } from '../../../../shared/project/wait/service-state.ts';
import { beginWait, checkWait } from '../../../../shared/project/wait/wait.ts';
import { reasonField } from '../../../../shared/reasons/encoding.ts';
import { updateStatusJson } from '../../../support/status-json.ts';

const REPLICATED = { Replicated: { Replicas: 2 } };
const JOB = { ReplicatedJob: { TotalCompletions: 1 } };

/** Each entry of `slots` has the states of one replica's tasks, oldest first. */
function stateOf(
  Mode: ServiceJson['Spec']['Mode'],
  slots: readonly string[],
  more: Partial<ServiceJson> = {},
  status: Partial<TaskJson['Status']> = {},
  hasWorked = false,
) {
  const all = slots.flatMap((slot, at) =>
    slot.split(' ').map((State) => ({ State, Slot: at + 1 })),
  );
  const states = all.map(({ State }) => State);
  const DesiredTasks = states.filter((state) => !['complete', 'failed'].includes(state)).length;
  const RunningTasks = states.filter((state) => state === 'running').length;
  const CompletedTasks = states.filter((state) => state === 'complete').length;
  const TaskTemplate = { ContainerSpec: { Image: 'web' } };
  const service = {
    ID: 's',
    Version: { Index: 1 },
    Spec: { Name: 'web', Mode, TaskTemplate },
    ServiceStatus: { RunningTasks, DesiredTasks, CompletedTasks },
    ...more,
  };
  const tasks = all.map(
    ({ State, Slot }, index): TaskJson => ({
      ID: String(index),
      ServiceID: 's',
      Slot,
      Spec: TaskTemplate,
      DesiredState: 'running',
      Status: {
        State,
        Timestamp: `2026-01-0${index + 1}`,
        ...status,
        ...(State === 'failed' && { Err: 'exit 1' }),
        ...(State === 'preparing' && { Err: 'pulling image web' }),
      },
    }),
  );
  return stateOfJson(service, tasks, hasWorked);
}

for (const [mode, states, started, healthy, completed] of [
  [REPLICATED, [], false, false, false],
  [REPLICATED, ['preparing', 'preparing'], false, false, false],
  [REPLICATED, ['starting', 'preparing'], true, false, false],
  [REPLICATED, ['running', 'starting'], true, false, false],
  [REPLICATED, ['running', 'running'], true, true, false],
  [REPLICATED, ['complete', 'complete'], true, false, false],
  [{ Replicated: { Replicas: 0 } }, [], true, true, false],
  [{ Global: {} }, ['running'], true, true, false],
  [JOB, ['running'], true, false, false],
  [JOB, ['complete'], true, true, true],
  [JOB, ['failed preparing'], false, false, false],
] as const) {
  test(`${JSON.stringify(mode)} with tasks ${states.join(', ') || 'none'}`, (t) => {
    t.deepEqual(stateOf(mode, states).reached, { started, healthy, completed });
  });
}

test('an update explains its wait for a process that ignores the stop signal', (t) => {
  const facts = (state: string): ServiceFacts => ({
    name: 'web',
    labels: {},
    replicas: 1,
    job: undefined,
    runningTasks: 1,
    desiredTasks: 1,
    maxAttempts: 0,
    monitorMs: 0,
    targetPorts: [],
    update: { state, message: '', reason: undefined },
    steps: undefined,
    hasCommand: true,
  });
  const stopping = (isIgnored: boolean) =>
    ({ state: 'running', reason: { code: 'stop-slow', seconds: 10, isIgnored } }) as TaskFacts;
  t.regex(serviceState(facts('updating'), [], [stopping(false)]).notice ?? '', /after 10 s$/);
  const old = stopping(true);
  t.like(serviceState(facts('updating'), [], [old]), {
    notice:
      'an old task is still running after its stop signal, and is killed after 10 s. Its process has no handler for the signal: add one, or set "init: true".',
    lastError: undefined,
  });
  t.is(serviceState(facts('completed'), [], [old]).notice, undefined);
});

test('a deployment waits for the first response of a task, and prints that', (t) => {
  const status = reasonField({
    code: 'awaits-response',
    awaited: 'listen on port 80',
    seconds: 90,
  });
  t.like(stateOf(REPLICATED, ['running', 'running'], {}, status), {
    isListening: false,
    notice: 'a task is waiting: its container has up to 90 s to listen on port 80',
  });
});

test('a deployment fails if a task that does not respond blocks its update for a minute', (t) => {
  const Reason = reasonField({ code: 'not-responding', awaited: 'respond to GET / on port 80' });
  const UpdateStatus = { State: 'updating', Message: '', ...Reason };
  const states = new Map([['web', stateOf(REPLICATED, ['running'], { UpdateStatus })]]);
  const rules = { withinMs: 600_000, updated: new Set<string>() };
  const first = checkWait(states, false, rules, beginWait(0), 0);
  if (first.kind !== 'open') return t.fail(first.kind);
  t.like(checkWait(states, false, rules, first.times, 60_000), { kind: 'failed', service: 'web' });
});

test('a service that cannot make progress reports the reason', (t) => {
  t.is(stateOf(REPLICATED, ['failed', 'starting']).failure, undefined);
  t.is(stateOf(REPLICATED, ['failed', 'starting']).lastError, 'exit 1');
  t.regex(stateOf(JOB, ['failed']).failure ?? '', /not be retried: exit 1/);
  const UpdateStatus = { State: 'paused', Message: 'update paused due to failure' };
  t.regex(
    stateOf(REPLICATED, ['starting'], { UpdateStatus }).failure ?? '',
    /paused due to failure/,
  );
});

test('an update is not ready if its new tasks have exited with 0 while an old one runs', (t) => {
  const Mode = { Replicated: { Replicas: 1 } };
  const TaskTemplate = { RestartPolicy: { Condition: 'on-failure' } };
  const during = (State: string, RunningTasks: number) =>
    stateOf(Mode, ['complete'], {
      Spec: { Name: 'web', Mode, TaskTemplate, Labels: { 'shoal.may-finish': 'true' } },
      ServiceStatus: { RunningTasks, DesiredTasks: 1 },
      UpdateStatus: { State, Message: 'update paused due to failure' },
    });
  t.true(during('completed', 0).reached.healthy);
  t.false(during('updating', 1).reached.healthy);
  t.false(during('paused', 1).reached.healthy);
  t.regex(during('paused', 1).failure ?? '', /paused due to failure/);
});

test('a paused update and a timeout report the task that has exited', (t) => {
  const waitFor = (states: readonly string[], more?: Partial<ServiceJson>) => {
    const all = new Map([['web', stateOf(REPLICATED, states, more)]]);
    return checkWait(all, false, { withinMs: 1000, updated: new Set() }, beginWait(0), 2000);
  };
  const Message = 'update paused due to failure or early termination of task 0';
  t.like(waitFor(['failed preparing'], { UpdateStatus: updateStatusJson('paused', Message) }), {
    message: 'web: the update is paused due to failure or early termination of task 0: exit 1',
    task: { id: '0' },
  });
  t.like(waitFor(['failed failed ready']), { kind: 'failed', task: { id: '1' } });
  // The earlier failure does not explain why the new task is late.
  t.like(waitFor(['failed preparing']), { kind: 'failed', task: undefined });
});

test('a timeout states what is pending for a service whose tasks are all running', (t) => {
  const running = (State: string) =>
    stateOf(REPLICATED, ['running', 'running'], { UpdateStatus: { State, Message: '' } });
  for (const [state, pending] of [
    [running('updating'), 'the update is still replacing or monitoring tasks'],
    [running('rollback_started'), 'the update is still replacing or monitoring tasks'],
    [
      { ...running('completed'), isListening: false },
      'a task is not listening on its routed or published port yet',
    ],
    [{ ...running('completed'), isStable: false }, 'a task has not stayed up for 5 s yet'],
  ] as const) {
    const rules = { withinMs: 2000, updated: new Set<string>() };
    t.like(checkWait(new Map([['web', state]]), false, rules, beginWait(0), 100_000), {
      message: `services not ready after 2 s:\nweb: 2/2 tasks running: ${pending}`,
    });
  }
});

test('a slow pull is not reported as a failure', (t) => {
  t.is(stateOf(REPLICATED, ['preparing']).notice, 'a task is waiting: pulling image web');
  t.like(stateOf(REPLICATED, ['failed']), {
    notice: 'a task failed: exit 1',
    noticeKind: 'failure',
  });
  t.is(stateOf(REPLICATED, ['running']).notice, undefined);
});

test('a rollback reports the result of the canary, or else the error of a task', (t) => {
  const reason = (State: string, Message: string) =>
    stateOf(REPLICATED, ['failed'], { UpdateStatus: updateStatusJson(State, Message) })
      .rollbackReason;
  t.is(reason('rollback_completed', 'rollback completed: canary failed'), 'canary failed');
  t.is(reason('rollback_completed', 'rollback completed'), 'exit 1');
  t.is(reason('completed', 'update completed: canary passed'), undefined);
});

test('a task that is kept on a down node does not count as running', (t) => {
  const ServiceStatus = { RunningTasks: 1, DesiredTasks: 2, CompletedTasks: 0 };
  t.like(stateOf(REPLICATED, ['running', 'running', 'pending'], { ServiceStatus }), {
    text: '1/2 tasks running',
    reached: { healthy: false },
  });
});

const withPolicy = (Condition: string): Partial<ServiceJson> => ({
  Spec: { Name: 'web', Mode: REPLICATED, TaskTemplate: { RestartPolicy: { Condition } } },
  ServiceStatus: { RunningTasks: 1, DesiredTasks: 2, CompletedTasks: 0 },
});

test('a service that is not restarted is ready after status 0, and fails after any other', (t) => {
  const once = withPolicy('none');
  t.true(stateOf(REPLICATED, ['complete', 'running'], once).reached.healthy);
  t.like(stateOf(REPLICATED, ['complete', 'failed'], once), {
    reached: { healthy: false, completed: false },
    failure: 'a task failed and will not be retried: exit 1',
    failedTask: { id: '1' },
  });
  t.is(stateOf(REPLICATED, ['failed ready'], withPolicy('on-failure')).failure, undefined);
});

test('a service that is restarted after status 0 is repeating, not healthy', (t) => {
  const state = (...states: string[]) => stateOf(REPLICATED, states, withPolicy('any'));
  t.like(state('complete ready', 'complete'), {
    isRepeating: true,
    reached: { healthy: false },
  });
  t.false(state('complete', 'complete failed ready').isRepeating);
});

test('a job that is not restarted fails at once, although its task is still desired', (t) => {
  const { failure } = stateOf(JOB, ['failed'], {
    Spec: { Name: 'web', Mode: JOB, TaskTemplate: { RestartPolicy: { Condition: 'none' } } },
    ServiceStatus: { RunningTasks: 0, DesiredTasks: 1, CompletedTasks: 0 },
  });
  t.regex(failure ?? '', /will not be retried/);
});

test('a closed port counts only while a route uses it', (t) => {
  const TaskTemplate = { ContainerSpec: { Image: 'web' } };
  const ClosedPorts = { Ports: [80], ListensElsewhere: true };
  const Status = { State: 'running', Timestamp: '', Err: 'wrong port', ClosedPorts };
  const task = { ID: '1', ServiceID: 's', Spec: TaskTemplate, DesiredState: 'running', Status };
  const stateWith = (Labels: Record<string, string>) =>
    stateOfJson(
      {
        ID: 's',
        Version: { Index: 1 },
        Spec: { Name: 'web', Mode: REPLICATED, Labels, TaskTemplate },
      },
      [task],
    );
  t.like(stateWith({ 'shoal.http.host': 'a.test' }), {
    isListening: false,
    wrongPort: 'wrong port',
  });
  t.like(stateWith({}), { isListening: true, wrongPort: undefined });
});

test('a service is not ready while it has outstanding steps, even if its tasks are up to date', (t) => {
  const during = (State: string, Failed: boolean) =>
    stateOf(REPLICATED, ['running', 'running'], {
      UpdateStatus: { State, Message: 'pre_start step 1 of 1' },
      PreStartStatus: { Completed: 0, Failed, TaskID: 'step' },
    });
  const reached = { started: false, healthy: false };
  t.like(during('updating', false), { reached, failure: undefined, failedTask: undefined });
  t.like(during('paused', true), {
    reached,
    failure: 'the update is paused: pre_start step 1 of 1',
    failedTask: { id: 'step' },
  });
});

test('a service without a restart key is ready when some tasks have finished, unless it has a port', (t) => {
  const Spec = {
    Name: 'web',
    Mode: REPLICATED,
    TaskTemplate: {},
    Labels: { 'shoal.may-finish': 'true' },
  };
  const ServiceStatus = { RunningTasks: 1, DesiredTasks: 2, CompletedTasks: 1 };
  const states = ['complete', 'running'];
  t.like(stateOf(REPLICATED, states, { Spec, ServiceStatus }), {
    reached: { healthy: true },
    isRepeating: false,
  });
  const published = { ...Spec, EndpointSpec: { Ports: [{ TargetPort: 80 }] } };
  t.like(stateOf(REPLICATED, states, { Spec: published, ServiceStatus }), {
    reached: { healthy: false },
    isRepeating: false,
  });
});

test('a closed target port delays a deployment, but a task that opens no port only warns', (t) => {
  const TaskTemplate = { ContainerSpec: { Image: 'web' } };
  const stateOf = (
    TargetPort: number,
    ListensElsewhere: boolean,
    Err: string,
    Labels: Record<string, string> = { 'shoal.lifecycle': 'compose' },
  ) => {
    const ClosedTargets = { Ports: [80], ListensElsewhere };
    const Status = { State: 'running', Timestamp: '', Err, ClosedTargets };
    const EndpointSpec = { Ports: [{ TargetPort }] };
    return stateOfJson(
      {
        ID: 's',
        Version: { Index: 1 },
        Spec: { Name: 'web', Mode: REPLICATED, Labels, EndpointSpec, TaskTemplate },
        ServiceStatus: { RunningTasks: 1, DesiredTasks: 1, CompletedTasks: 0 },
      },
      [{ ID: '1', ServiceID: 's', Spec: TaskTemplate, DesiredState: 'running', Status }],
    );
  };
  t.like(stateOf(80, false, ''), { isListening: false, wrongPort: undefined });
  t.like(stateOf(80, true, 'wrong port'), { isListening: false, wrongPort: 'wrong port' });
  t.like(stateOf(3000, true, 'wrong port'), { isListening: true, wrongPort: undefined });
  t.like(stateOf(80, true, 'wrong port', {}), { isListening: true, portWarning: 'wrong port' });
  const silent = stateOf(80, false, 'no port');
  t.like(silent, { isListening: true, wrongPort: undefined });
  t.deepEqual(unreadyWarnings(new Map([['web', silent]])), ['web: no port']);
});

const WEB = {
  ID: 's',
  Version: { Index: 1 },
  Spec: { Name: 'web', Mode: REPLICATED, TaskTemplate: {} },
};
const taskOf = (Slot: number, DesiredState: string, State: string, Err = ''): TaskJson => ({
  ...{ ID: `${Slot} ${State}`, ServiceID: 's', Slot, Spec: {}, DesiredState },
  Status: { State, Err, Timestamp: '2026-01-01' },
});

test('neither a planned stop nor the failure of a replica that has recovered is reported', (t) => {
  const tasks = [
    taskOf(1, 'shutdown', 'shutdown', 'its node reboots'),
    taskOf(1, 'running', 'pending'),
    taskOf(2, 'shutdown', 'failed', 'exit 1'),
    taskOf(2, 'running', 'running'),
    taskOf(3, 'shutdown', 'running', 'preempted'),
  ];
  t.like(stateOfJson(WEB, tasks), { notice: undefined, lastError: undefined });
});

test('a replica that has used up its attempts fails the service, with its error on one line', (t) => {
  const Spec = { ...WEB.Spec, TaskTemplate: { RestartPolicy: { MaxAttempts: 1 } } };
  const tasks = [taskOf(1, 'running', 'running'), taskOf(2, 'shutdown', 'failed', 'a\nDeployed')];
  t.is(
    stateOfJson({ ...WEB, Spec }, tasks).failure,
    'a task failed and will not be retried: a?Deployed',
  );
});

test('a step or a one-off task neither counts as a replica nor fails its service', (t) => {
  const step = (PreStartStep: number, State: string): TaskJson => ({
    ...{ ID: `step ${State}`, ServiceID: 's', PreStartStep, NodeID: 'n', Spec: {} },
    ...{ DesiredState: 'complete', Status: { State, Err: 'exit 1', Timestamp: '2026-01-02' } },
  });
  const tasks = [taskOf(1, 'running', 'running'), step(0, 'failed'), step(1, 'running')];
  t.like(stateOfJson(WEB, tasks), { text: '1/2 tasks running', lastError: undefined, failing: [] });
});

test('two running tasks of one slot are one replica', (t) => {
  t.is(stateOf(REPLICATED, ['running running', 'pending']).text, '1/2 tasks running');
});

test('a server that has exited with 0 and is not restarted causes a warning', (t) => {
  const warningsOf = (Test: string[]) => {
    const TaskTemplate = {
      ContainerSpec: { Healthcheck: { Test } },
      RestartPolicy: { Condition: 'none' },
    };
    const Spec = { ...WEB.Spec, Labels: { 'com.docker.stack.namespace': 'shop' }, TaskTemplate };
    return unreadyWarnings(new Map([['web', stateOf(REPLICATED, ['complete'], { Spec })]])).join();
  };
  t.regex(warningsOf(['CMD', 'true']), /^web exited with status 0, and its restart policy/);
  t.is(warningsOf(['NONE']), '');
});

test('the summary of an update counts the old tasks that still run', (t) => {
  const ServiceStatus = { RunningTasks: 2, DesiredTasks: 2, CompletedTasks: 0 };
  const updating = { ServiceStatus, UpdateStatus: { State: 'updating' } };
  t.is(stateOf(REPLICATED, ['pending'], updating).text, '0/2 new tasks running, and 2 old ones');
  t.is(stateOf(REPLICATED, ['running'], updating).text, '1/2 new tasks running, and 1 old one');
  t.is(stateOf(REPLICATED, ['running', 'running'], updating).text, '2/2 tasks running');
});

test('a wait for the completion of a service that is always restarted fails', (t) => {
  const server = stateOf(REPLICATED, ['running', 'running']);
  const failureOf = (state: typeof server, until: 'completed' | 'healthy') =>
    withEndlessWait(state, [{ service: 'app', on: 'web', until }]).failure;
  t.regex(
    failureOf(server, 'completed') ?? '',
    /^app waits for it to complete, but it is restarted/,
  );
  t.is(failureOf(server, 'healthy'), undefined);
  t.is(failureOf(stateOf(JOB, ['running']), 'completed'), undefined);
});

test('a spec that has worked has a short monitor period, once its update has ended', (t) => {
  const stateIn = (State: string, hasWorked: boolean) =>
    stateOf(
      REPLICATED,
      ['running', 'running'],
      { UpdateStatus: { State } },
      { ReadyAt: '2026-01-03' },
      hasWorked,
    );
  t.like(stateIn('completed', true), { monitorMs: 1000, reached: { healthy: true } });
  t.like(stateIn('completed', false), { monitorMs: 5000, reached: { healthy: true } });
  for (const state of ['updating', 'rollback_started'])
    t.false(stateIn(state, true).reached.healthy);
});
