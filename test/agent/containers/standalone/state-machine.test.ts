import test from 'ava';
import {
  type ExitPolicy,
  INITIAL_STATE,
  isIdle,
  type LifecycleEvent,
  type LifecycleState,
  step,
} from '../../../../agent/containers/standalone/state-machine.ts';
import { containerConfig } from '../../../support/container-config.ts';

const config = containerConfig('');
const NEVER: ExitPolicy = {
  autoRemove: false,
  restartPolicy: { name: 'no', maximumRetryCount: 0 },
  restartCount: 0,
  stopped: false,
};
const ALWAYS: ExitPolicy = { ...NEVER, restartPolicy: { name: 'always', maximumRetryCount: 0 } };
const REMOVE: ExitPolicy = { ...NEVER, autoRemove: true };
const STOPPED: ExitPolicy = { ...ALWAYS, stopped: true };

const restart = (id: number, isDaemonStart = false) => ({
  restart: { id, isDaemonStart },
  lastRestartId: id,
});
const BACKOFF = { ...restart(2), lastDelayMs: 100 };
const NO_RESTART = { restart: undefined };
const found = (policy: ExitPolicy) => ({ kind: 'found-stopped', policy, exitCode: 1 }) as const;
const finished = (policy: ExitPolicy) =>
  ({ kind: 'run-finished', policy, exitCode: 1, ranMs: 5 }) as const;

type Row = readonly [
  title: string,
  from: Partial<LifecycleState>,
  event: LifecycleEvent,
  change: Partial<LifecycleState>,
  /** The effects and then the operation. */
  actions: string,
];

const TRANSITIONS: readonly Row[] = [
  [
    'adopts a running container',
    {},
    { kind: 'found-running', config },
    { phase: 'running' },
    'start-health-checks',
  ],
  ['removes a leftover --rm container', {}, found(REMOVE), {}, 'remove'],
  ['leaves a container without a policy stopped', {}, found(NEVER), {}, ''],
  ['clears a manual stop for "always" at startup', {}, found(STOPPED), {}, 'clear-stop'],
  ['schedules a start at startup', {}, { kind: 'stop-cleared' }, restart(1, true), 'set-timer'],
  [
    'stops all activity with the daemon',
    {},
    { kind: 'daemon-stopping' },
    { isDaemonStopping: true },
    'cancel-timer stop-health-checks',
  ],
  [
    'resets the backoff on a manual start',
    BACKOFF,
    { kind: 'start-requested' },
    { ...NO_RESTART, lastDelayMs: 0 },
    'cancel-timer start',
  ],
  [
    'checks a started container',
    {},
    { kind: 'started', config },
    { phase: 'running' },
    'start-health-checks',
  ],
  [
    'detaches after a failed start',
    {},
    { kind: 'start-failed', config, mayBeRunning: false },
    {},
    'detach',
  ],
  [
    'keeps the networks if a start may have succeeded',
    {},
    { kind: 'start-failed', config, mayBeRunning: true },
    { phase: 'unknown' },
    '',
  ],
  ...(['running', 'unknown', 'detaching'] as const).map(
    (phase): Row => [
      `detaches after an exit in phase ${phase}`,
      { phase },
      { kind: 'exited', config },
      { phase: 'detaching' },
      'stop-health-checks detach',
    ],
  ),
  ['handles an exit only once', {}, { kind: 'exited', config }, {}, ''],
  ['completes an exit', { phase: 'detaching' }, { kind: 'detached' }, { phase: 'stopped' }, ''],
  [
    'keeps an unhandled exit when a failed start detaches',
    { phase: 'unknown' },
    { kind: 'detached' },
    {},
    '',
  ],
  ['removes a --rm container after its run', {}, finished(REMOVE), {}, 'remove'],
  [
    'schedules a restart after a run',
    {},
    finished(ALWAYS),
    { ...restart(1), lastDelayMs: 100 },
    'set-timer',
  ],
  ['does not restart without a policy', {}, finished(NEVER), {}, ''],
  ['does not restart after a manual stop', {}, finished(STOPPED), {}, ''],
  ['does not restart while suspended', { suspensions: 1 }, finished(ALWAYS), {}, ''],
  ['does not remove while suspended', { suspensions: 1 }, finished(REMOVE), {}, ''],
  ['does not remove while the daemon stops', { isDaemonStopping: true }, finished(REMOVE), {}, ''],
  ['performs a due restart', BACKOFF, { kind: 'restart-due', id: 2 }, {}, 'restart'],
  ['ignores the timer of a replaced restart', BACKOFF, { kind: 'restart-due', id: 1 }, {}, ''],
  [
    'ignores the timer while the daemon stops',
    { ...BACKOFF, isDaemonStopping: true },
    { kind: 'restart-due', id: 2 },
    {},
    '',
  ],
  [
    'doubles the delay after a failed restart',
    BACKOFF,
    { kind: 'restart-failed', id: 2, policy: ALWAYS },
    { ...restart(3), lastDelayMs: 200 },
    'set-timer',
  ],
  [
    'gives up after a failed restart if the policy does',
    BACKOFF,
    { kind: 'restart-failed', id: 2, policy: NEVER },
    NO_RESTART,
    '',
  ],
  [
    'does not retry a cancelled restart',
    {},
    { kind: 'restart-failed', id: 2, policy: ALWAYS },
    {},
    '',
  ],
  ['completes a restart', BACKOFF, { kind: 'restart-finished', id: 2 }, NO_RESTART, ''],
  ['keeps a newer restart', BACKOFF, { kind: 'restart-finished', id: 1 }, {}, ''],
  ['cancels a restart', BACKOFF, { kind: 'restart-cancelled' }, NO_RESTART, 'cancel-timer'],
  [
    'suspends the policy',
    BACKOFF,
    { kind: 'policy-suspended' },
    { ...NO_RESTART, suspensions: 1 },
    'cancel-timer',
  ],
  [
    'counts overlapping suspensions',
    { suspensions: 2 },
    { kind: 'policy-resumed' },
    { suspensions: 1 },
    '',
  ],
];

for (const [title, from, event, change, actions] of TRANSITIONS) {
  test(`step() ${title}`, (t) => {
    const { state, effects = [], operation } = step({ ...INITIAL_STATE, ...from }, event);
    t.deepEqual(state, { ...INITIAL_STATE, ...from, ...change });
    t.is([...effects, operation].flatMap((action) => action?.kind ?? []).join(' '), actions);
  });
}

test('isIdle() is false while an exit is unhandled or a restart is pending', (t) => {
  t.true(isIdle(INITIAL_STATE));
  t.false(isIdle({ ...INITIAL_STATE, phase: 'unknown' }));
  t.false(isIdle({ ...INITIAL_STATE, ...BACKOFF }));
});
