// Tests the container configuration that each `docker run` flag produces, using requests from the real docker CLI.
import test from 'ava';
import type { ContainerConfig } from '../../../../../agent/containers/runtime/types.ts';
import {
  type OptionsHost,
  planContainer,
} from '../../../../../agent/containers/standalone/options/container-config.ts';
import {
  attachmentOf,
  endpointConfig,
  withEndpoint,
} from '../../../../../agent/containers/standalone/options/networks.ts';
import {
  checkRequest,
  requestOf,
} from '../../../../../agent/containers/standalone/options/request.ts';
import { containerConfig } from '../../../../support/container-config.ts';
import { DockerRecorder } from '../../../../support/docker-recorder.ts';
import { imageFixture } from '../../../../support/fake-host.ts';
import { LIMIT_FACTS, OPTIONS_HOST } from '../../../../support/options-host.ts';

let docker: DockerRecorder;
test.before(async () => {
  docker = await DockerRecorder.start();
});
test.after.always(() => docker?.stop());

const OTHER = containerConfig('true', {
  id: 'c0ffee'.padEnd(64, '0'),
  name: 'db',
  namespaces: { ipc: 'shareable' },
  mounts: [
    {
      type: 'volume',
      name: 'data',
      source: '/v/data/_data',
      target: '/data',
      readOnly: false,
      driver: 'local',
    },
  ],
});

/**
 * Plans a container for these flags. Defaults to `--network none`, because other networks are tested with
 * `attachmentOf`.
 */
async function planned(flags: string, host: Partial<OptionsHost> = {}, more: string[] = []) {
  const words = [...flags.split(' ').filter(Boolean), ...more];
  const isAlone = !flags.includes('--network') && !flags.includes('--net');
  const { body } = await docker.create([...(isAlone ? ['--network=none'] : []), ...words]);
  const plan = planContainer(checkRequest(body), {
    containerId: 'a'.repeat(64),
    name: 'web',
    nowMs: 0,
    image: imageFixture(),
    host: { ...OPTIONS_HOST, ...host },
    find: (name) => (name === OTHER.name ? OTHER : undefined),
    mountedImages: new Map([['tools:1', imageFixture()]]),
  });
  const volumes = plan.volumes.map(({ name }) => ({
    name: name || 'anonymous',
    mountpoint: `/v/${name || 'anonymous'}/_data`,
  }));
  return { config: plan.configWith(volumes), warnings: plan.warnings, volumes: plan.volumes };
}

const bind = (source: string, target: string, more = {}) => ({
  type: 'bind',
  source,
  target,
  readOnly: false,
  propagation: 'rprivate',
  recursive: true,
  createSource: true,
  submounts: 'read-only',
  ...more,
});
const volume = (name: string, target: string, more = {}) => ({
  type: 'volume',
  name,
  source: `/v/${name}/_data`,
  target,
  readOnly: false,
  driver: 'local',
  ...more,
});

