import test from 'ava';
import { canonical } from '../../../cli/migrate/canonical.ts';
import { stoppedSpec } from '../../../cli/migrate/labels.ts';
import { serviceMember } from '../../../cli/migrate/members.ts';
import { plan } from '../../../cli/migrate/plan.ts';
import { itemsOf, type Options, type VolumeJob } from '../../../cli/migrate/plan-types.ts';
import type { DockerSnapshot, ShoalSnapshot } from '../../../cli/migrate/snapshots.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import {
  MIGRATE_COPY_LABEL,
  MIGRATE_SOURCE_LABEL,
  MIGRATE_STOPPED_LABEL,
  MIGRATE_VERIFIED_LABEL,
} from '../../../shared/labels/names.ts';
import {
  container,
  mounted,
  NEW,
  network,
  node,
  OLD,
  OPTIONS,
  port,
  service,
  volume,
  volumeMount,
  WEB,
} from './snapshots.ts';

/** Returns `KIND NAME VERDICT` for each item of the plan, followed by its first note. */
function planned(
  old: Partial<DockerSnapshot>,
  now: Partial<ShoalSnapshot> = {},
  options: Partial<Options> = {},
): string[] {
  const made = plan({ ...OLD, ...old }, { ...NEW, ...now }, { ...OPTIONS, ...options });
  return itemsOf(made).map(
    ({ kind, name, verdict, notes: [note] }) =>
      `${kind} ${name} ${verdict}${note === undefined ? '' : `: ${note}`}`,
  );
}

/** Returns the service as an earlier migration would have created it in Shoal. */
function taken(
  one: ReturnType<typeof service>,
  source?: string,
): ShoalSnapshot['services'][number] {
  const digest = source ?? OPTIONS.digest(canonical(one.Spec));
  const spec: ServiceSpecJson = { ...one.Spec, Labels: { [MIGRATE_SOURCE_LABEL]: digest } };
  return { ...one, ID: `new-${one.Spec.Name}`, Spec: spec };
}

const STOP = { stopOld: true };
const elsewhere = { hostname: 'x9', nodes: [node('x9', 'x9')] };
const web = service('web', {}, port(80));
const db = service('db', volumeMount('data'));
const task = (name: string, volumeName: string) =>
  container(`${name}.1.abc`, {
    ...mounted(volumeName),
    Config: {
      Image: 'web:1',
      Labels: { 'com.docker.swarm.task.id': 't', 'com.docker.swarm.service.name': name },
    },
  });
const STOPPED_AT_MS = 5_000;
const stoppedOnH2 = (one: ReturnType<typeof service>) => ({
  ...one,
  UpdatedAt: new Date(STOPPED_AT_MS).toISOString(),
  Spec: stoppedSpec(one.Spec, ['h2']),
});
const copyOnH2 = (name: string, atMs = STOPPED_AT_MS + 1, copy = 'whole') => ({
  name,
  hostname: 'h2',
  isExternal: false,
  labels: {
    [MIGRATE_COPY_LABEL]: copy,
    [MIGRATE_VERIFIED_LABEL]: JSON.stringify({ host: 'h2', digest: 'd', atMs }),
  },
});
const dbWorld = {
  services: [db],
  hostsOf: new Map([['id-db', ['h1']]]),
  containers: [task('db', 'data')],
  volumes: [volume('data')],
};

