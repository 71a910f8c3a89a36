import { EventEmitter } from 'node:events';
import test from 'ava';
import { UsageError } from '../../../cli/command-line/arguments.ts';
import type { Engine } from '../../../cli/engine/io/engine.ts';
import { Interruption } from '../../../cli/task/io/interruption.ts';
import { isReplicaCommand } from '../../../cli/task/io/replica-command.ts';
import { commandOf, updateWarning, variablesOf } from '../../../cli/task/one-off-request.ts';
import { oneOffResult } from '../../../cli/task/one-off-result.ts';
import type { ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import { partialFake } from '../../support/partial-fake.ts';
import { errorJson } from '../../support/status-json.ts';

const resultOf = (DesiredState: string, State: string, Err = '') =>
  oneOffResult({ DesiredState, Status: { State, ...errorJson(Err), Message: State } } as TaskJson);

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

test('updateWarning() reports an update that has not finished', (t) => {
  const warningFor = (State: string) =>
    updateWarning({ Spec: { Name: 'web' }, UpdateStatus: { State } } as ServiceJson);
  t.regex(warningFor('paused') ?? '', /update of web is paused: .* has the new version/);
  t.regex(warningFor('updating') ?? '', /is in progress/);
  t.is(warningFor('completed'), undefined);
});

test('a closed pipe stops the task once, instead of leaving it to its lease', (t) => {
  const output = new EventEmitter();
  let stops = 0;
  const interruption = new Interruption(() => void stops++, [output]);
  t.teardown(() => interruption.close());
  const error = Object.assign(new Error('write EPIPE'), { code: 'EPIPE' });
  output.emit('error', error);
  output.emit('error', error);
  t.deepEqual([stops, interruption.exitCode, interruption.signal.aborted], [1, 141, true]);
});

test("isReplicaCommand() finds the default command of an image in a replica's container", async (t) => {
  const Status = { State: 'running', ContainerStatus: { ContainerID: 'c1' } };
  const Config = { Entrypoint: ['/start'], Cmd: ['server'] };
  const engine = partialFake<Engine>({
    get: async <T>(path: string) => (path === '/tasks' ? [{ Status }] : { Config }) as T,
  });
  const check = (Args: string[], ReadOnly = false) => {
    const ContainerSpec = { Mounts: [{ Type: 'volume', ReadOnly }] };
    const service = { ID: 'db', Spec: { TaskTemplate: { ContainerSpec } } };
    return isReplicaCommand(engine, service as unknown as ServiceJson, { Command: [], Args });
  };
  t.true(await check(['server', '--port', '81']));
  t.false(await check(['client']));
  t.false(await check(['server'], true));
});
