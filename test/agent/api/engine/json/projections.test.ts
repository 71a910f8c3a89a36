import { X509Certificate } from 'node:crypto';
import test from 'ava';
import { clusterSpec, clusterTls } from '../../../../../agent/api/engine/json/cluster.ts';
import {
  containerJson,
  containerSummaryJson,
  statusText,
} from '../../../../../agent/api/engine/json/container.ts';
import { configJson, secretJson, secretSpec } from '../../../../../agent/api/engine/json/files.ts';
import { historyJson, imageJson } from '../../../../../agent/api/engine/json/image.ts';
import {
  clusterNetworkSpec,
  networkJson,
  networkRequest,
} from '../../../../../agent/api/engine/json/network.ts';
import { nodeJson, nodeSpec } from '../../../../../agent/api/engine/json/node.ts';
import { progressBar } from '../../../../../agent/api/engine/json/progress-bar.ts';
import { statsJson } from '../../../../../agent/api/engine/json/stats.ts';
import { taskJson } from '../../../../../agent/api/engine/json/task.ts';
import { tlsInfo } from '../../../../../agent/api/engine/json/tls-info.ts';
import { topJson } from '../../../../../agent/api/engine/json/top.ts';
import { humanDuration } from '../../../../../shared/docker/duration.ts';
import { humanSize } from '../../../../../shared/docker/size.ts';
import {
  Cluster,
  NodeDescription,
  NodeState,
  type NodeTls,
  TaskState,
} from '../../../../../shared/gen/shoal/v1/objects.ts';
import { createRootCa } from '../../../../../shared/pki/io/x509.ts';
import { containerConfig } from '../../../../support/container-config.ts';
import { imageFixture } from '../../../../support/fake-host.ts';
import {
  configFixture,
  networkFixture,
  nodeFixture,
  secretFixture,
  taskFixture,
} from '../../../../support/objects.ts';
import fc from '../../../../support/properties.ts';

const wire = (value: unknown): Record<string, unknown> => JSON.parse(JSON.stringify(value));

test('a cluster spec round-trips through JSON', (t) => {
  const size = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });
  const spec = fc.record({
    name: fc.string(),
    labels: fc.dictionary(fc.string(), fc.string(), { noNullPrototype: true }),
    taskHistoryLimit: fc.integer({ min: -5, max: 100 }),
    snapshotInterval: size,
    keepOldSnapshots: size,
    logEntriesForSlowFollowers: size,
    electionTick: size,
    heartbeatTick: size,
    dispatcherHeartbeatNs: size,
    nodeCertExpiryNs: size,
    externalCas: fc.constant<never[]>([]),
    forceRotate: size,
    autolockManagers: fc.boolean(),
    defaultLogDriver: fc.option(fc.record({ name: fc.string(), options: fc.constant({}) }), {
      nil: undefined,
    }),
  });
  fc.assert(
    fc.property(spec, (given) => {
      t.deepEqual(clusterSpec.decode(wire(clusterSpec.encode(given)), ''), given);
    }),
  );
});

test("the task history limit defaults to Swarm's value, and 0 stays 0", (t) => {
  t.is(clusterSpec.decode({}, '').taskHistoryLimit, 5);
  const none = { Orchestration: { TaskHistoryRetentionLimit: 0 } };
  t.is(clusterSpec.decode(none, '').taskHistoryLimit, 0);
});

test("a node shows its manager status, and its TLS info if it matches the cluster's", (t) => {
  const info = { TrustRoot: 'PEM', CertIssuerSubject: 's', CertIssuerPublicKey: 'k' };
  const node = {
    ...nodeFixture({
      status: { state: NodeState.DOWN, address: '10.0.0.1', downRule: 'overload' },
    }),
    managerStatus: {
      raftId: '1',
      address: '10.0.0.1:2377',
      raftAddress: '',
      leader: true,
      reachable: false,
    },
  };
  const up = { ...node, status: { state: NodeState.READY, address: '10.0.0.1', message: '' } };
  const reporting = (tls: NodeTls, is: typeof node = up) =>
    ({ ...is, description: NodeDescription.fromPartial({ ...node.description, tls }) }) as const;
  const tls = { info, rootDigest: 'new', issuerDigest: 'new' };
  const done = reporting({ issuerDigest: 'new', rootDigests: ['new'], keyDigest: 'k' }, node);
  const shown = nodeJson(done, tls);
  t.like(wire(shown), {
    Status: { State: 'down', Addr: '10.0.0.1', DownRule: 'overload' },
    ManagerStatus: { Leader: true, Reachability: 'unreachable', Addr: '10.0.0.1:2377' },
    Spec: { Role: 'worker', Availability: 'active' },
    Description: { Hostname: node.description?.hostname },
  });
  t.deepEqual(shown.Description.TLSInfo, info);
  t.deepEqual(wire(shown.Description).Engine, {
    EngineVersion: '28.2.2',
    Plugins: [
      { Type: 'Network', Name: 'overlay' },
      { Type: 'Volume', Name: 'local' },
      { Type: 'Log', Name: 'json-file' },
    ],
  });
  const shownTls = (own: NodeTls) => nodeJson(reporting(own), tls).Description.TLSInfo;
  const late = shownTls({ issuerDigest: 'old', rootDigests: ['old', 'new'], keyDigest: 'k' });
  t.deepEqual(late, {
    TrustRoot: '',
    CertIssuerSubject: Buffer.from('old').toString('base64'),
    CertIssuerPublicKey: '',
  });
  t.deepEqual(
    shownTls({ issuerDigest: 'new', rootDigests: ['old', 'new'], keyDigest: 'k' }),
    { ...info, TrustRoot: '' },
    'it still trusts the old root',
  );
  t.is(nodeJson(up, tls).Description.TLSInfo?.CertIssuerSubject, '', 'it reported nothing');
});

