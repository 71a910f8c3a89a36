import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import { noteText } from '../../../../shared/project/compose/check.ts';
import { yamlText } from '../../../../shared/project/compose/io/yaml.ts';
import { writeStack } from '../../../../shared/project/compose/write-stack.ts';
import { differenceOf } from '../../../../shared/project/steps/io/difference.ts';
import { stepsBetween } from '../../../../shared/project/steps/steps.ts';
import { loadFiles, stackOf } from '../../../support/compose.ts';
import fc from '../../../support/properties.ts';

const FILE = `
services:
  web:
    image: registry.example/web:2
    command: serve --motto "all is well" '$\${HOME}'
    environment: {TZ: UTC, EMPTY: "", PRICE: 5$$}
    ports: ["8080:80", "9000-9001:90-91/udp", {target: 22, published: 2222, mode: host}]
    volumes: ["data:/data:ro", "/srv/www:/www", {type: tmpfs, target: /tmp, tmpfs: {size: 64m}}]
    secrets: [key, {source: key, target: second, mode: 256}]
    configs: [{source: site, target: /etc/site.conf}]
    networks: {default: {}, outside: {aliases: [shop]}}
    healthcheck: {test: "curl -f localhost", interval: 1m30s, retries: 3}
    ulimits: {nofile: 1024, nproc: {soft: 10, hard: 20}}
    extra_hosts: ["db:10.0.0.5"]
    stop_grace_period: 1m
    security_opt: ["no-new-privileges:true", 'seccomp={"é": 1}', "apparmor:unconfined", "label=level:s0:c1", "label:type:a_t"]
    memswap_limit: 1g
    mem_swappiness: 0
    logging: {driver: json-file, options: {max-size: 10m}}
    x-autoscale: {max: 9, cpu: 60%}
    deploy:
      replicas: 3
      labels: {team: shop}
      resources: {limits: {cpus: "0.5", memory: 512M}, reservations: {memory: 1.5g}}
      placement: {constraints: [node.role==worker], preferences: [{spread: node.labels.zone}]}
      update_config: {parallelism: 2, order: start-first, delay: 5s}
      restart_policy: {condition: on-failure, max_attempts: 3}
  agent: {image: "agent:\${TAG:-7}", deploy: {mode: global}, build: ., networks: [inner]}
  clean: {image: "clean", deploy: {mode: replicated-job, replicas: 2}}
networks:
  inner: {internal: true, ipam: {config: [{subnet: 10.9.0.0/24}]}}
  outside: {external: true, name: public}
volumes: {data: {driver_opts: {type: nfs}}}
secrets: {key: {external: true}}
configs: {site: {external: true, name: site-3}}
`;

test('readStack() produces the same specs as docker stack deploy', (t) => {
  const { services, networks } = stackOf(FILE);
  const [web, agent, clean] = services;
  t.deepEqual(
    services.map(({ Name }) => Name),
    ['shop_web', 'shop_agent', 'shop_clean'],
  );
  t.deepEqual(web?.TaskTemplate.ContainerSpec?.Args, [
    'serve',
    '--motto',
    'all is well',
    `\${HOME}`,
  ]);
  t.deepEqual(web?.TaskTemplate.ContainerSpec?.Env, ['EMPTY=', 'PRICE=5$', 'TZ=UTC']);
  t.deepEqual(web?.TaskTemplate.Networks, [
    { Target: 'public', Aliases: ['shop', 'web'] },
    { Target: 'shop_default', Aliases: ['web'] },
  ]);
  t.deepEqual(
    web?.EndpointSpec?.Ports?.map(({ PublishedPort, TargetPort }) => [PublishedPort, TargetPort]),
    [
      [2222, 22],
      [8080, 80],
      [9000, 90],
      [9001, 91],
    ],
  );
  t.like(web?.TaskTemplate.ContainerSpec?.Mounts?.[0], {
    Source: 'shop_data',
    ReadOnly: true,
    VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } },
  });
  t.like(web?.Labels, {
    team: 'shop',
    'autoscale.max': '9',
    'com.docker.stack.namespace': 'shop',
  });
  t.like(web?.TaskTemplate.Resources, {
    Limits: { NanoCPUs: 5e8, MemoryBytes: 2 ** 29 },
    Reservations: { MemoryBytes: 1.5 * 2 ** 30 },
  });
  t.deepEqual(agent?.Mode, { Global: {} });
  t.is(agent?.TaskTemplate.ContainerSpec?.Image, 'agent:7');
  t.deepEqual(clean?.Mode, { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 2 } });
  t.deepEqual(
    networks.map(({ Name, Internal }) => [Name, Internal]),
    [
      ['shop_default', false],
      ['shop_inner', true],
    ],
  );
});

