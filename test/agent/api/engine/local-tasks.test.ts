import { Readable } from 'node:stream';
import test from 'ava';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import type { LocalTasksJson } from '../../../../shared/docker/api/local-tasks.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { httpJson } from '../../../support/engine-http.ts';

test('GET /local-tasks returns only the tasks in the scope of the caller', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const local = async (Name: string, current: string, assigned: string) => {
    const spec = {
      Name,
      Labels: { team: current },
      TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
    };
    await httpJson(host.socketPath, 'POST', '/services/create', spec);
    const serviceId = host.store.byName('service', Name)?.id ?? '';
    const task = Task.fromPartial({
      serviceId,
      serviceName: Name,
      serviceLabels: { team: assigned },
      slot: 1,
    });
    return { task, status: undefined, hasRunner: false };
  };
  const tasks = [
    await local('own', 'a', 'a'),
    await local('other', 'b', 'b'),
    await local('given', 'b', 'a'),
  ];
  host.observer = { ...host.observer, tasks: () => tasks };
  host.consensus.barrierError = new ShoalError('unavailable', 'no leader');
  const namesFor = async (scope: Caller['scope']) => {
    const { reply } = await host.dispatch({
      caller: { ...SOCKET_CALLER, role: 'viewer', mayUseHosts: false, scope },
      method: 'GET',
      target: '/local-tasks',
      headers: {},
      body: () => Readable.from([]),
      signal: new AbortController().signal,
      hold: () => undefined,
    });
    return reply.kind === 'json' && (reply.body as LocalTasksJson).Tasks.map(({ Name }) => Name);
  };
  const team = [{ prefixes: [], labels: ['team=a'] }];
  t.deepEqual(await namesFor([]), ['own.1', 'other.1', 'given.1']);
  t.deepEqual(await namesFor(team), ['own.1']);
  host.localStatus = { ...host.localStatus, isManager: false };
  t.deepEqual(await namesFor(team), ['own.1', 'given.1']);
  t.deepEqual(await namesFor([{ prefixes: ['ot'], labels: [] }]), ['other.1']);
});