test('a down node shows the new root CA after a rotation has finished', (t) => {
  const info = { TrustRoot: 'PEM', CertIssuerSubject: 's', CertIssuerPublicKey: 'k' };
  const own = { issuerDigest: 'old', rootDigests: ['old'], keyDigest: 'k' };
  const shown = (state: NodeState, rootDigest: string) => {
    const node = nodeFixture({ status: { state }, description: { tls: own } });
    return nodeJson(node, { info, rootDigest, issuerDigest: 'new' }).Description.TLSInfo;
  };
  t.deepEqual(shown(NodeState.DOWN, 'new'), info);
  t.is(shown(NodeState.READY, 'new')?.TrustRoot, '', 'one that is up shows what it has');
  t.not(shown(NodeState.DOWN, 'old')?.CertIssuerSubject, 's', 'the rotation goes on');
});

test('during a root rotation, a cluster shows the old root as trusted and the new one as issuer', (t) => {
  const [old, next] = [createRootCa('swarm-ca'), createRootCa('next-ca')];
  const rotation = { ...next, crossSignedPem: '' };
  const cluster = Cluster.fromPartial({ rootCa: { ...old, rotation } });
  const shown = clusterTls(cluster);
  t.is(shown.TrustRoot, old.certificatePem);
  t.is(shown.CertIssuerPublicKey, tlsInfo(next.certificatePem).CertIssuerPublicKey);
  t.deepEqual(clusterTls(Cluster.fromPartial({ rootCa: old })), tlsInfo(old.certificatePem));
});

test('a node spec with an unknown role is rejected with the list of valid roles', (t) => {
  t.throws(() => nodeSpec.decode({ Role: 'boss' }, ''), {
    message: 'Role must be one of worker, manager, not "boss"',
  });
});

test('a task shows its state name, its error and its networks', (t) => {
  const network = networkFixture({ ipam: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }] });
  const task = taskFixture({
    nodeId: 'n',
    status: {
      state: TaskState.FAILED,
      err: 'task: non-zero exit (3)',
      container: { containerId: 'c', pid: 5, exitCode: 3 },
    },
    networks: [{ networkId: network.id, addresses: ['10.0.1.5/24'] }],
  });
  t.like(wire(taskJson(task, (id) => (id === network.id ? network : undefined))), {
    Slot: 1,
    NodeID: 'n',
    DesiredState: 'running',
    Status: {
      State: 'failed',
      Err: 'task: non-zero exit (3)',
      ContainerStatus: { ContainerID: 'c', PID: 5, ExitCode: 3 },
    },
    NetworksAttachments: [{ Addresses: ['10.0.1.5/24'], Network: { ID: network.id } }],
  });
});

test('a global task has no slot', (t) => {
  t.false('Slot' in taskJson(taskFixture({ slot: 0 }), () => undefined));
});

test('a job task has the desired state complete, and its slots start at 0 as clients expect', (t) => {
  const shown = (task: Parameters<typeof taskFixture>[0]) =>
    wire(taskJson(taskFixture({ jobIteration: 2, ...task }), () => undefined));
  t.like(shown({ slot: 1, desiredState: TaskState.RUNNING }), {
    Slot: 0,
    DesiredState: 'complete',
    JobIteration: { Index: 2 },
  });
  t.like(shown({ slot: 5, desiredState: TaskState.SHUTDOWN }), {
    Slot: 4,
    DesiredState: 'shutdown',
  });
  t.is(shown({ slot: 0 }).Slot, undefined);
});

