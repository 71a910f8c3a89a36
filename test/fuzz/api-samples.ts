// Valid requests that the API fuzzer mutates. Routes without a sample get generic parameters and bodies.
//
// Samples must not contain bind mounts, devices, host namespaces, capabilities, privileged mode, volume driver options, backup
// targets or cloud log drivers. Addresses are pinned to loopback. Mutation adds no such field.
import { pinned } from './mutate.ts';

export const IMAGE = 'fuzz:1';
/** Name of the container, service, network, volume, secret, config and user that the fuzzer creates as targets. */
export const TARGET = 'target';

export type Sample = Readonly<{
  query?: Readonly<Record<string, unknown>>;
  body?: unknown;
  archive?: 'files' | 'image' | 'context';
  /** The request can legitimately stay open, so the fuzzer disconnects. */
  waits?: boolean;
}>;

const CLOSED_PORT = '127.0.0.1:9';
const SECOND = 1e9;
const Labels = { tier: 'front' };
const Healthcheck = { Test: ['CMD', 'true'], Interval: SECOND, Timeout: SECOND, Retries: 1 };
const Ulimits = [{ Name: 'nofile', Soft: 512, Hard: 1_024 }];
const PLATFORM = { os: 'linux', architecture: 'amd64' };
const logOptions = { 'max-size': '1m', 'max-file': '2', 'env-regex': '^A', tag: '{{.Name}}' };
const Mounts = [
  {
    Type: pinned('volume'),
    Source: 'data',
    Target: '/data',
    VolumeOptions: { NoCopy: true, Labels },
  },
  { Type: pinned('tmpfs'), Target: '/scratch', TmpfsOptions: { SizeBytes: 1 << 20, Mode: 0o700 } },
];
const endpoint = {
  Aliases: ['alias'],
  IPAMConfig: { IPv4Address: '' },
  MacAddress: '',
  GwPriority: 1,
};
const resources = {
  Memory: 64 << 20,
  MemorySwap: 128 << 20,
  CpuShares: 512,
  CpusetCpus: '0',
  PidsLimit: 64,
  RestartPolicy: { Name: 'no', MaximumRetryCount: 0 },
};

const config = {
  Hostname: 'name',
  Domainname: 'test',
  User: '0:0',
  Env: ['A=1'],
  Cmd: ['true'],
  Entrypoint: [],
  WorkingDir: '/tmp',
  Labels,
  Healthcheck,
  ExposedPorts: { '80/tcp': {} },
  Volumes: { '/anonymous': {} },
  StopSignal: 'SIGKILL',
  StopTimeout: 1,
  OnBuild: [],
  Tty: false,
};
const container = {
  ...config,
  Image: IMAGE,
  HostConfig: {
    ...resources,
    Mounts,
    Ulimits,
    LogConfig: { Type: 'json-file', Config: logOptions },
    PortBindings: { '80/tcp': [{ HostIp: pinned('127.0.0.1'), HostPort: '0' }] },
    Dns: [pinned('127.0.0.1')],
    DnsSearch: ['test'],
    DnsOptions: ['ndots:1'],
    ExtraHosts: ['other:127.0.0.1'],
    GroupAdd: ['5'],
    CapDrop: ['NET_RAW'],
    Tmpfs: { '/run': 'size=1m' },
    ShmSize: 1 << 20,
    ConsoleSize: [24, 80],
    Annotations: Labels,
  },
  NetworkingConfig: { EndpointsConfig: { [TARGET]: endpoint } },
};

