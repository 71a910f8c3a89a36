// Checks every flag of `docker service create` and `docker service update`, either by its effect in a task or in the
// stored spec.
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import { type Host, IMAGE, TestCluster, until } from './support/cluster.ts';
import {
  ADDED,
  type Checks,
  CREATE,
  CREATE_ARGS,
  CREATED,
  container,
  FILES,
  limit,
  MOUNT_SHARED,
  metConstraints,
  PUBLISHED,
  REFUSED,
  REMOVED,
  SHARED,
  VALUES,
  writeFiles,
} from './tables/service-flags.ts';

const cluster = new TestCluster('e2e-sfl');
const FOLDER = `${process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local'}/${cluster.name}`;
let host: Host;
test.before(async () => {
  writeFiles();
  mkdirSync(FOLDER, { recursive: true });
  writeFileSync(
    `${FOLDER}/daemon.json`,
    '{"node-generic-resources": ["SEAT=4"], "labels": ["secure=true"]}',
  );
  writeFileSync(`${FOLDER}/shoald.args`, `--config-file\n${FOLDER}/daemon.json\n`);
  await cluster.up(1, 1);
  host = cluster.host(1);
  const { code, stderr } = await cluster.exec(host, 'sh', '-ec', MOUNT_SHARED);
  if (code !== 0) throw new Error(stderr);
  await cluster.ok(host, 'network create -d overlay flags-net');
  await cluster.ok(host, 'network create -d overlay flags-other');
  for (const kind of ['secret', 'config']) {
    for (const name of ['one', 'two'])
      await cluster.ok(host, `${kind} create ${name} ${FILES}/note`);
  }
});
test.after.always(async () => {
  await cluster.down();
  rmSync(FILES, { recursive: true, force: true });
});

test.serial('each flag of docker service create takes effect', async (t) => {
  await cluster.ok(host, `service create -q --no-resolve-image ${CREATE}`, ...CREATE_ARGS);
  await holds(t, 'flagged', CREATED);
});

for (const [title, updates] of [
  ['flags that add or set values', ADDED],
  ['flags that remove values', REMOVED],
] as const) {
  test.serial(`docker service update: ${title}`, async (t) => {
    const flags = Object.entries(updates).flatMap(([flag, [value]]) => [`--${flag}`, value]);
    await cluster.ok(host, 'service update -q --no-resolve-image', ...flags, 'flagged');
    const checks = Object.entries(updates).map(([flag, [, check]]) => [flag, check] as const);
    await holds(t, 'flagged', Object.fromEntries(checks));
  });
}

test.serial(
  'docker service update supports --force, --image, --generic-resource-add and --rollback',
  async (t) => {
    const first = await taskContainer('flagged');
    const update = (...args: string[]) =>
      cluster.ok(host, 'service update -q --no-resolve-image', ...args, 'flagged');
    await update('--force');
    const second = await taskContainer('flagged');
    t.not(second, first);
    await cluster.ok(host, `tag ${IMAGE} flags-web:2`);
    await update('--image', 'flags-web:2', '--generic-resource-add', 'SEAT=1');
    await holds(t, 'flagged', {
      image: { spec: container('Image'), is: /^flags-web:2@/ },
      'generic-resource-add': ['echo $DOCKER_RESOURCE_SEAT', '1'],
    });
    await cluster.ok(host, 'service update -q --rollback flagged');
    await holds(t, 'flagged', {
      rollback: { spec: container('Image'), is: new RegExp(`^${IMAGE}`) },
    });
  },
);

test.serial(
  'docker service create supports job flags and --no-healthcheck, and rejects --credential-spec',
  async (t) => {
    const create = 'service create -d --no-resolve-image';
    await cluster.ok(
      host,
      `${create} --name job --mode replicated-job --replicas 2 --max-concurrent 1 ${IMAGE} true`,
    );
    await holds(t, 'job', {
      'max-concurrent': {
        spec: 'Mode.ReplicatedJob',
        is: { MaxConcurrent: 1, TotalCompletions: 2 },
      },
    });
    await cluster.ok(host, `${create} --name unchecked --no-healthcheck ${IMAGE} sleep 1001`);
    await holds(t, 'unchecked', {
      'no-healthcheck': { spec: container('Healthcheck.Test'), is: ['NONE'] },
    });
    const { code, stderr } = await cluster.docker(
      host,
      `${create} --credential-spec file://spec.json ${IMAGE}`,
    );
    t.not(code, 0);
    t.regex(stderr, /credential/i);
  },
);