test('writeStack() writes a file that round-trips to the same specs', (t) => {
  const { services } = stackOf(FILE);
  const written = yamlText(writeStack(services, 'shop', (id) => id));
  t.deepEqual(stackOf(written).services, services);
  t.false(written.includes('com.docker.stack'));
});

test('x-availability-group becomes a label of the service, and writeStack() restores the key', (t) => {
  const { services } = stackOf(`services:
  a: {image: a, x-availability-group: db}
  b: {image: a, deploy: {x-availability-group: db}}
  c: {image: a, deploy: {labels: [shoal.availability-group=db]}}`);
  for (const { Labels, TaskTemplate } of services) {
    t.like(Labels, { 'shoal.availability-group': 'db' });
    t.notRegex(JSON.stringify(TaskTemplate), /availability/);
  }
  const written = yamlText(writeStack(services, 'shop', (id) => id));
  t.is(written.match(/^ {4}x-availability-group: db$/gm)?.length, 3);
  t.false(written.includes('shoal.availability-group'));
  t.deepEqual(stackOf(written).services, services);
});

test('a service without a stack keeps its names', (t) => {
  const file = {
    services: { web: { image: 'web', volumes: ['data:/d'], networks: ['shop_default'] } },
  };
  const [web] = stackOf(file, '').services;
  t.like(web, { Name: 'web', Labels: {} });
  t.is(web?.TaskTemplate.Networks?.[0]?.Target, 'shop_default');
  t.deepEqual(
    writeStack(web ? [web] : [], '', (id) => id),
    {
      services: { ...{ web: { ...file.services.web, deploy: { replicas: 1 } } } },
    },
  );
});

