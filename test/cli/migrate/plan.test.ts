import test from 'ava';
import { canonical } from '../../../cli/migrate/canonical.ts';
import type { ServiceSpec } from '../../../cli/migrate/docker-types.ts';
import { stopped } from '../../../cli/migrate/marks.ts';
import { plan } from '../../../cli/migrate/plan.ts';
import { itemsOf, type Options, type VolumeJob } from '../../../cli/migrate/plan-types.ts';
import type { NewWorld, OldWorld } from '../../../cli/migrate/worlds.ts';
import {
  MIGRATE_COPY_LABEL,
  MIGRATE_SOURCE_LABEL,
  MIGRATE_STOPPED_LABEL,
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
} from './worlds.ts';

/** Returns `KIND NAME VERDICT` for each item of the plan, followed by its first note. */
function planned(
  old: Partial<OldWorld>,
  now: Partial<NewWorld> = {},
  options: Partial<Options> = {},
): string[] {
  const made = plan({ ...OLD, ...old }, { ...NEW, ...now }, { ...OPTIONS, ...options });
  return itemsOf(made).map(
    ({ kind, name, verdict, notes: [note] }) =>
      `${kind} ${name} ${verdict}${note === undefined ? '' : `: ${note}`}`,
  );
}

/** Returns the service as an earlier migration would have created it in Shoal. */
function taken(one: ReturnType<typeof service>, source?: string): NewWorld['services'][number] {
  const digest = source ?? OPTIONS.digest(canonical(one.Spec));
  const spec: ServiceSpec = { ...one.Spec, Labels: { [MIGRATE_SOURCE_LABEL]: digest } };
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
const dbWorld = {
  services: [db],
  hostsOf: new Map([['id-db', ['h1']]]),
  containers: [task('db', 'data')],
  volumes: [volume('data')],
};

for (const [title, old, now, options, expected] of [
  [
    'a service without ports runs on both sides',
    { services: [service('jobs')] },
    {},
    {},
    ['service jobs make: the old one runs on as well'],
  ],
  [
    'a published port is taken on hosts that both clusters have',
    { services: [web] },
    {},
    {},
    ['service web wait: the old one has port 80/tcp: use --stop-old, which stops it first'],
  ],
  [
    'and free with --stop-old',
    { services: [web] },
    {},
    STOP,
    ['service web make: the old one is stopped first'],
  ],
  [
    'and free on other hosts',
    { services: [web] },
    elsewhere,
    {},
    ['service web make: the old one runs on as well'],
  ],
  [
    'a service that stands still has no port',
    { services: [service('web', {}, { ...port(80), Mode: { Replicated: { Replicas: 0 } } })] },
    {},
    {},
    ['service web make'],
  ],
  [
    'one that is here with the same settings is left alone',
    { services: [web] },
    { services: [taken(web)] },
    {},
    ['service web there'],
  ],
  [
    'but the old one may still be stopped',
    { services: [web] },
    { services: [taken(web)] },
    STOP,
    ['service web stop: runs here: the old one is stopped'],
  ],
  [
    'one that has changed there is changed here',
    { services: [web] },
    { services: [taken(web, 'older')] },
    STOP,
    ['service web make: the old one is stopped first'],
  ],
  [
    'one that somebody else made here is left alone',
    { services: [web] },
    { services: [service('web')] },
    STOP,
    ['service web there: made without this command: left alone'],
  ],
  [
    'a job does not run again unasked',
    { services: [service('batch', {}, { Mode: { ReplicatedJob: {} } })] },
    {},
    {},
    ['service batch no: it is a job, and would run again: use --service batch if it may'],
  ],
  [
    'a job that is named does',
    { services: [service('batch', {}, { Mode: { ReplicatedJob: {} } }), web] },
    elsewhere,
    { only: ['batch'] },
    ['service batch make: the old one runs on as well'],
  ],
  [
    'a volume in use waits, and its service with it',
    dbWorld,
    {},
    {},
    [
      'volume data wait: in use by service db: use --stop-old, or --live for a copy whose files may not fit together',
      'service db wait: its volume data waits',
    ],
  ],
  [
    'a volume is copied once its service stands still',
    dbWorld,
    {},
    STOP,
    ['volume data make', 'service db make: the old one is stopped first'],
  ],
  [
    '--live copies it as it is',
    dbWorld,
    {},
    { live: true },
    [
      'volume data make: copied while service db may write: files may not fit together',
      'service db make: the old one runs on as well',
    ],
  ],
  [
    'a copy of a volume that rests is left alone',
    { volumes: [volume('data')] },
    {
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
      'volume data wait: in use by service db: use --stop-old, or --live for a copy whose files may not fit together',
      'service db wait: its volume data waits',
    ],
  ],
  [
    'a copy that was begun is made again',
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
    'a copy made while it was in use is replaced by one that fits together',
    dbWorld,
    {
      volumes: new Map([
        ['data', { labels: { [MIGRATE_COPY_LABEL]: 'in-use' }, isEmpty: false, isUsed: false }],
      ]),
    },
    STOP,
    [
      'volume data make: takes the place of an earlier copy',
      'service db make: the old one is stopped first',
    ],
  ],
  [
    'but not under containers that use it here',
    dbWorld,
    {
      volumes: new Map([
        ['data', { labels: { [MIGRATE_COPY_LABEL]: 'in-use' }, isEmpty: false, isUsed: true }],
      ]),
    },
    STOP,
    [
      'volume data wait: the old one has changed since it was copied: remove what uses the copy here',
      'service db wait: its volume data waits',
    ],
  ],
  [
    'a copy is made again when the old container was started since, though it stands still now',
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
      'volume data make: takes the place of an earlier copy',
      'container app make: is not started: the old one does not run',
    ],
  ],
  [
    'a volume that somebody else filled here is left alone',
    { volumes: [volume('data')] },
    { volumes: new Map([['data', { labels: {}, isEmpty: false, isUsed: false }]]) },
    {},
    ['volume data there'],
  ],
  [
    'volumes on other hosts are copied there: the old service is stopped for it',
    {
      ...dbWorld,
      nodes: [node('n1', 'h1'), node('n2', 'h2')],
      hostsOf: new Map([['id-db', ['h2']]]),
      containers: [],
      volumes: [],
    },
    {},
    STOP,
    ['service db stop: run this command on h2 for its volumes, then here with --volumes-copied'],
  ],
  [
    'and remembers where they are',
    {
      services: [{ ...db, Spec: stopped(db.Spec, ['h2']) }],
      nodes: [node('n1', 'h1'), node('n2', 'h2')],
    },
    { nodes: [node('x2', 'h2')] },
    { volumesCopied: true },
    ['service db make: stays on h2, where its volume is (a constraint is added)'],
  ],
  [
    'a network that cannot be keeps its services from coming',
    {
      networks: [network('front', { Id: 'net1', IPAM: { Driver: 'other' } })],
      services: [service('api', {}, { TaskTemplate: { Networks: [{ Target: 'net1' }] } })],
    },
    {},
    {},
    [
      'network front no: the IPAM driver "other" is not supported',
      'service api no: its network front cannot be taken over',
    ],
  ],
  [
    '--service takes what that one needs',
    {
      networks: [network('front', { Id: 'net1' }), network('back')],
      services: [service('api', {}, { TaskTemplate: { Networks: [{ Target: 'net1' }] } }), web],
      images: [WEB, { Id: 'sha256:x', RepoTags: ['other:1'], Size: 1 }],
    },
    {},
    { only: ['api'] },
    ['image web:1 make', 'network front make', 'service api make: the old one runs on as well'],
  ],
  [
    'a worker has containers, volumes and images alone',
    {
      role: 'worker',
      nodes: [],
      networks: [network('front')],
      containers: [task('db', 'data')],
      volumes: [volume('data')],
    },
    {},
    STOP,
    [
      'volume data wait: in use by service db: stop its service on a manager there, or --live for a copy whose files may not fit together',
    ],
  ],
  [
    'labels and availability go to the node of the same hostname',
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
      'node h2 wait: label a=b: no node here has this hostname yet; run this again then',
    ],
  ],
  [
    'containers of one host, and who is started with --rm',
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
      'container app make: the old one is stopped first',
      'container once no: it was started with --rm, and is gone once it stops: start it anew here',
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
  Partial<OldWorld>,
  Partial<NewWorld>,
  Partial<Options>,
  readonly string[],
])[]) {
  test(title, (t) => t.deepEqual(planned(old, now, options), [...expected]));
}

test('who shares a volume with one that goes on running waits, too', (t) => {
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

test('a volume remembers whom it was copied from', (t) => {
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

test('an unknown name is refused', (t) => {
  t.throws(() => planned({ services: [web] }, {}, { only: ['wbe'] }), { message: /wbe/ });
});

test('services on macvlan come after their configuration, together, and never beside the old ones', (t) => {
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
    'network lan make: each host needs its range: run this command there first',
    'service a wait: the old one has addresses on network lan: use --stop-old, which stops it first',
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