const ROWS: Readonly<Record<string, Partial<ContainerConfig>>> = {
  '-u web -w /srv -t -i --init --read-only': {
    user: 'web',
    workingDir: '/srv',
    tty: true,
    openStdin: true,
    init: true,
    readOnly: true,
  },
  '--stop-signal USR1 --stop-timeout 3': { stopSignal: 'USR1', stopGraceMs: 3_000 },
  '--privileged --cap-add net_admin --cap-drop all': {
    security: { privileged: true },
    capabilityAdd: ['CAP_NET_ADMIN'],
    capabilityDrop: ['ALL'],
  },
  '--security-opt no-new-privileges --security-opt seccomp=unconfined --security-opt apparmor=mine --security-opt label=type:t --security-opt label:disable --security-opt writable-cgroups=false':
    {
      security: {
        noNewPrivileges: true,
        seccomp: 'unconfined',
        apparmor: 'mine',
        labels: ['type:t', 'disable'],
        writableCgroups: false,
      },
    },
  '--security-opt systempaths=unconfined': { security: { maskedPaths: [], readonlyPaths: [] } },
  '--pid host --ipc none --uts host --cgroupns private': {
    namespaces: { pid: 'host', ipc: 'none', uts: 'host', cgroup: 'private' },
    hostname: 'h1',
  },
  '--pid container:db --ipc container:db': {
    namespaces: { pid: `container:${OTHER.id}`, ipc: `container:${OTHER.id}`, cgroup: 'host' },
  },
  '--device /dev/snd:/dev/snd --device vendor.com/net=eth --gpus 2': {
    devices: {
      mappings: [{ source: '/dev/snd', target: '/dev/snd', access: 'rwm' }],
      rules: [],
      cdi: ['vendor.com/net=eth'],
      gpus: [{ count: 2, ids: [], capabilities: [['gpu']] }],
    },
  },
  '--shm-size 1m --domainname x.org -h web --cgroup-parent /mine --annotation a=b --group-add 5': {
    shmBytes: 1 << 20,
    domainname: 'x.org',
    hostname: 'web',
    cgroupParent: '/mine',
    annotations: { a: 'b' },
    groups: ['5'],
  },
  '--storage-opt size=2G': { storageBytes: 2 * 1024 ** 3 },
  '--sysctl net.ipv4.ip_forward=1 --ulimit nofile=10:20 --oom-score-adj 100': {
    sysctls: { 'net.ipv4.ip_forward': '1' },
    ulimits: [{ name: 'nofile', soft: 10, hard: 20 }],
    oomScoreAdj: 100,
  },
  '--log-driver local --log-opt max-size=1m --log-opt max-file=2': {
    logDriver: 'local',
    logMaxBytes: 1 << 20,
    logMaxFiles: 2,
    logCompress: true,
  },
  '-v /src:/a:ro,z,rslave -v named:/b:nocopy -v /c --volumes-from db:ro': {
    mounts: [
      bind('/src', '/a', { readOnly: true, propagation: 'rslave', relabel: 'shared' }),
      volume('named', '/b', { noCopy: true }),
      volume('anonymous', '/c'),
      volume('data', '/data', { readOnly: true, noCopy: true }),
    ] as ContainerConfig['mounts'],
  },
  '--mount type=bind,src=/src,dst=/a,ro,bind-recursive=writable --mount type=volume,src=v,dst=/b,volume-subpath=in --mount type=tmpfs,dst=/t,tmpfs-size=1m,tmpfs-mode=700 --tmpfs /u:exec,size=2m --mount type=image,src=tools:1,dst=/i,image-subpath=bin':
    {
      mounts: [
        bind('/src', '/a', { readOnly: true, createSource: false, submounts: 'writable' }),
        volume('v', '/b', { source: '/v/v/_data/in', subpath: 'in', noCopy: true }),
        {
          type: 'image',
          image: 'tools:1',
          chainId: imageFixture().chainId,
          subpath: 'bin',
          target: '/i',
          readOnly: true,
        },
        { type: 'tmpfs', target: '/t', readOnly: false, sizeBytes: 1 << 20, mode: 0o700 },
        {
          type: 'tmpfs',
          target: '/u',
          readOnly: false,
          sizeBytes: 0,
          mode: 0,
          options: ['exec', 'size=2m'],
        },
      ] as ContainerConfig['mounts'],
    },
};
for (const [flags, expected] of Object.entries(ROWS)) {
  test(`docker run ${flags} produces the expected configuration`, async (t) => {
    const { config, warnings } = await planned(flags);
    // The CLI sends volumes in any order.
    const sorted = [...config.mounts].sort((a, b) => (a.target < b.target ? -1 : 1));
    t.like({ ...config, mounts: sorted }, expected);
    t.deepEqual(warnings, []);
  });
}

test('a device cgroup rule with spaces is accepted', async (t) => {
  const { config } = await planned('', {}, ['--device-cgroup-rule', 'c 1:3 r']);
  t.deepEqual(config.devices?.rules, ['c 1:3 r']);
});