for (const [what, service, message] of [
  ['no image', 'ports: []', /^line 2: services\.web\.image: expected an image name/],
  [
    'an unknown key',
    'imgae: b',
    /^line 3: services\.web\.imgae is unknown: did you mean "image"\?/,
  ],
  [
    'an invalid port',
    "image: a, ports: ['80:x']",
    /^line 3: .*ports\[0\]: expected PUBLISHED:TARGET/,
  ],
  ['port ranges of different lengths', "image: a, ports: ['80-90:1-2']", /ports\[0\]/],
  ['a relative path', "image: a, volumes: ['./x:/x']", /an absolute path on the hosts/],
  ['an undeclared network', 'image: a, networks: [b]', /"b" is not declared/],
  ['an invalid size', 'image: a, mem_limit: big', /mem_limit is invalid: expected a size/],
  [
    'an invalid duration',
    'image: a, stop_grace_period: soon',
    /a duration, for example 30s, not "soon"/,
  ],
  ['an unclosed quote', "image: a, command: 'sh -c \"x'", /command with a closing "/],
  ['a number instead of a list', 'image: a, ports: 80', /ports is 80: expected a list/],
  [
    'replicas on a global service',
    'image: a, deploy: {mode: global, replicas: 2}',
    /runs one task on each node/,
  ],
  [
    'a service that depends on itself',
    'image: a, depends_on: [web]',
    /forms a cycle among shop_web/,
  ],
  ['a dependency on an undefined service', 'image: a, depends_on: [db]', /"db" is not defined/],
  [
    'a secret that has both a driver and a file',
    'image: a}\nsecrets:\n  x: {driver: vault, file: a',
    /^line 5: secrets\.x: expected one of file/,
  ],
  [
    'an unknown enum value',
    'image: a, deploy: {mode: often}',
    /mode is "often": expected replicated, /,
  ],
] as const) {
  test(`a Compose file with ${what} is rejected with the line number`, (t) => {
    t.throws(() => stackOf(`services:\n  web:\n    {${service}}`), { message });
  });
}

const DB = 'services:\n  db:\n    image: a\n';
for (const [what, file, message] of [
  [
    'a missing "services:"',
    'web:\n  build: .\n',
    /^line 1: web has the keys of a service, but the line "services:" is missing/,
  ],
  [
    'a service at the top level',
    `${DB}web:\n  image: b\n`,
    /^line 4: web has the keys .* not directly below "services:"/,
  ],
  [
    'a service in a service',
    `${DB}    web:\n      image: b\n`,
    /^line 4: services.db.web has the keys .* not directly below/,
  ],
  [
    'volumes among the services',
    `${DB}  volumes:\n    data:\n    logs: {}\n`,
    /^line 4: services.volumes is indented too far: [^\n]*"volumes:"$/,
  ],
  [
    'volume declarations in a service',
    `${DB}    volumes:\n      data:\n`,
    /^line 4: services.db.volumes is indented too far/,
  ],
  [
    'volume declarations beside mounts',
    `${DB}    volumes: [data:/d]\n    volumes:\n      data:\n`,
    /^line 5: duplicate key .* indented too far/,
  ],
  [
    'networks among the services',
    `${DB}  networks:\n    back: {internal: true}\n`,
    /^line 4: services.networks is indented too far/,
  ],
  [
    'mounts in the build section',
    `${DB}    build:\n      context: .\n      volumes: [/d]\n`,
    /^line 6: services.db.build.volumes .* setting of services.db, indent it less/,
  ],
  [
    'mounts among the variables',
    `${DB}    environment:\n      A: b\n      volumes: [/d]\n`,
    /^line 6: services.db.environment.volumes .* indent it less/,
  ],
  [
    'a typo in a service called volumes',
    'services:\n  volumes:\n    imgae: a\n',
    /did you mean "image"/,
  ],
  [
    'top-level jobs',
    'services: {a: {image: a}}\njobs: {b: {image: b}}',
    /line 2: jobs is an experimental.*x-cron/,
  ],
] as const) {
  test(`the error for ${what} names the cause`, (t) => {
    t.throws(() => stackOf(file), { message });
  });
}

test('all errors are reported together, and ignored keys are reported with their line numbers', (t) => {
  t.throws(() => stackOf('services:\n  a: {imag: x}\n  b: {tty: perhaps}'), {
    message: /^line 2: .*imag is unknown.*\nline 3: .*tty is invalid: expected true or false/,
  });
  const { notes } = loadFiles({
    'a.yaml':
      'services:\n  a:\n    image: x\n    domainname: example.org\n    environment:\n      PIN: 0123\n    ports: ["127.0.0.1:80:80"]\nnetworks: {n: {driver: bridge}}',
  });
  t.deepEqual(notes.map(noteText), [
    'a.yaml:4: services.a.domainname has no effect in a cluster: include the domain in hostname',
    'a.yaml:6: services.a.environment.PIN is the number 83: put "0123" in quotes to keep it as written',
    'a.yaml:8: networks.n.driver is a single-host driver: an overlay network is created instead',
  ]);
});

test('stepsBetween() applies changed fields and preserves the rest of a live service', (t) => {
  const before = stackOf({
    services: {
      web: { image: 'web:1', environment: { A: 1 } },
      old: { image: 'old' },
      same: { image: 's' },
    },
  });
  const after = stackOf({
    services: {
      web: { image: 'web:2', environment: { A: 1 }, deploy: { replicas: 4 } },
      same: { image: 's' },
      new: { image: 'new' },
    },
  });
  const steps = stepsBetween(before, after, new Set(['shop_default']));
  t.deepEqual(
    steps.map(({ kind, name }) => `${kind} ${name}`),
    ['remove shop_old', 'update shop_web', 'create shop_new'],
  );
  const [, update] = steps;
  const live = {
    Name: 'shop_web',
    Mode: { Replicated: { Replicas: 9 } },
    Autoscale: { kept: true },
    TaskTemplate: {
      ForceUpdate: 3,
      ContainerSpec: { Image: 'web:1', Env: ['A=1'], Isolation: 'x' },
    },
  };
  const next = update?.kind === 'update' && update.change(live as ServiceSpecJson);
  t.like(next, {
    Mode: { Replicated: { Replicas: 4 } },
    Autoscale: { kept: true },
    TaskTemplate: {
      ForceUpdate: 3,
      ContainerSpec: { Image: 'web:2', Env: ['A=1'], Isolation: 'x' },
    },
  });
  t.deepEqual(stepsBetween(after, after, new Set(['shop_default'])), []);
});

test('stepsBetween() does not treat an explicit default as a change', (t) => {
  const bare = stackOf(
    'services: {a: {image: x, restart: always, volumes: ["/a:/a"], deploy: {update_config: {}}}}',
  );
  const named = stackOf(`services:
  a:
    image: x
    volumes: ["/a:/a:rprivate"]
    deploy:
      restart_policy: {condition: any, max_attempts: 0}
      update_config: {failure_action: pause}`);
  t.deepEqual(stepsBetween(bare, named, new Set(['shop_default'])), []);
  t.deepEqual(stepsBetween(named, bare, new Set(['shop_default'])), []);
});

test('settings that equal their defaults produce the same service specs', (t) => {
  const bare = stackOf(
    'services:\n  a: {image: x, healthcheck: {test: a}, deploy: {update_config: {}}}',
  );
  const said = stackOf(`services:
  a:
    image: x
    tty: false
    read_only: no
    environment: []
    cap_add: []
    ports: []
    healthcheck: {test: a, start_period: 0s, retries: 0}
    deploy: {update_config: {delay: 0s, parallelism: 1}, resources: {limits: {cpus: 0}}, placement: {constraints: []}}`);
  t.deepEqual(said.services, bare.services);
});

test('Compose keys that the docker client does not support take effect', (t) => {
  const { services, needs } = stackOf(`services:
  night: {image: a, x-cron: {schedule: "0 3 * * *", time_zone: Europe/Berlin}}
  once: {image: a, restart: always}
  web:
    image: a
    platform: linux/arm64
    mem_limit: 64m
    cpus: 0.5
    scale: 3
    group_add: [video]
    depends_on: {once: {condition: service_completed_successfully}}`);
  const [night, once, web] = services;
  t.like(night, {
    Mode: { ReplicatedJob: { TotalCompletions: 1 } },
    Labels: { 'cron.schedule': '0 3 * * *', 'cron.time-zone': 'Europe/Berlin' },
  });
  t.like(once, {
    Mode: { ReplicatedJob: { TotalCompletions: 1 } },
    TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } },
  });
  t.like(web, {
    Mode: { Replicated: { Replicas: 3 } },
    TaskTemplate: {
      ContainerSpec: { Groups: ['video'] },
      Resources: { Limits: { MemoryBytes: 2 ** 26, NanoCPUs: 5e8 } },
      Placement: { Constraints: ['node.platform.os==linux', 'node.platform.arch==aarch64'] },
    },
  });
  t.deepEqual(needs, [{ service: 'shop_web', on: 'shop_once', until: 'completed' }]);
});

