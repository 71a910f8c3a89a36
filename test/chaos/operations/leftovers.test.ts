import test from 'ava';
import { TASK_ID_LABEL } from '../../../shared/labels/names.ts';
import { type ClusterState, leftoversOf } from './leftovers.ts';
import { VOLUMES } from './stack.ts';

const NAMES = ['db', 'etcd', 'files', 'web'];
const task = (ID: string, ServiceID: string, State = 'running') => ({
  ID,
  ServiceID,
  DesiredState: 'running',
  Status: { State, Message: '' },
});
const container = (id: string, State = 'running') => ({
  Names: [id],
  State,
  Labels: { [TASK_ID_LABEL]: id },
});
const AT_REST = {
  nodes: [],
  maintenance: { Plan: { Kind: 'reboot', State: 'completed' } },
  releases: [{ Number: 1, State: 'failed' }],
  services: NAMES.map((Name) => ({
    ID: Name,
    Spec: { Name, Mode: { Replicated: { Replicas: 1 } } },
  })),
  tasks: [...NAMES.map((name) => task(name, name)), task('old', 'db', 'shutdown')],
  containers: NAMES.map((name) => container(name)),
  locations: [],
  volumes: {
    Warnings: [],
    Volumes: VOLUMES.flatMap((Name) =>
      ['current', 'outdated'].map((Copy) => ({ Name, Copy, Nodes: [] })),
    ),
  },
};

const leftovers = (changes: object) =>
  leftoversOf({ ...AT_REST, ...changes } as unknown as ClusterState, {
    nodes: 0,
    managers: 0,
  }).join('\n');

test('ended tasks, ended operations and outdated copies are not leftovers', (t) => {
  t.is(leftovers({}), '');
});

test('an unfinished operation is a leftover', (t) => {
  t.is(
    leftovers({ maintenance: { Plan: { Kind: 'reboot', State: 'stopped' } } }),
    'the reboot is stopped',
  );
  t.is(leftovers({ releases: [{ Number: 2, State: 'deploying' }] }), 'release 2 is deploying');
  const Move = { Phase: 'waiting', Problem: 'no space' };
  const locations = [{ Volume: 'data', Move, Waiting: '', LeftOn: [], PendingCleanups: [] }];
  t.is(leftovers({ locations }), 'the move of data is waiting: no space');
});

test('a surplus task, container or volume is a leftover', (t) => {
  t.regex(
    leftovers({ tasks: [...AT_REST.tasks, task('spare', 'db', 'ready')] }),
    /tasks of db: 2 instead of 1/,
  );
  t.regex(
    leftovers({ containers: [...AT_REST.containers, container('old')] }),
    /container old has no task/,
  );
  t.regex(
    leftovers({ containers: AT_REST.containers.with(0, container('db', 'paused')) }),
    /paused instead of running/,
  );
  const Volumes = [...AT_REST.volumes.Volumes, { Name: 'partial', Nodes: [{ Hostname: 'h1' }] }];
  t.is(leftovers({ volumes: { Warnings: [], Volumes } }), 'volume partial on h1 is unused');
});