test('a container without flags has no extra options', async (t) => {
  const { config } = await planned('');
  t.is(config.security, undefined);
  t.is(config.devices, undefined);
  t.is(config.shmBytes, undefined);
  t.deepEqual(config.namespaces, { cgroup: 'host' });
  t.deepEqual(config.resources, {
    nanoCpus: 0,
    memoryBytes: 0,
    memoryReservationBytes: 0,
    pids: 0,
  });
  t.like(config.standalone?.hostConfig, { ShmSize: 67_108_864, IpcMode: 'private', Binds: null });
});

test("an empty entrypoint clears the image's entrypoint", async (t) => {
  const { config } = await planned('', {}, ['--entrypoint', '']);
  t.deepEqual([config.entrypoint, config.cmd], [[], ['true']]);
});

test("an empty list clears the image's entrypoint and keeps its command, unlike null", (t) => {
  const base = imageFixture();
  const image = { ...base, config: { ...base.config, entrypoint: ['init'], cmd: ['serve'] } };
  for (const [fields, expected] of [
    [{ Entrypoint: [], Cmd: ['ls'] }, ['ls']],
    [{ entrypoint: [] }, ['serve']],
    [{ Entrypoint: null, Cmd: [] }, ['init', 'serve']],
    [{ Entrypoint: ['sh'] }, ['sh']],
  ] as const) {
    const body = { Image: 'web:1', HostConfig: { NetworkMode: 'none' }, ...fields };
    const { entrypoint, cmd } = planContainer(checkRequest(body), {
      ...{ containerId: 'a'.repeat(64), name: 'web', nowMs: 0, image, host: OPTIONS_HOST },
      ...{ find: () => undefined, mountedImages: new Map() },
    }).configWith([]);
    t.deepEqual([...entrypoint, ...cmd], [...expected]);
  }
});

test('a variable without a value is unset but still shown', async (t) => {
  const body = { Image: 'web:1', Env: ['GONE', 'KEPT='], HostConfig: { NetworkMode: 'none' } };
  const image = imageFixture();
  const plan = planContainer(checkRequest(body), {
    containerId: 'a'.repeat(64),
    name: 'web',
    nowMs: 0,
    image: { ...image, config: { ...image.config, env: ['GONE=1'] } },
    host: OPTIONS_HOST,
    find: () => undefined,
    mountedImages: new Map(),
  });
  const { env, standalone } = plan.configWith([]);
  t.deepEqual(env, ['KEPT=']);
  t.deepEqual(standalone?.config.Env, ['GONE', 'KEPT=']);
});

test('a request with keys in any case and 64-bit integers can be stored and read again', (t) => {
  const most = 2n ** 63n - 1n;
  const hostConfig = { memory: most, ulimits: [{ name: 'memlock', soft: most, hard: most }] };
  const plan = planContainer(checkRequest({ image: 'web:1', hostConfig }), {
    containerId: 'a'.repeat(64),
    name: 'web',
    nowMs: 0,
    image: imageFixture(),
    host: OPTIONS_HOST,
    find: () => undefined,
    mountedImages: new Map(),
  });
  const record = JSON.parse(JSON.stringify(plan.configWith([]).standalone));
  t.is(requestOf(record).hostConfig.memorySwap, Number.MAX_SAFE_INTEGER);
  t.is(record.largeIntegers.digits['.ulimits.0.hard'], String(most));
});