test('security_opt and swap apply to the service, and unsupported options are reported', (t) => {
  const file = (keys: string) => `services: {a: {image: a, ${keys}}}`;
  const main = file(
    'mem_limit: 64m, memswap_limit: 96m, security_opt: [seccomp=p.json, apparmor=mine, "label:disable"]',
  );
  const { tree, notes } = loadFiles({ main, 'p.json': '{\n  "a": 1\n}\n' });
  t.like(stackOf(tree).services[0]?.TaskTemplate, {
    Resources: { SwapBytes: 2 ** 25 },
    ContainerSpec: {
      Privileges: {
        Seccomp: { Mode: 'custom', Profile: btoa('{"a": 1}') },
        SELinuxContext: { Disable: true },
        AppArmor: undefined,
      },
    },
  });
  t.is(notes.length, 1);
  t.regex(notes.map(noteText).join(), /security_opt.1.* cannot be applied/);
  t.throws(() => loadFiles({ main }), { message: /p\.json does not exist/ });
  t.throws(() => loadFiles({ main, 'p.json': 'a' }), { message: /not a JSON seccomp profile/ });
  t.throws(() => stackOf(file('memswap_limit: 1g')), { message: /also set mem_limit/ });
});

const MOUNTING = `services:
  a:
    image: a
    shm_size: 1g
    tmpfs: [/run, "/tmp:size=2m,mode=1770,uid=7,noexec,exec", "/half:ro,size=50%", /taken/]
    volumes:
      - {type: tmpfs, target: /taken, tmpfs: {mode: 0700}}
      - {type: bind, source: /a, target: /a, read_only: true, bind: {recursive: writable, create_host_path: true}}
      - {type: bind, source: /b, target: /b, bind: {recursive: enabled}}
    networks: {default: {interface_name: app}}
`;

