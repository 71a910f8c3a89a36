import test from 'ava';
import { slotData } from '../../../../manager/model/volumes/locations/slot-volumes.ts';
import { migrationEntry } from '../../../../manager/store/migration.ts';
import { CopyStart, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { mountedData } from '../../../../shared/migrations/format-3/copies/mounted-data.ts';
import { nodeFixture, serviceFixture } from '../../../support/objects.ts';
import { DATA, described, type OldState, on, pendingLeader, service, task } from './copies.ts';

const { FAILED, PENDING, REJECTED } = TaskState;
const db = service('db');
const web = service('web', 2);
const PATH = { type: 'bind', source: '/srv/./db/', target: '/data' };
const onPath = service('db', 1, [PATH]);
const ofDb = { oldServices: ['db'] };
const ofFirst = { oldServices: ['web'], oldReplicaServices: ['web'] };
const ofOther = { oldReplicaServices: ['web'] };
const left = (...nodeIds: string[]) => nodeIds.map((nodeId) => ({ nodeId, nodeName: nodeId }));
const cleanup = (kind: string, nodeId: string) => ({ kind, nodeId, copyId: 'other' });
const reader = service('reader', 2, [{ ...DATA, readOnly: true }]);
const shards = service('shards', 2, [{ ...DATA, source: 'data-{{.Task.Slot}}' }]);
const shard = (slot: number) => ({
  id: `data-${slot}`,
  volume: `data-${slot}`,
  oldServices: ['shards'],
});

const rejected = (nodeId: string, start: CopyStart) => ({
  ...task(onPath, 1, nodeId, undefined, REJECTED),
  localVolumes: { uses: [{ name: '/srv/db', copyId: nodeId, start, leftOn: '' }] },
});

const CASES: Record<string, readonly [state: OldState, ...copies: string[]]> = {
  'one replica': [
    { services: [db], tasks: [task(db, 1, 'h1', 'one')], records: [on('h1', ofDb)] },
    'data@h1 db.1',
  ],
  'a service without tasks, and a removed one': [
    {
      services: [service('db', 0)],
      records: [on('h1', ofDb), on('h2', { oldServices: ['gone'] })],
    },
    'data@h1 db.1',
    'data@h2 gone.1',
  ],
  'a copy that has moved before its task has started': [
    {
      services: [db],
      tasks: [task(db, 1, 'h1', 'one', FAILED)],
      records: [on('h2', { ...ofDb, isArriving: true, oldCleanups: [cleanup('retire', 'h1')] })],
    },
    'data@h1 OUTDATED for h2',
    'data@h2 db.1',
  ],
  "an operator's choice while the task still runs elsewhere": [
    {
      services: [db],
      tasks: [task(db, 1, 'h1', 'one')],
      records: [on('h2', { ...ofDb, oldAbandoned: [{ nodeId: 'h1', untilMs: 5 }] })],
    },
    'data@h1 ABANDONED for h2',
    'data@h2 db.1',
  ],
  'a volume that starts empty': [
    { services: [db], tasks: [task(db, 1, 'h1', 'one', FAILED)], records: [on('', ofDb)] },
    'data@ db.1',
  ],
  'failovers and an unfinished move': [
    {
      records: [
        on('h1', {
          oldLeft: left('h2', 'h3'),
          oldCleanups: [cleanup('check', 'h3'), cleanup('check', 'h4'), cleanup('discard', 'h4')],
        }),
      ],
    },
    'data@h1',
    'data@h2 LEFT for h1',
    'data@h3 UNCHECKED for h1',
    'data@h4 STAGED for h1',
    'data@h4 UNCHECKED for h1',
  ],
  'a copy that is both left and outdated': [
    {
      records: [
        on('h1', { oldLeft: left('h3') }),
        on('h2', { ...ofDb, oldCleanups: [cleanup('retire', 'h3')] }),
      ],
    },
    'data@h1',
    'data@h2 db.1',
    'data@h3 LEFT for h1',
  ],
  'separate copies, of which a scale-down has left one idle': [
    {
      services: [web],
      tasks: [task(web, 1, 'h2', 'per-node'), task(web, 2, 'h1', 'per-node', FAILED)],
      records: [on('h1', ofOther), on('h2', ofFirst), on('h3', ofOther)],
    },
    'data@h1 web.2',
    'data@h2 web.1',
    'data@h3 web.0',
  ],
  'separate copies without tasks': [
    { services: [service('web', 0)], records: [on('h1', ofOther), on('h2', ofFirst)] },
    'data@h1 web.0',
    'data@h2 web.1',
  ],
  'a replica whose history is gone': [
    {
      services: [web],
      tasks: [{ ...task(web, 2, '', undefined, PENDING), volumeNodeId: 'h2' }],
      records: [on('h1', ofFirst), on('h2', ofOther)],
    },
    'data@h1 web.1',
    'data@h2 web.2',
  ],
  'a replica that has left its copy': [
    {
      services: [web],
      tasks: [task(web, 1, 'h1', 'per-node'), task(web, 2, 'h3', 'per-node')],
      records: [
        on('h1', ofFirst),
        on('h2', ofOther),
        on('h3', { ...ofOther, oldLeft: left('h2') }),
      ],
    },
    'data@h1 web.1',
    'data@h2 LEFT for h3',
    'data@h3 web.2',
  ],
  'a left copy that another replica uses': [
    {
      services: [web],
      tasks: [task(web, 1, 'h1', 'per-node'), task(web, 2, 'h2', 'per-node')],
      records: [on('h1', ofFirst), on('h2', { ...ofOther, oldLeft: left('h1') })],
    },
    'data@h1 web.1',
    'data@h2 web.2',
  ],
  'a replica whose copy has moved': [
    {
      services: [web],
      tasks: [task(web, 1, 'h1', 'per-node'), task(web, 2, 'h2', 'per-node', FAILED)],
      records: [on('h1', ofFirst), on('h3', { ...ofOther, isArriving: true })],
    },
    'data@h1 web.1',
    'data@h3 web.2',
  ],
  'a recalled replica': [
    {
      services: [web],
      tasks: [task(web, 1, 'h1', 'per-node'), task(web, 2, 'h1', 'per-node')],
      records: [
        on('h1', ofOther),
        on('h2', { ...ofFirst, oldRecalled: [{ serviceId: 'web', slot: 2 }] }),
      ],
    },
    'data@h1 web.1',
    'data@h2 web.2',
  ],
  'replicas that share one copy': [
    {
      services: [web],
      tasks: [task(web, 1, 'h1', 'one'), task(web, 2, 'h1', 'one')],
      records: [on('h1', { oldServices: ['web'] })],
    },
    'data@h1 web.1 web.2',
  ],
  'names with a slot, of which one was scaled down': [
    {
      services: [shards],
      tasks: [task(shards, 1, 'h1', 'one'), task(shards, 2, '', undefined, PENDING)],
      records: [on('h1', shard(1)), on('h2', shard(2)), on('h3', shard(3))],
    },
    'data-1@h1 shards.1',
    'data-2@h2 shards.2',
    'data-3@h3 shards.0',
  ],
  'read-only replicas beside a writer': [
    {
      services: [db, reader],
      tasks: [
        task(reader, 1, 'h1'),
        task(reader, 2, 'h2'),
        task(reader, 3, 'h3', undefined, FAILED),
      ],
      records: [on('h1', ofDb)],
    },
    'data@h1 db.1 reader.1',
    'data@h2 reader.2',
  ],
  'replicas of a release that stored only their nodes': [
    {
      services: [service('web', 0)],
      records: [
        {
          id: 'data:data',
          identity: {
            name: 'data',
            oldHolders: ['h2', 'h3', 'removed'].map((nodeId) => ({ serviceId: 'web', nodeId })),
          },
        },
      ],
    },
    'data@h2 web.0',
    'data@h3 web.0',
  ],
  'a host path of a running task': [
    {
      services: [onPath],
      tasks: [task(onPath, 1, 'h2'), task(onPath, 1, 'h1', undefined, FAILED)],
    },
    '/srv/db@h2 db.1',
  ],
  'a host path of the last task that has started': [
    {
      services: [onPath],
      tasks: [
        { ...task(onPath, 1, 'h1', undefined, FAILED), sequence: 1 },
        { ...task(onPath, 1, 'h2', undefined, FAILED), sequence: 2 },
        { ...task(onPath, 1, 'h3', undefined, REJECTED), sequence: 3 },
      ],
    },
    '/srv/db@h2 db.1',
  ],
  'a host path whose history has only rejected tasks': [
    {
      services: [onPath],
      tasks: [rejected('h1', CopyStart.KEEP), rejected('h2', CopyStart.REUSE)],
    },
    '/srv/db@h1 db.1',
  ],
  'a host path that the service no longer mounts': [
    {
      services: [{ ...service('db', 1, []), previousSpec: onPath.spec }],
      tasks: [task(onPath, 1, 'h1', undefined, FAILED)],
    },
  ],
  'a host path on a file server': [
    {
      nodes: [
        nodeFixture({
          id: 'h1',
          description: { contents: { storage: [{ name: '/srv/db', content: 'disposable' }] } },
        }),
      ],
      services: [onPath],
      tasks: [task(onPath, 1, 'h1')],
    },
  ],
  'a cache and a global service': [
    {
      services: [
        service('db', 1, [DATA], { 'shoal.place-volume': 'ignore' }),
        serviceFixture({ id: 'web', spec: { ...web.spec, mode: { $case: 'global', value: {} } } }),
      ],
      tasks: [task(db, 1, 'h1'), task(web, 0, 'h1')],
    },
  ],
};

for (const [title, [state, ...copies]] of Object.entries(CASES)) {
  test(`the records of ${title}`, (t) => {
    const { store } = pendingLeader(state);
    const pending = [...store.sorted('location')];
    t.deepEqual(described(store), copies);
    store.apply(store.index + 1, migrationEntry(3));
    t.deepEqual([...store.sorted('location')], pending);
  });
}

test('a copy without a record is adopted only if a task is using it', (t) => {
  const startOf = (state: TaskState) =>
    Array.from(
      pendingLeader({ services: [db], tasks: [task(db, 1, 'h1', undefined, state)] }).store.all(
        'location',
      ),
      ({ start }) => start,
    );
  t.deepEqual([startOf(TaskState.RUNNING), startOf(FAILED)], [[CopyStart.ADOPT], [CopyStart.KEEP]]);
});

test('the other fields of a copy, an identity and a deletion are kept', (t) => {
  const move = { id: 'move', toNodeId: 'h2' };
  const fields = { start: CopyStart.EMPTY, move, moveError: 'full', wasReplicated: true };
  const oldHolders = ['h1', 'h2'].map((nodeId) => ({ serviceId: 'db', nodeId }));
  const identity = { name: 'data', stack: 'shop', retired: [{ source: 'old', nodeIds: ['h1'] }] };
  const deletion = { volume: 'data', atMs: 7, pending: [{ nodeId: 'h3' }] };
  const { store } = pendingLeader({
    records: [
      on('h1', { ...fields, oldLeft: left('h3', 'h4') }),
      { id: 'data:data', identity: { ...identity, oldHolders } },
      { id: 'deleted:data', deletion },
    ],
  });
  t.like(store.get('location', 'data//h1'), { ...fields, copyId: 'copy-h1', oldLeft: [] });
  t.like(store.get('location', 'former:data:h4'), { succession: { sequence: 1 } });
  t.like(store.get('location', 'former:data:h3'), { succession: { sequence: 2 } });
  t.like(store.get('location', 'data:data')?.identity, { ...identity, writerIds: ['db'] });
  t.like(store.get('location', 'deleted:data'), { deletion });
});

test('the migration records the same host paths as the leader', (t) => {
  const sources = `/ /etc /etc/app /etc/localtime /etc/ssl /etc/ssl/private /etc/ssl/certs/a /proc/1 /dev/kvm
    /home /opt/app /run/app /run/media/disk /var/run/docker.sock /srv/app.sock /tmp /tmp/app /var/log /var/log/app
    /var/lib /var/lib/mysql /var/lib/docker /var/lib/docker/volumes/a /lib/modules /usr/lib/x86_64-linux-gnu
    /usr/share /usr/share/fonts /usr/share/nginx/html /usr/src/linux-6 /usr/src/app /srv/../etc relative`;
  const targets = `/data /tmp /var/tmp /run/app /var/log/nginx /var/cache/app /app/logs /app/tmp/ /app/.cache
    /app/uploads/tmp /app/node_modules /var/lib/nginx /app/catalog /app/app.sock`;
  const mounts = [
    ...sources.split(/\s+/).map((source) => ({ ...PATH, source })),
    ...targets.split(/\s+/).map((target) => ({ ...PATH, target })),
    { ...PATH, readOnly: true },
    {
      ...DATA,
      volume: { driver: '', labels: {}, driverOptions: { o: 'bind', device: '/srv/db' } },
    },
    { ...DATA, volume: { driver: '', labels: {}, driverOptions: { type: 'nfs' } } },
  ];
  for (const mount of mounts) {
    const one = service('app', 1, [mount as typeof DATA]);
    t.deepEqual(
      [...mountedData(one, one.spec?.task, 1).keys()],
      slotData(one, one.spec?.task, 1).map(({ name }) => name),
      JSON.stringify(mount),
    );
  }
});