test('resource limits are applied as requested', async (t) => {
  const { config, warnings } = await planned(
    `-m 64m --memory-swap -1 --memory-reservation 32m --memory-swappiness 10 --oom-kill-disable --pids-limit 9
     -c 512 --cpu-period 50000 --cpu-quota 10000 --cpuset-cpus 0-1 --cpuset-mems 0 --cpu-rt-runtime 500
     --blkio-weight 300 --blkio-weight-device /dev/sda:200 --device-read-bps /dev/sda:1mb`.replaceAll(
      '\n',
      '',
    ),
  );
  t.deepEqual(config.resources, {
    memoryBytes: 64 << 20,
    memoryReservationBytes: 32 << 20,
    memorySwapBytes: -1,
    memorySwappiness: 10,
    oomKillDisable: true,
    nanoCpus: 0,
    cpuShares: 512,
    cpuPeriodUs: 50_000,
    cpuQuotaUs: 10_000,
    realtimeRuntimeUs: 500,
    cpuset: '0-1',
    memoryNodes: '0',
    pids: 9,
    block: { weight: 300, weights: { '/dev/sda': 200 }, readBytes: { '/dev/sda': 1 << 20 } },
  });
  t.deepEqual(warnings, []);
});

test('a limit that the host cannot enforce is left out with a warning', async (t) => {
  const abilities = { ...LIMIT_FACTS.abilities, MemorySwappiness: false, OomKillDisable: false };
  const limits = { ...LIMIT_FACTS, cgroupVersion: 2, abilities } as const;
  const { config, warnings } = await planned('--memory-swappiness 10 --oom-kill-disable', {
    limits,
  });
  t.deepEqual(warnings, [
    'Your kernel does not support memory swappiness capabilities or the cgroup is not mounted. Memory swappiness discarded.',
    'Your kernel does not support OomKillDisable. OomKillDisable discarded.',
  ]);
  t.is(config.resources.memorySwappiness, undefined);
  const record = JSON.parse(JSON.stringify(config.standalone));
  t.is(requestOf(record).hostConfig.memorySwappiness, undefined);
  t.is(config.namespaces?.cgroup, 'private');
});

test('with systemd cgroups, a container is placed in a slice', async (t) => {
  const limits = { ...LIMIT_FACTS, cgroupVersion: 2, hasSlices: true } as const;
  const { config } = await planned('--cgroup-parent batch.slice', { limits });
  t.is(config.cgroupParent, 'batch.slice');
  await t.throwsAsync(planned('--cgroup-parent /batch', { limits }), {
    message: 'cgroup-parent for systemd cgroup should be a valid slice named as "xxx.slice"',
  });
});

test('options that have no effect on this host give a warning', async (t) => {
  const { warnings } = await planned(
    '--security-opt apparmor=mine --security-opt label=type:t --log-driver fluentd --log-opt fluentd-retry-wait=1s --log-opt tag=x',
    { confinement: { apparmor: { isAvailable: false, warnings: [] }, selinux: false } },
  );
  t.deepEqual(warnings, [
    'The log option "fluentd-retry-wait" has no effect: logs are always buffered on this host until they are delivered.',
    'The AppArmor profile "mine" has no effect: AppArmor is disabled on this host.',
    'The SELinux label "type:t" has no effect: SELinux is disabled on this host.',
  ]);
});

test('an AppArmor profile gives a warning if the default profile cannot be loaded', async (t) => {
  const apparmor = { isAvailable: false, warnings: ['the parser is missing'] };
  const { warnings } = await planned('--security-opt apparmor=mine', {
    confinement: { apparmor, selinux: false },
  });
  t.deepEqual(warnings, ['The AppArmor profile "mine" has no effect: the parser is missing.']);
});

test('an unknown network driver option is kept with a warning', async (t) => {
  const { config, warnings } = await planned('--network name=front,driver-opt=org.example.a=on');
  t.deepEqual(warnings, [
    'The endpoint driver option "org.example.a" has no effect: no network driver supports it.',
  ]);
  t.like(config.standalone?.networkingConfig, {
    EndpointsConfig: { front: { DriverOpts: { 'org.example.a': 'on' } } },
  });
});

test('options that have no effect on Linux give a warning', async (t) => {
  t.regex(
    (await planned('-v /a:/b:cached')).warnings[0] ?? '',
    /mount consistency "cached" has no effect/,
  );
});