test.serial('swap settings from newer clients take effect', async (t) => {
  const Resources = { Limits: { MemoryBytes: 2 ** 26 }, SwapBytes: 2 ** 25, MemorySwappiness: 7 };
  const ContainerSpec = { Image: IMAGE, Command: ['sleep', '1001'] };
  const create = (resources: object) =>
    cluster.api(host, 'POST', '/services/create', {
      Name: 'swapping',
      TaskTemplate: { ContainerSpec, Resources: resources },
    });
  t.is((await create({ SwapBytes: 1 })).status, 400);
  t.is((await create(Resources)).status, 201);
  const { body } = await cluster.api(host, 'GET', '/services/swapping');
  t.deepEqual(partOf(body, 'Spec.TaskTemplate.Resources'), Resources);
  await holds(t, 'swapping', {
    swap: [
      limit('memory/memory.memsw.limit_in_bytes', 'memory.swap.max'),
      /^(100663296|33554432)$/,
    ],
  });
});

test.serial('bind-create-src and tmpfs options from other clients take effect', async (t) => {
  const Mounts = [
    {
      Type: 'bind',
      Source: `${FILES}/made/here`,
      Target: '/made',
      BindOptions: { Propagation: 'rprivate', CreateMountpoint: true },
    },
    { Type: 'tmpfs', Target: '/programs', TmpfsOptions: { Options: [['exec']] } },
  ];
  const { body } = await cluster.api(host, 'POST', '/services/create', {
    Name: 'making',
    TaskTemplate: {
      ContainerSpec: { Image: IMAGE, Command: ['sleep', '1001'], Mounts },
      Networks: [{ Target: 'flags-net', DriverOpts: { address: '10.0.1.99' } }],
    },
  });
  t.regex(String(partOf(body, 'Warnings')), /endpoint driver option "address" has no effect/);
  await holds(t, 'making', {
    mount: { spec: container('Mounts'), is: Mounts },
    'bind-create-src': ['touch /made/file && echo written', 'written'],
    exec: ['cp /bin/busybox /programs && /programs/busybox echo runs', 'runs'],
  });
  t.true(existsSync(`${FILES}/made/here/file`));
});

test.serial(
  'docker service create supports each mount, network, template, secret and config option',
  async (t) => {
    await cluster.ok(host, `config create --template-driver golang filled ${FILES}/filled`);
    const fill = 'for d in /parts/one /uncopied /declared; do mkdir $d; touch $d/file; done';
    await cluster.ok(host, `run --pull never --name filler -v parts:/parts ${IMAGE} sh -c`, fill);
    const image = await cluster.ok(host, 'commit --change', 'VOLUME /declared /own/', 'filler');
    const rows = Object.entries(VALUES).flatMap(([flag, values]) =>
      values.map(([value, check]) => [`${flag}=${value}`, check] as const),
    );
    const create =
      'service create -d --no-resolve-image --name valued --label shape=round --read-only --stop-signal KILL';
    await cluster.ok(host, create, ...rows.map(([flag]) => `--${flag}`), image, 'sleep', '1001');
    await holds(t, 'valued', {
      ...Object.fromEntries(rows),
      'read-only, with a VOLUME of the image': ['touch /declared/more; ls /declared', 'file\nmore'],
    });
    t.is(await cluster.ok(host, 'volume ls -q --filter label=a=valued'), 'data-1');
    await cluster.exec(host, 'mount', '-t', 'tmpfs', 'later', `${SHARED}/later`);
    await holds(t, 'valued', {
      'a later mount of the host': [
        'grep ^later /proc/mounts | cut -d/ -f2 | sort | xargs',
        'rshared rslave shared slave',
      ],
    });
    const count = async (name: RegExp) =>
      (await cluster.ok(host, 'volume ls -q')).match(name)?.length ?? 0;
    await until(
      'the written VOLUME to get the name of its slot',
      async () => (await count(/valued_anon-.*-declared-/g)) === 1,
    );
    t.is(await count(/\w{64}/g), 1);
    await cluster.ok(host, 'service rm valued');
    await until(
      'unwritten anonymous volumes to be deleted with their task',
      async () => (await count(/\w{64}/g)) === 0,
    );
    await until('a prune to delete the written one', async () =>
      /valued_anon-/.test(await cluster.ok(host, 'volume prune -f')),
    );
  },
);