test('a task shows its assigned generic resources', (t) => {
  const assignedResources = [
    { kind: 'gpu', value: { $case: 'named' as const, value: 'UUID1' } },
    { kind: 'fpga', value: { $case: 'discrete' as const, value: 2 } },
  ];
  t.deepEqual(
    wire(taskJson(taskFixture({ assignedResources }), () => undefined)).GenericResources,
    [
      { NamedResourceSpec: { Kind: 'gpu', Value: 'UUID1' } },
      { DiscreteResourceSpec: { Kind: 'fpga', Value: 2 } },
    ],
  );
});

test('a config shows its data, but a secret does not', (t) => {
  t.like(wire(configJson(configFixture())), {
    Spec: { Data: Buffer.from('key = value').toString('base64') },
  });
  t.false(JSON.stringify(secretJson(secretFixture())).includes('Data'));
  t.is(secretSpec.decode({ Data: 'aHVzaA==' }, '').data.toString(), 'hush');
});

test('a network request is converted to a spec, and unsupported fields are rejected by name', (t) => {
  const create = (body: unknown) => clusterNetworkSpec(networkRequest.decode(body, ''));
  const spec = create({
    Name: 'n',
    Driver: 'overlay',
    CheckDuplicate: true,
    EnableIPv4: true,
    IPAM: { Driver: 'default', Options: {}, Config: [{ Subnet: '10.9.0.0/24' }] },
    Options: { encrypted: '' },
  });
  t.like(spec, { name: 'n', driver: 'overlay', driverOptions: { encrypted: '' } });
  t.is(spec.ipam[0]?.subnet, '10.9.0.0/24');
  for (const [body, field] of [
    [{ ConfigFrom: { Network: 'x' }, EnableIPv6: true }, 'configuration network "x"'],
    [{ IPAM: { Driver: 'dhcp' } }, 'IPAM.Driver'],
    [{ EnableIPv4: false }, 'EnableIPv4'],
  ] as const) {
    const error = t.throws(() => create(body));
    t.true(error.message.includes(field), error.message);
  }
});

test('a network shows the allocated values rather than the requested ones', (t) => {
  const network = networkFixture({
    vni: 4097,
    ipam: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }],
  });
  t.like(wire(networkJson(network, [])), {
    Scope: 'swarm',
    IPAM: { Config: [{ Subnet: '10.0.1.0/24', Gateway: '10.0.1.1' }] },
    Options: { 'com.docker.network.driver.overlay.vxlanid_list': '4097' },
    Containers: {},
  });
});

const RUNNING = {
  status: 'running',
  pid: 7,
  exitCode: 0,
  oomKilled: false,
  startedAtMs: 1000,
  finishedAtMs: 0,
  error: '',
} as const;

test("statusText() formats a container's state like docker ps", (t) => {
  t.is(statusText(RUNNING, 4_500), 'Up 3 seconds');
  t.is(
    statusText({ ...RUNNING, status: 'exited', exitCode: 137, finishedAtMs: 2_000 }, 62_000),
    'Exited (137) About a minute ago',
  );
  t.is(statusText({ ...RUNNING, status: 'created' }, 0), 'Created');
});

test('a container shows its address, image and limits where clients look for them', (t) => {
  const config = containerConfig('sleep 1', {
    name: 'web.1.abc',
    hostname: 'h',
    network: {
      mode: 'netns',
      path: '/run/netns/x',
      endpoints: [
        {
          networkId: 'net1',
          networkName: 'ov',
          address: '10.0.1.5/24',
          gateway: '10.0.1.1',
          macAddress: '02:00:0a:00:01:05',
          aliases: ['web'],
        },
      ],
    },
    resources: { nanoCpus: 5e8, memoryBytes: 64, memoryReservationBytes: 0, pids: 10 },
    mounts: [
      {
        type: 'volume',
        name: 'v',
        source: '/x/_data',
        target: '/v',
        readOnly: true,
        driver: 'local',
      },
    ],
  });
  const container = { config, state: RUNNING };
  const shown = wire(containerJson(container, imageFixture().config, { ociRuntime: 'crun' }));
  t.like(shown, {
    Name: '/web.1.abc',
    State: { Running: true, Status: 'running', FinishedAt: '0001-01-01T00:00:00Z' },
    HostConfig: { NanoCpus: 5e8, Memory: 64, PidsLimit: 10, NetworkMode: 'ov', Runtime: 'crun' },
    NetworkSettings: {
      Networks: { ov: { IPAddress: '10.0.1.5', IPPrefixLen: 24, NetworkID: 'net1' } },
    },
    Mounts: [{ Type: 'volume', Name: 'v', Destination: '/v', RW: false }],
  });
  t.like(containerSummaryJson(container, 4_500, imageFixture().config), {
    Names: ['/web.1.abc'],
    State: 'running',
    Status: 'Up 3 seconds',
    Ports: [{ PrivatePort: 80, Type: 'tcp' }],
  });
});