for (const [title, old, now, options, expected] of [
  [
    'a service without ports runs in both Docker and Shoal',
    { services: [service('jobs')] },
    {},
    {},
    ['service jobs make: also keeps running in Docker'],
  ],
  [
    'a service waits if its published port is in use on a host of both clusters',
    { services: [web] },
    {},
    {},
    ['service web wait: uses port 80/tcp in Docker: omit --no-stop-old'],
  ],
  [
    '--stop-old frees the published port of a service',
    { services: [web] },
    {},
    STOP,
    ['service web make: will be stopped in Docker first'],
  ],
  [
    'a published port does not conflict on different hosts',
    { services: [web] },
    elsewhere,
    {},
    ['service web make: also keeps running in Docker'],
  ],
  [
    'a service with zero replicas causes no port conflict',
    { services: [service('web', {}, { ...port(80), Mode: { Replicated: { Replicas: 0 } } })] },
    {},
    {},
    ['service web make'],
  ],
  [
    'an already migrated service with the same settings is skipped',
    { services: [web] },
    { services: [taken(web)] },
    {},
    ['service web there'],
  ],
  [
    '--stop-old stops the original of an already migrated service',
    { services: [web] },
    { services: [taken(web)] },
    STOP,
    ['service web stop: already runs in Shoal, and will be stopped in Docker'],
  ],
  [
    'a service that changed in Docker is updated in Shoal',
    { services: [web] },
    { services: [taken(web, 'older')] },
    STOP,
    ['service web make: will be stopped in Docker first'],
  ],
  [
    'a Shoal service that was not created by a migration is skipped',
    { services: [web] },
    { services: [service('web')] },
    STOP,
    ['service web there: already exists in Shoal and was not created by a migration: skipped'],
  ],
  [
    'a job is not migrated by default',
    { services: [service('batch', {}, { Mode: { ReplicatedJob: {} } })] },
    {},
    {},
    ['service batch no: migrating a job runs it again: to migrate it anyway, use --service batch'],
  ],
  [
    'a job that is named with --service is migrated',
    { services: [service('batch', {}, { Mode: { ReplicatedJob: {} } }), web] },
    elsewhere,
    { only: ['batch'] },
    ['service batch make: also keeps running in Docker'],
  ],
  [
    'a volume that is in use waits, and so does its service',
    dbWorld,
    {},
    {},
    [
      'volume data wait: in use by service db: omit --no-stop-old',
      'service db wait: the volume data cannot be copied yet',
    ],
  ],
  [
    'a volume is copied after its service is stopped',
    dbWorld,
    {},
    STOP,
    ['volume data make', 'service db make: will be stopped in Docker first'],
  ],
  [
    '--live copies a volume while it is in use, and starts no second writer',
    dbWorld,
    {},
    { live: true },
    [
      'volume data make: may be inconsistent, because service db can write to it during the copy',
      'service db wait: service db can write to volume data in Docker: omit --no-stop-old',
    ],
  ],
  [
    'an existing copy of an unused volume is kept',
    { volumes: [volume('data')] },
    {
      containers: [task('db', 'data')],
      volumes: new Map([
        ['data', { labels: { [MIGRATE_COPY_LABEL]: 'whole' }, isEmpty: false, isUsed: true }],
      ]),
    },
    STOP,
    ['volume data there'],
  ],
  [
    'after a rollback nothing starts on the outdated copy',
    dbWorld,
    {
      volumes: new Map([
        ['data', { labels: { [MIGRATE_COPY_LABEL]: 'whole' }, isEmpty: false, isUsed: false }],
      ]),
    },
    {},
    [
      'volume data wait: in use by service db: omit --no-stop-old',
      'service db wait: the volume data cannot be copied yet',
    ],
  ],
  [
    'an incomplete volume copy is repeated',
    { volumes: [volume('data')] },
    {
      volumes: new Map([
        ['data', { labels: { [MIGRATE_COPY_LABEL]: 'whole' }, isEmpty: true, isUsed: false }],
      ]),
    },
    {},
    ['volume data make'],
  ],
  [
    'a live copy of a volume is replaced by a consistent copy',
    dbWorld,
    {
      volumes: new Map([
        ['data', { labels: { [MIGRATE_COPY_LABEL]: 'in-use' }, isEmpty: false, isUsed: false }],
      ]),
    },
    STOP,
    [
      'volume data make: replaces an earlier copy, or fails if that copy was modified',
      'service db make: will be stopped in Docker first',
    ],
  ],
  [
    'a live copy is not replaced while Shoal containers use it',
    dbWorld,
    {
      volumes: new Map([
        ['data', { labels: { [MIGRATE_COPY_LABEL]: 'in-use' }, isEmpty: false, isUsed: true }],
      ]),
    },
    STOP,
    [
      'volume data wait: changed in Docker since it was copied: remove the Shoal containers that use the outdated copy',
      'service db wait: the volume data cannot be copied yet',
    ],
  ],
  [
    'a volume is copied again if its stopped container has run since the last copy',
    {
      role: 'alone',
      images: [WEB],
      containers: [
        container('app', {
          State: { Running: false, StartedAt: '2026-01-02T00:00:00Z' },
          ...mounted('data'),
        }),
      ],
      volumes: [volume('data')],
    },
    {
      images: new Set(['web:1', 'sha256:web']),
      volumes: new Map([
        [
          'data',
          {
            labels: { [MIGRATE_COPY_LABEL]: 'whole' },
            isEmpty: false,
            isUsed: false,
            createdAt: '2026-01-01T00:00:00Z',
          },
        ],
      ]),
    },
    {},
    [
      'image web:1 there',
      'volume data make: replaces an earlier copy, or fails if that copy was modified',
      'container app make: will not be started, because it is not running in Docker',
    ],
  ],
  [
    'a service is stopped so that its volumes can be copied on other hosts',
    {
      ...dbWorld,
      nodes: [node('n1', 'h1'), node('n2', 'h2')],
      hostsOf: new Map([['id-db', ['h2']]]),
      containers: [],
      volumes: [],
    },
    {},
    STOP,
    [
      'service db stop: run this command on h2 to copy its volumes, then on this host with --volumes-copied',
    ],
  ],
  [
    '--volumes-copied pins a stopped service to the host that has its volumes',
    {
      services: [stoppedOnH2(db)],
      nodes: [node('n1', 'h1'), node('n2', 'h2')],
    },
    { nodes: [node('x2', 'h2')], nodeVolumes: [copyOnH2('data')] },
    { volumesCopied: true },
    ['service db make: a constraint is added to pin the service to h2, which has its volume'],
  ],
  [
    'an unsupported network blocks the migration of its services',
    {
      networks: [network('front', { Id: 'net1', IPAM: { Driver: 'other' } })],
      services: [service('api', {}, { TaskTemplate: { Networks: [{ Target: 'net1' }] } })],
    },
    {},
    {},
    [
      'network front no: the IPAM driver "other" is not supported',
      'service api no: the required network front cannot be migrated',
    ],
  ],
  [
    '--service migrates only that service and its dependencies',
    {
      networks: [network('front', { Id: 'net1' }), network('back')],
      services: [service('api', {}, { TaskTemplate: { Networks: [{ Target: 'net1' }] } }), web],
      images: [WEB, { Id: 'sha256:x', RepoTags: ['other:1'], Size: 1 }],
    },
    {},
    { only: ['api'] },
    ['image web:1 make', 'network front make', 'service api make: also keeps running in Docker'],
  ],
  [
    'the plan for a worker includes only containers, volumes and images',
    {
      role: 'worker',
      nodes: [],
      networks: [network('front')],
      containers: [task('db', 'data')],
      volumes: [volume('data')],
    },
    {},
    STOP,
    ['volume data wait: in use by service db: stop the service on a Docker manager'],
  ],
  [
    'labels and availability are copied to the node with the same hostname',
    {
      nodes: [
        node('n1', 'h1', { Labels: { disk: 'ssd' }, Availability: 'drain' }),
        node('n2', 'h2', { Labels: { a: 'b' } }),
      ],
    },
    {},
    {},
    [
      'node h1 make: label disk=ssd, availability drain',
      'node h2 wait: label a=b: no Shoal node has this hostname; run this command again after the node joins',
    ],
  ],
  [
    'standalone containers are migrated unless they were started with --rm',
    {
      role: 'alone',
      nodes: [],
      images: [WEB],
      containers: [container('app'), container('once', {}, { AutoRemove: true })],
    },
    { isManager: false },
    STOP,
    [
      'image web:1 make',
      'container app make: will be stopped in Docker first',
      'container once no: the container was started with --rm, so Docker removes it when it stops: recreate it manually in Shoal',
    ],
  ],
  [
    'a container that was stopped for its volume starts in the next run, too',
    {
      role: 'alone',
      images: [WEB],
      containers: [container('app', { State: { Running: false }, ...mounted('data') })],
      volumes: [volume('data')],
    },
    {
      images: new Set(['web:1', 'sha256:web']),
      volumes: new Map([
        ['data', { labels: { [MIGRATE_STOPPED_LABEL]: 'app' }, isEmpty: true, isUsed: false }],
      ]),
    },
    {},
    ['image web:1 there', 'volume data make', 'container app make'],
  ],
] as const satisfies readonly (readonly [
  string,
  Partial<DockerSnapshot>,
  Partial<ShoalSnapshot>,
  Partial<Options>,
  readonly string[],
])[]) {
  test(title, (t) => t.deepEqual(planned(old, now, options), [...expected]));
}

