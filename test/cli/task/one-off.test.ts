import test from 'ava';
import { UsageError } from '../../../cli/command-line/arguments.ts';
import { commandOf, variablesOf } from '../../../cli/task/one-off-request.ts';
import { oneOffResult } from '../../../cli/task/one-off-result.ts';
import type { TaskJson } from '../../../shared/docker/api/swarm.ts';

const resultOf = (DesiredState: string, State: string, Err = '') =>
  oneOffResult({ DesiredState, Status: { State, Err, Message: State } } as TaskJson);

test('commandOf() replaces the arguments, or also the entrypoint', (t) => {
  t.deepEqual(commandOf(undefined, ['ls']), { Command: [], Args: ['ls'] });
  t.deepEqual(commandOf('sh -c', ['ls']), { Command: ['sh', '-c'], Args: ['ls'] });
  t.deepEqual(commandOf('', ['ls', '/']), { Command: ['ls', '/'], Args: [] });
  for (const entrypoint of ['', 'a && b', '"open'])
    t.throws(() => commandOf(entrypoint, []), { instanceOf: UsageError });
});

test('variablesOf() takes missing values from the environment', (t) => {
  t.deepEqual(variablesOf(['A=', 'B', 'C'], { A: '1', B: '2' }), ['A=', 'B=2']);
});

test('oneOffResult() has an exit code only for a command that ran to its end', (t) => {
  t.like(resultOf('running', 'complete'), { kind: 'exited', exitCode: 0 });
  t.deepEqual(resultOf('shutdown', 'failed', 'task: non-zero exit (137): out of memory'), {
    kind: 'exited',
    exitCode: 137,
    cause: 'out of memory',
  });
  t.is(resultOf('running', 'running'), undefined);
  t.is(resultOf('remove', 'running'), undefined);
  t.like(resultOf('remove', 'shutdown'), { kind: 'failed' });
  t.like(resultOf('running', 'failed', 'no such file'), { kind: 'failed', reason: 'no such file' });
  t.like(resultOf('shutdown', 'running', 'its node is down'), { reason: 'its node is down' });
  t.like(oneOffResult(undefined), { kind: 'failed' });
});