test('a stopped container shows its requested addresses and names', (t) => {
  const networks = {
    front: {
      IPAMConfig: { IPv4Address: '10.0.1.5', IPv6Address: '', LinkLocalIPs: [] },
      Links: ['db:base'],
      Aliases: ['web'],
      MacAddress: '02:42:ac:11:00:02',
      DriverOpts: { 'org.example.a': 'on' },
    },
    back: { IPAMConfig: null, Links: null, MacAddress: '' },
  };
  const config = containerConfig('', {
    network: { mode: 'netns', path: '', endpoints: [] },
    standalone: {
      config: {},
      hostConfig: { NetworkMode: 'front' },
      networkingConfig: { EndpointsConfig: networks },
      autoRemove: false,
      restartPolicy: { name: 'no', maximumRetryCount: 0 },
      restartCount: 0,
      stopped: false,
    },
  });
  const state = { ...RUNNING, pid: 0, startedAtMs: 0, status: 'created' as const };
  const { NetworkSettings } = containerJson({ config, state }, imageFixture().config);
  t.like(NetworkSettings.Networks, {
    front: { ...networks.front, IPAMConfig: { IPv4Address: '10.0.1.5' } },
    back: networks.back,
  });
});

test('health is formatted like docker ps and docker inspect', (t) => {
  const probe = { startedAtMs: 1_000, endedAtMs: 1_500, exitCode: 1, output: 'refused' };
  const check = {
    test: ['CMD-SHELL', 'wget -q localhost'],
    intervalNs: 1e9,
    timeoutNs: 2e9,
    startPeriodNs: 0,
    startIntervalNs: 0,
    retries: 3,
  };
  const view = { status: 'starting', failingStreak: 1, log: [probe], check } as const;
  t.is(statusText(RUNNING, 4_500, view), 'Up 3 seconds (health: starting)');
  t.is(statusText(RUNNING, 4_500, { ...view, status: 'healthy' }), 'Up 3 seconds (healthy)');
  t.is(statusText(RUNNING, 4_500, { ...view, status: 'unhealthy' }), 'Up 3 seconds (unhealthy)');
  const exited = { ...RUNNING, status: 'exited', finishedAtMs: 2_000 } as const;
  t.is(statusText(exited, 4_500, view), 'Exited (0) 2 seconds ago');
  const container = { config: containerConfig('sleep 1'), state: RUNNING };
  t.like(wire(containerJson(container, imageFixture().config, { health: view })), {
    State: {
      Health: {
        Status: 'starting',
        FailingStreak: 1,
        Log: [
          {
            Start: '1970-01-01T00:00:01.000Z',
            End: '1970-01-01T00:00:01.500Z',
            ExitCode: 1,
            Output: 'refused',
          },
        ],
      },
    },
    Config: { Healthcheck: { Test: check.test, Interval: 1e9, Timeout: 2e9, Retries: 3 } },
  });
  const bare = containerJson(container, imageFixture().config);
  t.false('Health' in bare.State, 'as Docker does without a check');
});

test('an image shows null for missing fields, as Go does', (t) => {
  const shown = imageJson(imageFixture(), { api: 48, hasVersion: true });
  t.deepEqual<object, object>(shown.ContainerConfig, shown.Config);
  t.true('Hostname' in imageJson(imageFixture(), { api: 49, hasVersion: true }).Config);
  t.false('Hostname' in imageJson(imageFixture(), { api: 50, hasVersion: true }).Config);
  t.true(
    'Hostname' in imageJson(imageFixture(), { api: 51, hasVersion: false }).Config,
    'without a version',
  );
  t.false('VirtualSize' in shown, 'newer clients do not get it');
  t.is(imageJson(imageFixture(), { api: 43, hasVersion: true }).VirtualSize, shown.Size);
  t.is(shown.Config.Entrypoint, null);
  t.deepEqual(shown.Config.ExposedPorts, { '80/tcp': {} });
  t.is(historyJson(imageFixture())[0]?.Id, imageFixture().id);
  const entry = { createdAt: '', createdBy: '', comment: '' };
  const history = [false, true, false].map((emptyLayer) => ({ ...entry, emptyLayer }));
  const layered = imageFixture({ history, layerBytes: [10, 20] });
  t.deepEqual(
    historyJson(layered).map(({ Size }) => Size),
    [20, 0, 10],
  );
});