test('a container waits if it shares a volume with a container that keeps running in Docker', (t) => {
  const old = {
    role: 'alone',
    images: [WEB],
    containers: [
      container('stays', mounted('a'), { AutoRemove: true }),
      container('both', {
        Mounts: [...mounted('a').Mounts, { Type: 'volume', Name: 'b', Destination: '/b' }],
      }),
      container('last', mounted('b')),
    ],
    volumes: [volume('a'), volume('b')],
  } as const;
  const verdicts = planned(old, {}, STOP).map((line) => line.split(':')[0]);
  t.deepEqual(verdicts.slice(-5), [
    'volume a wait',
    'volume b wait',
    'container stays no',
    'container both wait',
    'container last wait',
  ]);
});

test('a copied volume is labeled with the container that was stopped for the copy', (t) => {
  const old = {
    ...OLD,
    containers: [container('app', mounted('data'))],
    volumes: [volume('data')],
    images: [WEB],
  };
  const [group] = plan(old, NEW, { ...OPTIONS, ...STOP }).groups;
  const job = group?.volumes[0]?.job as VolumeJob;
  t.deepEqual(job.spec.Labels, { [MIGRATE_COPY_LABEL]: 'whole', [MIGRATE_STOPPED_LABEL]: 'app' });
});

test('the migration plan rejects an unknown name', (t) => {
  t.throws(() => planned({ services: [web] }, {}, { only: ['wbe'] }), { message: /wbe/ });
});