const rollout = {
  Parallelism: 1,
  Delay: SECOND,
  FailureAction: 'pause',
  Monitor: SECOND,
  MaxFailureRatio: 0.5,
  Order: 'stop-first',
};
const service = {
  Name: TARGET,
  Labels: { ...Labels, 'shoal.partition': 'keep' },
  TaskTemplate: {
    ContainerSpec: {
      Image: IMAGE,
      Command: ['serve'],
      Args: [],
      Hostname: '{{.Service.Name}}',
      Env: ['A={{.Task.Slot}}'],
      Dir: '/tmp',
      User: '0',
      Groups: ['5'],
      Labels,
      Mounts,
      Healthcheck,
      Ulimits,
      StopSignal: 'SIGKILL',
      StopGracePeriod: SECOND,
      Hosts: ['127.0.0.1 other'],
      DNSConfig: { Nameservers: [pinned('127.0.0.1')], Search: ['test'] },
      Secrets: [
        {
          SecretName: TARGET,
          SecretID: '$secret',
          File: { Name: 'key', UID: '0', GID: '0', Mode: 0o400 },
        },
      ],
    },
    Resources: {
      Limits: { NanoCPUs: SECOND, MemoryBytes: 64 << 20, Pids: 64 },
      Reservations: { GenericResources: [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }] },
    },
    RestartPolicy: { Condition: 'any', Delay: SECOND, MaxAttempts: 1, Window: SECOND },
    Placement: {
      Constraints: ['node.labels.zone==a'],
      Preferences: [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }],
      MaxReplicas: 2,
      Platforms: [{ OS: 'linux' }],
    },
    LogDriver: { Name: 'json-file', Options: logOptions },
    ForceUpdate: 0,
  },
  Mode: { Replicated: { Replicas: 1 } },
  UpdateConfig: rollout,
  RollbackConfig: rollout,
  EndpointSpec: {
    Mode: 'vip',
    Ports: [
      { Name: 'web', Protocol: 'tcp', TargetPort: 80, PublishedPort: 0, PublishMode: 'host' },
    ],
  },
};
const job = {
  Name: 'job',
  TaskTemplate: { ContainerSpec: { Image: IMAGE } },
  Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } },
  Cron: {
    Schedule: '*/5 0-3 1 1 *',
    TimeZone: 'Europe/Berlin',
    Concurrency: 'forbid',
    KeepCompleted: 1,
  },
};
const network = {
  Name: 'new',
  Labels,
  Attachable: true,
  Internal: false,
  EnableIPv6: false,
  Options: { 'com.docker.network.driver.mtu': '1400' },
  IPAM: {
    Driver: 'default',
    Config: [
      {
        Subnet: '192.0.2.0/24',
        IPRange: '192.0.2.0/25',
        Gateway: '192.0.2.1',
        AuxiliaryAddresses: { a: '192.0.2.9' },
      },
    ],
  },
};
const clusterSpec = {
  Name: 'default',
  Labels,
  Orchestration: { TaskHistoryRetentionLimit: 5 },
  Raft: { SnapshotInterval: 10_000, KeepOldSnapshots: 0, LogEntriesForSlowFollowers: 500 },
  // Valid but extreme periods would disturb the rest of the run.
  Dispatcher: { HeartbeatPeriod: pinned(5 * SECOND) },
  CAConfig: { NodeCertExpiry: 7_776_000 * SECOND },
  TaskDefaults: { LogDriver: { Name: 'json-file', Options: logOptions } },
};
const file = { Name: TARGET, Labels, Data: 'dmFsdWU=', Templating: { Name: 'golang' } };
const permissions = { Role: 'operator', Prefixes: ['shop_'], Labels: ['tier=front'] };
const addresses = { ListenAddr: pinned('127.0.0.1:2377'), AdvertiseAddr: pinned('127.0.0.1') };

const filtered = (filters: object, query: object = {}): Sample => ({
  query: { filters: { label: ['tier=front'], ...filters }, ...query },
});
const named = { name: ['^tar.*t$'], id: { a: true } };
const streams = {
  stream: '1',
  stdin: '1',
  stdout: '1',
  stderr: '1',
  logs: '1',
  detachKeys: 'ctrl-a,b',
};
const logs: Sample = {
  query: {
    stdout: '1',
    stderr: '1',
    follow: '1',
    details: '1',
    timestamps: '1',
    tail: '5',
    since: '1.5',
    until: '2100000000',
  },
  waits: true,
};
const version = { version: '$version' };
const stop: Sample = { query: { t: '0', signal: 'KILL' }, waits: true };
const resize: Sample = { query: { h: '24', w: '80' } };
const prune = filtered({ until: ['24h'] });
const changes = 'ENV A=1';