const DURATIONS: [seconds: number, words: string][] = [
  [0.5, 'Less than a second'],
  [1, '1 second'],
  [59, '59 seconds'],
  [60, 'About a minute'],
  [120, '2 minutes'],
  [3600, 'About an hour'],
  [47 * 3600, '47 hours'],
  [48 * 3600, '2 days'],
  [15 * 86_400, '2 weeks'],
  [70 * 86_400, '2 months'],
  [800 * 86_400, '2 years'],
];
test('humanDuration() formats durations like Docker', (t) => {
  t.deepEqual(
    DURATIONS.map(([seconds]) => humanDuration(seconds * 1000)),
    DURATIONS.map(([, words]) => words),
  );
});

test('humanSize() and progressBar() match the output of docker pull', (t) => {
  t.deepEqual([0, 999, 1500, 3_000_000].map(humanSize), ['0B', '999B', '1.5kB', '3MB']);
  t.is(progressBar(5, 10).length, 53 + '  5B/10B'.length);
  t.regex(progressBar(5, 10), /^\[={25}> {25}\] {2}5B\/10B$/);
});

test('stats of a stopped container are zeros', (t) => {
  const shown = wire(statsJson({ id: 'c', name: 'n' }, undefined, undefined));
  t.like(shown, {
    name: '/n',
    read: '0001-01-01T00:00:00Z',
    cpu_stats: { cpu_usage: { total_usage: 0 } },
  });
  t.deepEqual(shown.memory_stats, {});
});

test('topJson() has a PID column in both styles', (t) => {
  const row = {
    user: 'root',
    pid: 7,
    parentPid: 1,
    cpuPercent: 0,
    startedAt: 0,
    tty: '?',
    cpuSeconds: 3725,
    command: 'x',
  };
  t.deepEqual(topJson([row], '-ef', 0).Processes[0]?.slice(0, 3), ['root', '7', '1']);
  t.is(topJson([row], '-ef', 0).Processes[0]?.[6], '01:02:05');
  t.deepEqual(topJson([row], 'aux', 0).Titles.slice(0, 2), ['USER', 'PID']);
});

test("tlsInfo() returns the root's subject and public key as base64-encoded DER", (t) => {
  const { certificatePem } = createRootCa('swarm-ca');
  const certificate = new X509Certificate(certificatePem);
  const spki = certificate.publicKey.export({ type: 'spki', format: 'der' });
  const info = tlsInfo(certificatePem);
  t.is(info.CertIssuerPublicKey, spki.toString('base64'));
  t.true(Buffer.from(info.CertIssuerSubject, 'base64').includes('swarm-ca'));
  t.is(info.TrustRoot, certificatePem);
});

test('tlsInfo() is empty for an invalid certificate', (t) => {
  t.is(tlsInfo('CERT').TrustRoot, '');
  t.is(tlsInfo('').CertIssuerPublicKey, '');
});

test('external CAs are returned as the client sent them', (t) => {
  const CAConfig = {
    ExternalCAs: [{ Protocol: 'cfssl', URL: 'x', Options: { profile: 'a' }, CACert: 'pem' }],
  };
  t.like(clusterSpec.encode(clusterSpec.decode({ CAConfig }, '')), { CAConfig });
});

test('inspect shows the defaults of a host with cgroup v2 and AppArmor as Docker does', (t) => {
  const shown = (state: Parameters<typeof containerJson>[0]['state']) =>
    wire(
      containerJson({ config: containerConfig('sleep 1'), state }, undefined, {
        cgroupVersion: 2,
        apparmorProfile: 'docker-default',
      }),
    );
  t.like(shown(RUNNING), {
    AppArmorProfile: 'docker-default',
    HostConfig: { OomKillDisable: null, CgroupnsMode: 'private' },
  });
  t.like(shown({ ...RUNNING, startedAtMs: 0 }), {
    AppArmorProfile: '',
    HostConfig: { OomKillDisable: false },
  });
});

test('inspect shows the requested AppArmor profile only until the first start', (t) => {
  const config = containerConfig('sleep 1', { security: { apparmor: 'mine' } });
  const shown = (startedAtMs: number, apparmorProfile?: string) =>
    containerJson({ config, state: { ...RUNNING, startedAtMs } }, undefined, { apparmorProfile })
      .AppArmorProfile;
  t.is(shown(0), 'mine');
  t.is(shown(1, 'mine'), 'mine');
  t.is(shown(1), '');
});