test('macvlan services migrate together, after their config network and after the old ones stop', (t) => {
  const TaskTemplate = { Networks: [{ Target: 'lan' }] };
  const old = {
    services: ['a', 'b'].map((name) => service(name, {}, { TaskTemplate })),
    networks: [
      network('lan', { Driver: 'macvlan', ConfigFrom: { Network: 'range' } }),
      network('range', { Driver: 'null', Scope: 'local', ConfigOnly: true }),
    ],
  };
  t.deepEqual(planned(old, {}, { only: ['a'] }), [
    'network range make',
    'network lan make: requires the configuration network range on every host: run this command on each host first',
    'service a wait: uses addresses on network lan in Docker: omit --no-stop-old',
  ]);
  const { groups, networks } = plan({ ...OLD, ...old }, NEW, { ...OPTIONS, ...STOP });
  t.deepEqual(
    groups.map(({ services }) => services.length),
    [2],
  );
  t.like(networks, [
    { job: { body: { ConfigOnly: true } } },
    { job: { body: { Scope: 'swarm', ConfigFrom: { Network: 'range' } } } },
  ]);
});

for (const [title, state] of [
  ['has files', { isEmpty: false, isUsed: false }],
  ['is in use', { isEmpty: true, isUsed: true }],
] as const) {
  test(`a Shoal volume that is not a copy and ${title} is used only on request`, (t) => {
    const now = { volumes: new Map([['data', { labels: {}, ...state }]]) };
    for (const options of [STOP, { live: true }, { ...STOP, volumesCopied: true }]) {
      t.regex(planned(dbWorld, now, options).join(), /^volume data wait: .*,service db wait/);
    }
    const confirmed = { ...STOP, volumesCopied: true, only: ['db'] };
    t.regex(planned(dbWorld, now, confirmed).join(), /data there: .*not copied,service db make/);
    t.regex(planned(dbWorld, { ...now, services: [taken(db)] }, STOP).join(), /service db stop/);
  });
}

test('a workload that writes to a bind does not run in both Docker and Shoal', (t) => {
  const verdicts = (Source: string, RW: boolean, now = {}, options = {}) => {
    const bind = { Type: 'bind', Source };
    const old = {
      images: [WEB],
      services: [service('db', { Mounts: [{ ...bind, Target: '/d', ReadOnly: !RW }] })],
      containers: [container('app', { Mounts: [{ ...bind, Destination: '/d', RW }] })],
    };
    return planned(old, now, options)
      .slice(1)
      .map((line) => line.split(':')[0]);
  };
  const migrated = ['service db make', 'container app make'];
  t.deepEqual(verdicts('/srv/db', true), ['service db wait', 'container app wait']);
  t.deepEqual(verdicts('/srv/db', true, {}, STOP), migrated);
  t.deepEqual(verdicts('/srv/db', true, elsewhere), ['service db wait', 'container app wait']);
  t.deepEqual(verdicts('/srv/db', false), migrated);
  t.deepEqual(verdicts('/var/run/docker.sock', true), migrated);
});