export const SAMPLES: Readonly<Record<string, readonly Sample[]>> = {
  'POST /auth': [
    { body: { username: 'ann', password: 'word', serveraddress: pinned(CLOSED_PORT) } },
  ],
  'GET /events': [
    { ...filtered({ type: ['container'] }, { since: '1', until: '2' }), waits: true },
  ],
  'GET /system/df': [{ query: { type: 'volume' } }],
  'GET /audit': [{ query: { limit: '5', since: '1h', who: TARGET } }],

  'GET /containers/json': [
    filtered(
      {
        ...named,
        status: ['running'],
        exited: ['0'],
        publish: ['80-90/tcp'],
        ancestor: [IMAGE],
        before: [TARGET],
      },
      { all: '1', limit: '3', size: '1' },
    ),
  ],
  'POST /containers/create': [{ query: { name: '', platform: 'linux' }, body: container }],
  'POST /containers/prune': [prune],
  'POST /containers/{id}/update': [{ body: resources }],
  'POST /containers/{id}/rename': [{ query: { name: TARGET } }],
  'POST /containers/{id}/kill': [{ query: { signal: 'WINCH' } }],
  'POST /containers/{id}/stop': [stop],
  'POST /containers/{id}/restart': [stop],
  'POST /containers/{id}/wait': [{ query: { condition: 'next-exit' }, waits: true }],
  'POST /containers/{id}/resize': [resize],
  'POST /containers/{id}/attach': [{ query: streams, waits: true }],
  'GET /containers/{id}/attach/ws': [{ query: streams, waits: true }],
  'GET /containers/{id}/ports/{port}': [{ waits: true }],
  'GET /containers/{id}/logs': [logs],
  'GET /containers/{id}/stats': [{ query: { stream: '0', 'one-shot': '1' }, waits: true }],
  'GET /containers/{id}/top': [{ query: { ps_args: '-o pid,comm' } }],
  'HEAD /containers/{id}/archive': [{ query: { path: '/etc/passwd' } }],
  'GET /containers/{id}/archive': [{ query: { path: '/etc/passwd' } }],
  'PUT /containers/{id}/archive': [
    { query: { path: '/tmp', copyUIDGID: '1', noOverwriteDirNonDir: '0' }, archive: 'files' },
  ],
  'POST /containers/{id}/exec': [
    {
      body: {
        Cmd: ['true'],
        Env: ['A=1'],
        WorkingDir: '/tmp',
        User: '0',
        Tty: true,
        AttachStdout: true,
        DetachKeys: 'ctrl-a',
        ConsoleSize: [24, 80],
      },
    },
  ],
  'POST /exec/{id}/start': [
    { body: { Detach: false, Tty: false, ConsoleSize: [24, 80], HangUp: true }, waits: true },
  ],
  'POST /exec/{id}/resize': [{ ...resize, waits: true }],
  'POST /exec/{id}/kill': [{ query: { signal: 'INT' }, waits: true }],
  'GET /exec/{id}/ws': [{ query: { hangup: '1' }, waits: true }],
  'POST /commit': [
    {
      query: {
        container: TARGET,
        repo: 'new',
        tag: '1',
        author: 'Ann',
        comment: 'text',
        changes,
        pause: '0',
      },
      body: config,
    },
  ],

  'GET /images/json': [
    filtered(
      { reference: ['fu*:[0-9]'], dangling: ['false'], until: ['1h'], since: [IMAGE] },
      { manifests: '1', 'shared-size': '1' },
    ),
  ],
  'GET /images/get': [{ query: { names: IMAGE, platform: PLATFORM } }],
  'GET /images/{name*}/json': [{ query: { platform: PLATFORM, manifests: '0' } }],
  'GET /images/{name*}/history': [{ query: { platform: PLATFORM } }],
  'GET /images/search': [
    { query: { term: pinned(`${CLOSED_PORT}/web`), limit: '5', filters: { stars: ['3'] } } },
  ],
  'POST /images/load': [{ query: { quiet: '1' }, archive: 'image' }],
  'POST /images/create': [
    {
      query: {
        fromSrc: pinned('-'),
        repo: 'new',
        tag: '1',
        message: 'text',
        changes,
        platform: 'linux',
      },
      archive: 'files',
    },
    { query: { fromImage: pinned(`${CLOSED_PORT}/web`), tag: '1' }, waits: true },
  ],
  'POST /images/prune': [prune],
  'POST /images/{name*}/tag': [{ query: { repo: 'new', tag: '1' } }],
  'POST /images/{name*}/push': [{ query: { tag: '1', platform: PLATFORM }, waits: true }],
  'POST /images/{name*}/signatures': [{ body: { Payload: 'e30=', Signature: 'AAAA' } }],
  'POST /images/{name*}/verify': [
    { body: { Keys: ['-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n'] } },
  ],
  'POST /build': [
    {
      query: {
        t: 'new:1',
        dockerfile: 'Dockerfile',
        target: '',
        platform: 'linux',
        buildargs: { A: '1' },
        labels: Labels,
        ulimits: Ulimits,
        memory: '0',
        extrahosts: 'other:127.0.0.1',
        version: '1',
      },
      archive: 'context',
    },
  ],
  'POST /build/prune': [{ query: { 'reserved-space': '0', filters: { until: ['24h'] } } }],

  'GET /volumes': [filtered({ name: named.name, dangling: ['true'] })],
  'POST /volumes/create': [
    { body: { Name: 'new', Driver: 'local', Labels, DriverOpts: {} } },
    { body: { Name: 'mirrored', Driver: 'replicated', DriverOpts: { size: '1G' } } },
    {
      body: {
        Name: 'disk',
        Driver: 'disk',
        ClusterVolumeSpec: {
          Group: 'g',
          AccessMode: { Scope: 'multi', Sharing: 'all', MountVolume: { MountFlags: ['ro'] } },
          AccessibilityRequirements: { Requisite: [{ Segments: { zone: 'a' } }] },
          CapacityRange: { RequiredBytes: 1, LimitBytes: 2 },
          Availability: 'pause',
        },
      },
    },
  ],
  'POST /volumes/{name}/expand': [{ body: { RequiredBytes: 2 } }],
  'POST /volumes/{name}/snapshots': [{ body: { Name: 'monday' } }],
  'POST /volumes/{name}/detach': [{ body: { Node: 'h1' } }],
  'POST /volumes/{name}/promote': [{ body: { Node: 'h1', AcceptDataLoss: true } }],
  'POST /volumes/{name}/labels': [{ body: { Labels: { tier: 'front' } } }],
  'POST /volumes/prune': [filtered({ all: ['true'] })],
  'POST /volumes/{name}/archive': [
    { query: { label: 'tier=front', force: '1' }, archive: 'files' },
  ],

  'GET /networks': [filtered({ ...named, type: ['custom'], scope: ['local'] })],
  'GET /networks/{id}': [{ query: { verbose: 'true', scope: 'local' } }],
  'POST /networks/create': ['bridge', 'overlay'].map((Driver) => ({
    body: { ...network, Driver },
  })),
  'POST /networks/prune': [prune],
  'POST /networks/{id}/connect': [{ body: { Container: TARGET, EndpointConfig: endpoint } }],
  'POST /networks/{id}/disconnect': [{ body: { Container: TARGET, Force: true } }],

  'GET /services': [filtered({ ...named, mode: ['replicated'] }, { status: '1' })],
  'POST /services/create': [{ body: { ...service, Name: 'new' } }, { body: job }],
  'POST /services/check': [
    {
      body: {
        Changes: [
          { Action: 'create-network', Body: { Name: 'new', Driver: 'overlay' } },
          { Action: 'create-secret', Body: { Name: 'new', Data: 'AA==' } },
          { Action: 'create-service', Body: { ...service, Name: 'new' } },
          { Action: 'remove-service', Name: 'new' },
        ],
      },
    },
  ],
  'GET /stacks/{name}/releases': [{ query: { specs: '1' } }],
  'POST /stacks/{name}/releases': [
    {
      body: {
        Changes: [
          {
            Action: 'create',
            Name: 'new',
            Spec: { ...service, Name: 'new', Labels: { 'com.docker.stack.namespace': TARGET } },
          },
        ],
        Watch: ['new'],
        Needs: [{ Service: 'other', On: 'new', Until: 'healthy', Optional: true }],
        Atomic: true,
        AllowSharedVolumes: true,
        AllowDestructive: false,
        KeepData: false,
        AnonymousVolumes: [{ Service: 'shop_web', Path: '/data' }],
        Conversions: [
          { Volume: 'data', ConvertTo: 'local', Labels: {}, SizeBytes: 0, LimitBytes: 0 },
        ],
        OwnVolumes: ['data'],
        EnvFiles: ['.env'],
        Edit: false,
        ExpiresInMs: 1000,
        Note: 'note',
        TimeoutMs: 1000,
      },
    },
  ],
  'POST /stacks/{name}/check': [
    {
      body: {
        Changes: [
          {
            Action: 'create',
            Name: 'new',
            Spec: { ...service, Name: 'new', Labels: { 'com.docker.stack.namespace': TARGET } },
          },
        ],
        Watch: ['new'],
        ExpiresInMs: 1000,
      },
    },
  ],
  'POST /stacks/{name}/rollback': [
    {
      body: {
        To: 1,
        DryRun: true,
        AllowDowntime: true,
        AllowDestructive: false,
        KeepData: false,
        AllowEmptyVolumes: true,
        AllowSharedVolumes: true,
        Note: '',
        TimeoutMs: 1,
      },
    },
  ],
  'POST /services/plan': [{ body: { ...service, Name: 'new' } }],
  'POST /services/{id}/plan': [{ query: version, body: service }],
  'POST /services/{id}/update': [
    { query: { ...version, rollback: '', registryAuthFrom: 'spec' }, body: service },
  ],
  'POST /services/{id}/rollout': [{ query: { ...version, action: 'pause' } }],
  'POST /services/{id}/rebalance': [{ query: { ...version, budget: '1' } }],
  'POST /services/{id}/run': [{ body: { ID: 'r'.repeat(25), Args: ['true'], Env: ['A=1'] } }],
  'POST /services/{id}/volume-move': [
    { query: { step: 'hold', volume: 'data', from: '$node', to: '$node' } },
  ],
  'POST /services/{id}/autoscale': [
    {
      body: {
        Set: { min: '1', max: '3', 'cpu.average': '0.5 cores', warmup: '10s' },
        Unset: ['mode'],
      },
    },
    {
      body: {
        Autoscale: {
          Min: 1,
          Max: 3,
          Metrics: [{ CPU: { Average: 1 } }],
          ToleranceUp: 0.1,
          Warmup: SECOND,
          Schedules: [{ Cron: '0 8 * * 1-5', For: 3_600 * SECOND, Min: 2, Timezone: 'UTC' }],
        },
      },
    },
  ],
  'GET /services/{id}/logs': [logs],
  'GET /tasks': [
    filtered({ ...named, service: [TARGET], node: ['$node'], 'desired-state': ['running'] }),
  ],
  'GET /tasks/{id}/logs': [logs],
  'GET /nodes': [filtered({ ...named, role: ['manager'], membership: ['accepted'] })],
  // The node stays paused, so that no fuzzed service starts a container.
  'POST /nodes/{id}/update': [
    {
      query: version,
      body: { Name: 'name', Labels, Role: pinned('manager'), Availability: pinned('pause') },
    },
  ],
  ...Object.fromEntries(
    ['secrets', 'configs'].flatMap((kind) => [
      [`GET /${kind}`, [filtered(named)]],
      [`POST /${kind}/create`, [{ body: { ...file, Name: 'new' } }]],
      [`POST /${kind}/{id}/update`, [{ query: version, body: file }]],
    ]),
  ),

  'POST /swarm/init': [
    {
      body: {
        ...addresses,
        DataPathPort: 4_789,
        DefaultAddrPool: ['10.20.0.0/16'],
        SubnetSize: 24,
        Spec: clusterSpec,
      },
    },
  ],
  'POST /swarm/join': [
    { body: { ...addresses, RemoteAddrs: [pinned(CLOSED_PORT)], JoinToken: 'SWMTKN-1-a-b' } },
  ],
  'POST /swarm/leave': [{ query: { force: pinned('0') } }],
  'POST /swarm/update': [{ query: { ...version, rotateWorkerToken: '0' }, body: clusterSpec }],
  'POST /swarm/unlock': [{ body: { UnlockKey: 'SWMKEY-1-AAAA' } }],
  'POST /cluster/restore': [
    {
      query: { listenAddr: addresses.ListenAddr, advertiseAddr: addresses.AdvertiseAddr },
      archive: 'files',
    },
  ],
  'POST /cluster/image-policy': [
    { body: { Keys: [], Repositories: ['shop/*'], LeastSeverity: '' } },
  ],
  'POST /cluster/backup-schedule': [
    {
      body: {
        Schedule: '0 3 * * *',
        TimeZone: 'UTC',
        Target: pinned(''),
        KeepCount: 1,
        KeepForMs: 1_000,
      },
    },
  ],
  'POST /cluster/ingress': [
    {
      body: {
        Constraints: ['node.role==manager'],
        HTTPPort: 8080,
        HTTPSPort: 8443,
        TrustedProxies: ['10.0.0.0/8'],
        ProxyProtocol: true,
        DefaultRoute: '',
        DefaultCertificate: '',
      },
    },
  ],
  // Hosts that do not run under their own systemd refuse every plan.
  'POST /cluster/maintenance': [
    { body: { Action: 'start', Plan: { Kind: 'reboot', TimeoutMs: 60_000, Force: true } } },
    { body: { Action: 'set-window', Window: { Times: 'Sun 03:00-05:00', TimeZone: 'UTC' } } },
  ],
  'POST /cluster/hosts': [
    { body: { Max: 0, Min: 0, Adding: 1, Pending: SECOND, Idle: 60 * SECOND, Pack: false } },
  ],
  // The terms are not accepted, so the managers do not connect to the directory.
  'POST /cluster/addresses': [{ body: { AdvertiseAddr: '10.0.0.2', Managers: { a: '10.0.0.1' } } }],
  // The provider is a program that no manager has, so nothing is announced or contacted.
  'POST /cluster/floating-addresses': [
    { body: { Address: pinned('192.0.2.1'), Provider: pinned('program') } },
  ],
  'POST /cluster/dns': [
    {
      body: { Provider: 'program', Zones: ['example.com'], TTL: 60, Delegated: ['*.example.com'] },
    },
  ],
  'POST /cluster/dns/adopt': [{ body: { Hosts: ['example.com'] } }],
  'POST /cluster/ingress/acme': [
    {
      body: {
        Directory: pinned('https://127.0.0.1:9/dir'),
        Email: 'a@example.com',
        AcceptTerms: pinned(false),
      },
    },
  ],
  'POST /users/create': [{ body: { Name: 'new', ...permissions, Hosts: false } }],
  'POST /users/{name}/update': [{ body: permissions }],
  'POST /tokens/create': [{ body: { User: TARGET, Name: 'new', ...permissions, LifeMs: 60_000 } }],
};

export const DOCKERFILE = [
  'ARG A=abc',
  'FROM scratch AS first',
  'ARG A',
  // biome-ignore lint/suspicious/noTemplateCurlyInString: these are Dockerfile variables
  'ENV B=${A#a*} C="${A:-x}"',
  'LABEL tier=front',
  'COPY --chown=1:1 --chmod=644 f* /to/',
  'WORKDIR /to',
  'EXPOSE 80/tcp',
  'HEALTHCHECK --interval=5s CMD ["true"]',
  'CMD ["true"]',
];