test('DNS flags and --add-host are written to resolv.conf and hosts', async (t) => {
  const { config } = await planned(
    '--dns 192.0.2.1 --dns-search a.example --dns-option ndots:2 --add-host db:192.0.2.7 --add-host host:host-gateway -h web.example',
    { gateway: '10.9.0.1' },
  );
  t.is(config.resolvConf, 'nameserver 192.0.2.1\nsearch a.example\noptions ndots:2\n');
  t.deepEqual(config.hosts.split('\n').slice(-3), ['192.0.2.7\tdb', '10.9.0.1\thost', '']);
});

test('host defaults apply to options that a request does not set', async (t) => {
  const defaults = {
    nameservers: ['192.0.2.9'],
    dnsSearch: [],
    dnsOptions: [],
    ulimits: [{ name: 'nofile', soft: 5, hard: 5 }],
    logDriver: 'local',
    logOptions: { 'max-size': '1m' },
  } as const;
  const { config } = await planned('--ulimit nproc=7', { defaults });
  t.regex(config.resolvConf, /^nameserver 192.0.2.9\n/);
  t.deepEqual(
    config.ulimits.map(({ name }) => name),
    ['nproc', 'nofile'],
  );
  t.like(config, { logDriver: 'local', logMaxBytes: 1 << 20 });
});

test("a container's networks and ports follow its flags", async (t) => {
  const attached = async (flags: string) => {
    const { body } = await docker.create(flags.split(' '));
    const container = { id: 'x', name: 'web', hostname: 'web' };
    return attachmentOf(checkRequest(body), container);
  };
  t.is(await attached('--network none'), undefined);
  t.is(await attached('--network container:db'), undefined);
  t.like(await attached('-p 80 -p 127.0.0.1:8000-8010:53/udp --expose 90 -P --link db:sql'), {
    endpoints: [{ network: 'bridge', aliases: [], links: { sql: 'db' } }],
    ports: [
      { protocol: 'udp', target: 53, hostAddress: '127.0.0.1', first: 8000, last: 8010 },
      { protocol: 'tcp', target: 80, hostAddress: '', first: 0, last: 0 },
      { protocol: 'tcp', target: 90, hostAddress: '', first: 0, last: 0 },
    ],
  });
  const two = await attached(
    '--network name=back,alias=b,ip=10.1.0.7,ip6=fd00::7 --network name=front,gw-priority=2 --mac-address 02:00:00:00:00:01',
  );
  t.like(two?.endpoints[0], { network: 'front', aliases: [], gatewayPriority: 2 });
  t.like(two?.endpoints[1], {
    network: 'back',
    aliases: ['b'],
    address: '10.1.0.7',
    address6: 'fd00::7',
    macAddress: '02:00:00:00:00:01',
  });
});

test('connecting a network keeps the implicit default network, and a disconnected one stays off', async (t) => {
  const { body } = await docker.create([]);
  const back = { id: 'b'.repeat(64), name: 'back' };
  const networks = (request: ReturnType<typeof checkRequest>) =>
    attachmentOf(request, { id: 'x', name: 'web', hostname: 'web' })?.endpoints.map(
      ({ network }) => network,
    );
  const joined = withEndpoint(checkRequest(body), back, endpointConfig.decode({}, ''));
  t.deepEqual(networks(joined), ['bridge', 'back']);
  const left = withEndpoint(joined, { id: 'b1', name: 'bridge' }, undefined);
  t.deepEqual(networks(left), ['back']);
});

test('a create request is stored with its container and can be read back', async (t) => {
  const { config } = await planned('-v /src:/a --expose 90 --health-cmd ls --health-interval 1s');
  const record = config.standalone;
  if (record === undefined) throw new Error('no record');
  const kept = requestOf(JSON.parse(JSON.stringify(record)));
  t.deepEqual(kept.hostConfig.binds, ['/src:/a']);
  t.deepEqual(kept.config.exposedPorts, ['90/tcp', '80/tcp']);
  t.like(record.healthcheck, { test: ['CMD-SHELL', 'ls'], intervalNs: 1_000_000_000 });
});