test('a service without tasks waits until the host of its volume is known', (t) => {
  const nodes = [node('n1', 'h1'), node('n2', 'h2')];
  const idle = (Constraints: string[], options: Partial<Options> = {}, old = { nodes }) => {
    const spec = {
      Mode: { Replicated: { Replicas: 0 } },
      TaskTemplate: { Placement: { Constraints } },
    };
    const services = [service('db', volumeMount('data'), spec)];
    return planned({ ...old, services }, { nodes }, options).at(-1) ?? '';
  };
  t.regex(idle([]), /db wait: has no tasks/);
  t.regex(idle([], { volumesCopied: true }), /db wait: has no tasks/);
  t.regex(idle([], { volumesCopied: true, only: ['db'] }), /db make: .*constraint/);
  t.regex(idle(['node.hostname == H2']), /db wait: run this command on h2/);
  t.regex(idle(['node.id==n2']), /db wait: run this command on h2/);
  t.regex(idle(['node.id==n2'], { volumesCopied: true }), /db wait: .* has no copy from h2/);
  t.is(idle(['node.hostname==h1']), 'service db make');
  t.is(
    idle([], {}, { nodes: nodes.slice(0, 1) }),
    'service db make: a constraint is added to pin the service to h1, which has its volume',
  );
});

test('--volumes-copied starts a service only with a current copy from each host', (t) => {
  const nodes = [node('n1', 'h1'), node('n2', 'h2')];
  const verdict = (
    nodeVolumes: ShoalSnapshot['nodeVolumes'],
    one = stoppedOnH2(db),
    only: string[] = [],
  ) => {
    const old = { nodes, services: [one], hostsOf: new Map([['id-db', ['h2']]]) };
    const lines = planned(old, { nodes, nodeVolumes }, { ...STOP, volumesCopied: true, only });
    return lines.at(-1)?.split(/[ :]/)[2];
  };
  const copy = copyOnH2('data');
  t.is(verdict([copy]), 'make');
  t.is(verdict([]), 'wait');
  t.is(verdict([], undefined, ['db']), 'wait');
  t.is(verdict([copyOnH2('data', STOPPED_AT_MS - 1)]), 'wait', 'copied before the stop');
  t.is(verdict([copyOnH2('data', undefined, 'in-use')]), 'wait');
  t.is(verdict([{ ...copy, labels: { [MIGRATE_COPY_LABEL]: 'whole' } }]), 'wait', 'interrupted');
  t.is(verdict([{ ...copy, labels: {} }]), 'wait');
  t.is(verdict([{ ...copy, labels: {} }], undefined, ['db']), 'make');
  t.is(verdict([copy], { ...stoppedOnH2(db), Spec: db.Spec }), 'stop', 'the original still runs');
  const slots = stoppedOnH2(service('db', volumeMount('data-{{.Task.Slot}}')));
  t.is(verdict([copyOnH2('data-1')], slots), 'wait');
  t.is(verdict([copyOnH2('data-1'), copyOnH2('data-2')], slots), 'make');
});

const NFS = { type: 'nfs', o: 'addr=192.0.2.1', device: ':/export/db' };
for (const [title, Driver, options] of [
  ['a plugin volume', 'rexray', {}],
  ['an NFS volume', 'local', NFS],
  ['a block device', 'local', { type: 'ext4', device: '/dev/sdb' }],
  ['a volume that binds a host path', 'local', { type: 'none', o: 'bind', device: '/srv/db' }],
] as const) {
  test(`${title} is never written by both Docker and Shoal`, (t) => {
    const VolumeOptions = { DriverConfig: { Name: Driver, Options: options } };
    const Mounts = [{ Type: 'volume', Source: 'data', Target: '/data', VolumeOptions }];
    const verdicts = (old: Partial<DockerSnapshot>, chosen: Partial<Options>) =>
      planned(
        { images: [WEB], volumes: [volume('data', { Driver, Options: options })], ...old },
        {},
        chosen,
      )
        .filter((line) => /^(service|container)/.test(line))
        .map((line) => line.split(':')[0]);
    const services = [service('db', { Mounts })];
    const containers = [container('app', mounted('data'))];
    t.deepEqual(verdicts({ services, volumes: [] }, {}), ['service db wait']);
    t.deepEqual(verdicts({ services: [db] }, { live: true }), ['service db wait']);
    t.deepEqual(verdicts({ containers }, {}), ['container app wait']);
    const both = { services, containers };
    t.deepEqual(verdicts(both, STOP), ['service db make', 'container app make']);
    t.deepEqual(verdicts(both, { ...STOP, only: ['db'] }), ['service db wait']);
    t.deepEqual(verdicts(both, { ...STOP, only: ['app'] }), ['container app wait']);
    const withStopped = (Name: string) => {
      const State = { Running: false, Status: 'exited', ExitCode: 137 };
      const app = container('app', { State, ...mounted('data') }, { RestartPolicy: { Name } });
      return verdicts({ services, containers: [app] }, { ...STOP, only: ['db'] }).join();
    };
    for (const policy of ['always', 'on-failure']) t.is(withStopped(policy), 'service db wait');
    for (const policy of ['no', 'unless-stopped']) t.is(withStopped(policy), 'service db make');
  });
}