test('tmpfs, shm_size, bind options and interface names apply to the service', (t) => {
  const { ContainerSpec, Networks } = stackOf(MOUNTING).services[0]?.TaskTemplate ?? {};
  t.deepEqual(ContainerSpec?.Mounts, [
    { Type: 'tmpfs', Target: '/taken', TmpfsOptions: { Mode: 0o700 } },
    {
      Type: 'bind',
      Source: '/a',
      Target: '/a',
      ReadOnly: true,
      BindOptions: { CreateMountpoint: true, ReadOnlyNonRecursive: true },
    },
    { Type: 'bind', Source: '/b', Target: '/b' },
    { Type: 'tmpfs', Target: '/run' },
    { Type: 'tmpfs', Target: '/dev/shm', TmpfsOptions: { SizeBytes: 2 ** 30 } },
    {
      Type: 'tmpfs',
      Target: '/tmp',
      TmpfsOptions: { SizeBytes: 2 ** 21, Mode: 0o1770, Options: [['uid', '7'], ['exec']] },
    },
    {
      Type: 'tmpfs',
      Target: '/half',
      ReadOnly: true,
      TmpfsOptions: { Options: [['size', '50%']] },
    },
  ]);
  t.deepEqual(Networks?.[0]?.DriverOpts, { 'com.docker.network.endpoint.ifname': 'app' });
});

const NAMED_VOLUMES = `services: {a: {image: a, volumes: ["one:/1", "two:/2", "three:/3"]}}
volumes:
  one: {name: "data_{{.Task.Slot}}", driver: shared}
  two: {name: plain}
  three: {name: theirs, external: true}
`;

test('writeStack() preserves mount and network options, aliases and custom volume names', (t) => {
  for (const file of [
    MOUNTING,
    NAMED_VOLUMES,
    'services: {a: {image: a, networks: {default: {aliases: [a, b]}}}}',
  ]) {
    const { services } = stackOf(file);
    const written = yamlText(writeStack(services, 'shop', (id) => id));
    t.deepEqual(stackOf(written).services, services);
  }
});

test('differenceOf() ignores the order of labels and options', (t) => {
  const stackWith = (map: string) =>
    stackOf(`services:
  a:
    image: a
    labels: ${map}
    sysctls: ${map}
    logging: {options: ${map}}
    deploy: {labels: ${map}}
    volumes: ["v:/v"]
volumes: {v: {driver: x, driver_opts: ${map}}}`);
  const before = stackWith('{a: 1, b: 2}');
  t.deepEqual(differenceOf(before, stackWith('{b: 2, a: 1}'), 'shop'), []);
  t.notDeepEqual(differenceOf(before, stackWith('{b: 1, a: 2}'), 'shop'), []);
});