test.serial('docker service create supports each constraint key', async (t) => {
  await cluster.ok(host, 'node update --label-add zone=a h1');
  const own = (field: string) => cluster.ok(host, `node inspect self --format {{${field}}}`);
  const met = metConstraints(
    await own('.ID'),
    await own('.Description.Platform.Architecture'),
    host.address,
  );
  const create = (name: string, ...constraints: string[]) =>
    cluster.create(
      host,
      name,
      `-d --no-resolve-image --constraint ${constraints.join(' --constraint ')}`,
    );
  await create('met', ...met);
  const container = await taskContainer('met');
  await cluster.ok(
    host,
    'service update -d --no-resolve-image --constraint-rm node.role!=worker --update-parallelism 3 met',
  );
  for (const [index, constraint] of met.entries()) {
    await create(
      `unmet${index}`,
      constraint.replace(/[=!]=/, (sign) => (sign === '==' ? '!=' : '==')),
    );
    const why = await until(
      'a reason',
      async () => (await cluster.tasks(host, `unmet${index}`))[0]?.Status.Err,
    );
    t.regex(why, /scheduling constraints not satisfied/, constraint);
  }
  t.is(await taskContainer('met'), container, 'a task that still meets its constraints stays');
});

test.serial('docker service create supports each form of --publish', async (t) => {
  for (const [index, [value, shown]] of PUBLISHED.entries()) {
    await cluster.create(
      host,
      `port${index}`,
      `-d --no-resolve-image --replicas 0 --publish ${value}`,
    );
    const format =
      '{{range .Endpoint.Ports}}{{.PublishedPort}}:{{.TargetPort}}/{{.Protocol}},{{.PublishMode}};{{end}}';
    const ports = async () =>
      (await cluster.ok(host, `service inspect port${index} --format`, format)) || false;
    t.regex(await until('its ports', ports), shown, value);
  }
});

test.serial('docker service create rejects invalid and unsupported options', async (t) => {
  for (const [flags, says] of REFUSED) {
    const { code, stderr } = await cluster.docker(
      host,
      `service create -d --no-resolve-image ${flags}`,
      IMAGE,
    );
    t.not(code, 0, flags);
    t.regex(stderr, says, flags);
  }
  await cluster.create(
    host,
    'unbound',
    `-d --no-resolve-image --restart-condition none --mount type=bind,src=${FILES}/missing,dst=/m`,
  );
  const why = await until(
    'a reason',
    async () =>
      (await cluster.tasks(host, 'unbound', [])).find(({ Status }) => Status.State === 'rejected')
        ?.Status.Err,
  );
  t.regex(why, /bind source path does not exist/);
});

/** Flags that do not change a service, or that other tests already exercise. */
const ELSEWHERE = [
  'detach',
  'quiet',
  'no-resolve-image',
  'with-registry-auth', // images.test.ts
  'credential-spec',
  'no-healthcheck',
  'max-concurrent',
  'force',
  'image',
  'rollback',
  'generic-resource-add',
];

test('the flag tables cover every service flag of the docker client', async (t) => {
  for (const [command, least] of [
    ['create', 70],
    ['update', 90],
  ] as const) {
    const { stdout } = await cluster.docker(host, `service ${command} --help`);
    const tables = [CREATED, ...(command === 'update' ? [ADDED, REMOVED] : [])];
    const known = new Set([...tables.flatMap((table) => Object.keys(table)), ...ELSEWHERE]);
    const flags = [...stdout.matchAll(/^ {2,}(?:-\w, )?--([\w-]+)/gm)].map(
      ([, flag]) => flag ?? '',
    );
    t.true(flags.length > least);
    t.deepEqual(
      flags.filter((flag) => !known.has(flag)),
      [],
      command,
    );
  }
});

function taskContainer(service: string): Promise<string> {
  return until(`${service} to run`, async () => {
    const ids = await cluster.ok(
      host,
      `ps -q --no-trunc --filter label=com.docker.swarm.service.name=${service}`,
    );
    return /^\w+$/.test(ids) && ids;
  });
}

async function holds(t: ExecutionContext, service: string, checks: Checks): Promise<void> {
  const inspected = await cluster.ok(host, `service inspect ${service}`);
  const [{ Spec: spec }] = JSON.parse(inspected) as [{ Spec: unknown }];
  let id: string | undefined;
  for (const [flag, check] of Object.entries(checks)) {
    if ('spec' in check) {
      const part = partOf(spec, check.spec);
      if (check.is instanceof RegExp) t.regex(String(part), check.is, `--${flag}`);
      else t.deepEqual(part, check.is, `--${flag}`);
      continue;
    }
    id ??= await taskContainer(service);
    const [script, printed] = check;
    const said = await until(`--${flag} to show`, async () => {
      const { stdout } = await cluster.docker(host, `exec ${id} sh -c`, script);
      return stdout.trim() !== '' && stdout.replaceAll('\r', '').trim();
    });
    if (typeof printed === 'string') t.is(said, printed, `--${flag}`);
    else t.regex(said, printed, `--${flag}`);
  }
}

function partOf(value: unknown, path: string): unknown {
  return path
    .split('.')
    .reduce<unknown>((part, key) => (part as Record<string, unknown> | undefined)?.[key], value);
}