test('a container with a disk does not run in both Docker and Shoal', (t) => {
  const verdict = (PathOnHost: string) =>
    planned({
      images: [WEB],
      containers: [container('app', {}, { Devices: [{ PathOnHost }] })],
    }).join();
  t.regex(verdict('/dev/nvme0n1p2'), /app wait: container app can write to device/);
  t.regex(verdict('/dev/dri/card0'), /app make/);
});

test('workloads that write to nested paths or exports migrate together', (t) => {
  const bind = (Source: string) => ({ Mounts: [{ Type: 'bind', Source, Destination: '/d' }] });
  const old = {
    ...OLD,
    images: [WEB],
    volumes: [
      volume('one', { Options: NFS }),
      volume('two', { Options: { type: 'nfs', device: 'files:/export' } }),
    ],
    containers: [
      container('a', bind('/srv/db')),
      container('b', bind('/srv/db/wal/')),
      container('c', bind('/srv/db2')),
      container('d', mounted('one')),
      container('e', mounted('two')),
    ],
  };
  const { groups } = plan(old, NEW, { ...OPTIONS, ...STOP });
  t.deepEqual(
    groups.map(({ containers }) => containers.map(({ name }) => name).join('')),
    ['ab', 'c', 'de'],
  );
  t.regex(
    planned(old, {}, { ...STOP, only: ['a'] }).join(),
    /a wait: container b can write to host path \/srv\/db in/,
  );
});

test('a service that was started again in Docker after its migration is stopped again', (t) => {
  const Spec = { ...stoppedSpec(web.Spec, []), Mode: web.Spec.Mode };
  t.deepEqual(planned({ services: [{ ...web, Spec }] }, {}, STOP), [
    'service web make: will be stopped in Docker first',
  ]);
  t.deepEqual(stoppedSpec(Spec, []).Mode, { Replicated: { Replicas: 0 } });
});

const nodesOf = (...names: string[]) => names.map((name) => node(name, name));
const labelled = service('db', volumeMount('data'), {
  TaskTemplate: { Placement: { Constraints: ['node.labels.disk==ssd'] } },
});
const global = service('db', volumeMount('data'), { Mode: { Global: {} } });
for (const [title, one, docker, shoal, pinnedTo] of [
  ['from one node to one', db, ['h1'], ['h1'], undefined],
  ['from one node to several', db, ['h1'], ['h1', 'h2'], 'h1'],
  ['from one node to other hosts', db, ['h1'], ['x1', 'x2'], 'x1'],
  ['from several nodes to other hosts', db, ['h1', 'h2'], ['x1', 'x2'], 'x1'],
  ['to another host of both clusters', db, ['h1', 'h2'], ['h2', 'h1'], 'h2'],
  ['with a constraint on a label', labelled, ['h1', 'h2'], ['h1', 'h2'], 'h1'],
  ['in global mode', global, ['h1'], ['h1', 'h2'], undefined],
] as const) {
  test(`a service that migrates ${title} runs where its volume is copied to`, (t) => {
    const old = { ...OLD, ...dbWorld, services: [one], nodes: nodesOf(...docker) };
    const now = { ...NEW, hostname: shoal[0], nodes: nodesOf(...shoal) };
    const { Placement } = serviceMember(one, old, now, OPTIONS).converted.body.TaskTemplate;
    t.is(Placement?.Constraints?.at(-1), pinnedTo && `node.hostname==${pinnedTo}`);
  });
}