test('differenceOf() names the changed variables, and shows no value', (t) => {
  const stackWith = (image: string, version: number) =>
    stackOf(`services:
  a: {image: ${image}, environment: {KEY: "secret\\n\\nsecret", V: ${version}, Z: secret}, user: ann}`);
  const text = (image: string, version: number) =>
    differenceOf(stackWith('a', 1), stackWith(image, version), 'shop')
      .map((line) => line.text)
      .join('\n');
  t.regex(text('a', 2), /V: \(old value\)\n +V: \(new value\)/);
  t.notRegex(text('a', 2) + text('b', 1), /secret/);
});

test('an invalid tmpfs is reported with its location', (t) => {
  for (const [value, message] of [
    ['run', /services\.a\.tmpfs.*expected PATH or PATH:OPTIONS, not "run"/],
    ['["/run:fast"]', /services\.a\.tmpfs\[0\].*invalid tmpfs option "fast"/],
    ['/run:mode=rwx', /expected a mode, for example 0755, not "rwx"/],
    ['/run:size=big', /expected a size, for example 512m, not "big"/],
  ] as const) {
    t.throws(
      () => stackOf(`services:\n  a:\n    image: a\n    tmpfs: ${value}`),
      { message },
      value,
    );
  }
});

test('any tmpfs is either rejected with its location or round-trips unchanged', (t) => {
  const word = fc.oneof(
    fc.constantFrom(
      'ro',
      'rw',
      'exec',
      'noexec',
      'uid=7',
      'size=2m',
      'size=9%',
      'size=0',
      'mode=755',
      'mode=0',
      '',
    ),
    fc.string({ maxLength: 4 }).map((text) => `size=${text}`),
    fc.string({ maxLength: 4 }),
  );
  const read = (file: string) => stackOf(file).services;
  let accepted = 0;
  fc.assert(
    fc.property(fc.array(word, { maxLength: 4 }), (words) => {
      const line = JSON.stringify(`/t:${words.join(',')}`.replaceAll('$', '$$$$'));
      let services: readonly ServiceSpecJson[];
      try {
        services = read(`services: {a: {image: a, tmpfs: ${line}}}`);
      } catch (error) {
        return /services\.a\.tmpfs/.test(String(error));
      }
      accepted += 1;
      return isDeepStrictEqual(read(yamlText(writeStack(services, 'shop', (id) => id))), services);
    }),
    { seed: 1, numRuns: 400 },
  );
  t.true(accepted > 50);
});

test('a value that cannot fit into a service is rejected with its location', (t) => {
  const huge = 'x'.repeat(3_000_000);
  for (const [keys, path] of [
    [`environment: {BIG: ${huge}}`, 'environment.BIG'],
    [`command: [echo, ${huge}]`, 'command[1]'],
    [`labels: {note: ${huge}}`, 'labels.note'],
  ]) {
    const { message } = t.throws(() => stackOf(`services: {web: {image: a, ${keys}}}`));
    t.true(
      message.includes(`services.web.${path}: is too large (2930 KiB)`),
      message.slice(0, 200),
    );
  }
});

test('a diff shows that a credential in the options of a driver changes, but not its value', (t) => {
  const withPassword = (password: string) =>
    stackOf(`
services:
  web:
    image: web
    volumes: ["data:/data"]
    logging: {driver: splunk, options: {splunk-url: "https://a.example", splunk-token: ${password}}}
volumes:
  data: {driver_opts: {type: cifs, device: //nas/a, o: "username=ann,password=${password},vers=3"}}
`);
  const lines = differenceOf(withPassword('hush1'), withPassword('hush2'), 'shop');
  t.notRegex(JSON.stringify(lines), /hush/);
  t.deepEqual(
    lines.filter(({ kind }) => kind === 'added').map(({ text }) => text.trim()),
    ['splunk-token: ********', 'o: username=********,password=********,vers=3'],
  );
});
