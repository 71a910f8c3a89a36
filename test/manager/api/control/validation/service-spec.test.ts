import test from 'ava';
import {
  checkServiceSpec,
  completeServiceSpec,
} from '../../../../../manager/api/control/validation/service-spec.ts';
import { type ErrorCode, isShoalError } from '../../../../../shared/errors.ts';
import { ServiceSpec } from '../../../../../shared/gen/shoal/v1/objects.ts';
import type { MessageInitShape } from '../../../../support/types.ts';

type Spec = MessageInitShape<typeof ServiceSpec>;
type Task = NonNullable<Spec['task']>;
type Container = NonNullable<Task['container']>;

const spec = (fields: Spec = {}) =>
  completeServiceSpec(
    ServiceSpec.fromPartial({ name: 'web', task: { container: { image: 'web:1' } }, ...fields }),
  );
const withTask = (task: Task) => spec({ task: { container: { image: 'web:1' }, ...task } });
const withContainer = (container: Container) =>
  spec({ task: { container: { image: 'web:1', ...container } } });
const withPorts = (...ports: NonNullable<NonNullable<Spec['endpoint']>['ports']>) =>
  spec({ endpoint: { ports } });
const withMount = (mount: NonNullable<Container['mounts']>[number]) =>
  withContainer({ mounts: [mount] });
const withInterfaces = (...names: string[]) =>
  withTask({
    networks: names.map((name, index) => ({
      target: `n${index}`,
      driverOptions: { 'com.docker.network.endpoint.ifname': name },
    })),
  });

const onAddress = (address: string, more = {}) => ({
  name: `shoal:host-ip=${address}`,
  targetPort: 80,
  publishedPort: 80,
  ...more,
});
const HOST_MODE = { publishMode: 'host' };

const refused: [ServiceSpec, string, ErrorCode?][] = [
  ...['', '0.0.0.0', 'localhost', '0::1'].map((address): [ServiceSpec, string] => [
    withPorts(onAddress(address, HOST_MODE)),
    `EndpointSpec: port 80: host address "${address}" is invalid: expected one IP address in its shortest form, such as 127.0.0.1 or ::1`,
  ]),
  [
    withPorts(onAddress('10.0.0.1')),
    'EndpointSpec: port 80: the host address 10.0.0.1 requires the publish mode host',
  ],
  [
    withPorts(onAddress('::1', { ...HOST_MODE, protocol: 'udp' })),
    'EndpointSpec: port 80: the IPv6 host address ::1 supports only tcp: use an IPv4 address',
  ],
  [
    withPorts(onAddress('::1', HOST_MODE), onAddress('127.0.0.1,::1', HOST_MODE)),
    'EndpointSpec: duplicate published ports provided: 80/tcp',
  ],
  [
    spec({
      task: { container: { image: 'web:1' }, networks: [{ target: 'host' }] },
      endpoint: { ports: [onAddress('::1', HOST_MODE)] },
    }),
    'EndpointSpec: ports cannot be published with network host',
  ],
  [
    withContainer({ labels: { 'shoal.privileged': 'yes' } }),
    'ContainerSpec: labels: shoal.privileged: expected true or false, not "yes"',
  ],
  [
    withContainer({ labels: { 'shoal.network-of': 'vpn' } }),
    'ContainerSpec: labels: shoal.network-of: the service cannot have networks of its own: use the network none',
  ],
  [
    withContainer({ labels: { 'shoal.secret-env': 'A=/etc/passwd' } }),
    'ContainerSpec: labels: shoal.secret-env: A needs a secret with the target "/etc/passwd": add the secret, or remove the variable from the label',
  ],
  [
    spec({ labels: { 'shoal.gpus': 'all' } }),
    'labels: shoal.gpus is a container label: set it with --container-label',
  ],
  [spec({ name: '' }), 'name must be provided'],
  [spec({ name: 'a b' }), 'name must be valid as a DNS name component'],
  [spec({ name: '-a' }), 'name must be valid as a DNS name component'],
  [spec({ name: 'a'.repeat(64) }), 'name must be 63 characters or fewer'],
  [spec({ labels: { ' ': 'x' } }), 'labels: a label key cannot be empty'],
  [
    spec({ labels: { 'shoal.drain-delay': '5' } }),
    'labels: shoal.drain-delay "5" is invalid: use a duration of up to 1h, like 10s',
  ],
  [
    spec({ labels: { 'shoal.partition': 'stop-after 5s' } }),
    'labels: shoal.partition "stop-after 5s" is not valid: use keep, "stop-after 2m" or "replace-after 2m", with a duration from 10s to 24h',
  ],
  [
    spec({
      labels: { 'shoal.partition': 'stop-after 1m' },
      update: { parallelism: 1, order: 'start-first' },
    }),
    'labels: shoal.partition stop-after does not allow an old and a new task to overlap: use the update and rollback order stop-first',
  ],
  [
    spec({ labels: { 'shoal.availability-group': '' } }),
    'labels: shoal.availability-group "" is not valid: use a name of at most 128 letters, digits, dots, hyphens and underscores',
  ],
  [
    spec({ labels: { 'shoal.availability-group': 'db' }, mode: { $case: 'globalJob', value: {} } }),
    'labels: shoal.availability-group does not apply to a job, whose tasks are meant to exit: remove the job from the group',
  ],
  [
    spec({ labels: { 'shoal.place-order': 'best' } }),
    'labels: shoal.place-order "best" is not valid: use spread or pack',
  ],
  [
    spec({ mode: { $case: 'replicated', value: { replicas: -1 } } }),
    'Number of replicas must be non-negative',
  ],
  [
    spec({ mode: { $case: 'replicated', value: { replicas: 1_000_001 } } }),
    'Number of replicas must be at most 1000000, not 1000001',
  ],
  [
    spec({ mode: { $case: 'replicatedJob', value: { maxConcurrent: -1 } } }),
    'Maximum concurrent jobs must not be negative',
  ],
  [
    spec({ mode: { $case: 'replicatedJob', value: { totalCompletions: -1 } } }),
    'Total completed jobs must not be negative',
  ],
  [
    spec({ mode: { $case: 'replicatedJob', value: { totalCompletions: 1_000_001 } } }),
    'Total completed jobs must be at most 1000000, not 1000001',
  ],
  [
    spec({ mode: { $case: 'replicatedJob', value: {} }, update: { parallelism: 1 } }),
    'Jobs may not have an update config',
  ],
  [
    withTask({ runtime: 'plugin' }),
    'TaskSpec: runtime "plugin" is not supported yet: use container',
    'unimplemented',
  ],
  [withContainer({ image: '' }), 'ContainerSpec: image reference must be provided'],
  [
    ServiceSpec.fromPartial({ name: 'web', mode: { $case: 'global', value: {} } }),
    'ContainerSpec: image reference must be provided',
  ],
  ...['Web', 'a b', 'web:', 'a//b', 'web@sha256:12', 'reg:port/x', '/web', ':tag', 'a@b@c'].map(
    (image): [ServiceSpec, string] => [
      withContainer({ image }),
      `ContainerSpec: "${image}" is not a valid repository/tag`,
    ],
  ),
  [withContainer({ env: ['=x'] }), 'ContainerSpec: env: invalid environment variable: "=x"'],
  [withContainer({ env: ['A=b\0c'] }), 'ContainerSpec: env: A contains a NUL byte'],
  [withContainer({ args: ['\0'] }), 'ContainerSpec: args: an argument contains a NUL byte'],
  [
    withContainer({ hostname: 'a b' }),
    'ContainerSpec: hostname "a b" is invalid: use at most 64 characters from [a-zA-Z0-9_.-], starting and ending with [a-zA-Z0-9]',
  ],
  [
    withContainer({ dir: 'tmp' }),
    "the working directory 'tmp' is invalid, it needs to be an absolute path",
  ],
  [withContainer({ stopSignal: 'SIGNOT' }), 'ContainerSpec: stop-signal: unknown signal "SIGNOT"'],
  [withContainer({ stopSignal: '65' }), 'ContainerSpec: stop-signal: unknown signal "65"'],
  [withContainer({ stopGracePeriodNs: -1 }), 'ContainerSpec: stop-grace-period cannot be negative'],
  [
    withContainer({ healthcheck: { intervalNs: 999_999 } }),
    'ContainerSpec: Interval in HealthConfig cannot be less than 1ms',
  ],
  [
    withContainer({ healthcheck: { startPeriodNs: -5 } }),
    'ContainerSpec: StartPeriod in HealthConfig cannot be less than 1ms',
  ],
  [
    withContainer({ healthcheck: { retries: -1 } }),
    'ContainerSpec: Retries in HealthConfig cannot be negative',
  ],
  [
    withContainer({ healthcheck: { test: ['curl', 'x'] } }),
    'ContainerSpec: health check "curl" is unknown: Test must begin with NONE, CMD or CMD-SHELL',
  ],
  [
    withContainer({ healthcheck: { test: ['CMD'] } }),
    'ContainerSpec: health check CMD has no command',
  ],
  [
    withContainer({ hosts: ['db 10.0.0.1'] }),
    'ContainerSpec: hosts: "db 10.0.0.1" is invalid: expected an IP address or host-gateway, followed by host names',
  ],
  [
    withContainer({ dns: { nameservers: ['dns.example'] } }),
    'ContainerSpec: dns: "dns.example" is not an IP address',
  ],
  [
    withContainer({ capabilityAdd: ['NET ADMIN'] }),
    'ContainerSpec: capability-add: invalid capability "NET ADMIN"',
  ],
  [
    withContainer({ sysctls: { somaxconn: '1' } }),
    'ContainerSpec: sysctls: "somaxconn" is not a valid sysctl name',
  ],
  [
    withContainer({ ulimits: [{ name: 'files', soft: 1, hard: 1 }] }),
    'ContainerSpec: invalid ulimit type: files',
  ],
  [
    withContainer({ ulimits: [{ name: 'nofile', soft: 2, hard: 1 }] }),
    'ContainerSpec: ulimit nofile: ulimit soft limit must be less than or equal to hard limit: 2 > 1',
  ],
  [
    withContainer({ privileges: { seccompMode: 'off' } }),
    'ContainerSpec: invalid seccomp mode "off"',
  ],
  [
    withContainer({ privileges: { seccompMode: 'custom' } }),
    'ContainerSpec: a seccomp profile requires the seccomp mode "custom"',
  ],
  [
    withContainer({ privileges: { apparmorMode: 'mine' } }),
    'ContainerSpec: invalid AppArmor mode "mine"',
  ],
  [
    withContainer({ oomScoreAdj: 1001 }),
    'ContainerSpec: oom-score-adj 1001 is out of range: must be between -1000 and 1000',
  ],
  [
    withContainer({ isolation: 'vm' }),
    'ContainerSpec: isolation "vm" is unknown: expected default, process or hyperv',
  ],
  // ---- mounts
  [
    withMount({ type: 'npipe', target: '/x' }),
    'ContainerSpec: mount type "npipe" of /x is not supported: use bind, volume, tmpfs or cluster',
    'unimplemented',
  ],
  [
    withMount({ target: '/x' }),
    'ContainerSpec: mount type "" of /x is not supported: use bind, volume, tmpfs or cluster',
  ],
  [withMount({ type: 'volume' }), 'ContainerSpec: a volume mount has no target'],
  [withMount({ type: 'tmpfs', target: 'x' }), 'invalid mount target, must be an absolute path: x'],
  [withMount({ type: 'tmpfs', target: '/./' }), 'invalid mount target, must not be the root: /./'],
  [
    withMount({ type: 'bind', source: 'x', target: '/x' }),
    'invalid bind mount source, must be an absolute path: x',
  ],
  [withMount({ type: 'bind', target: '/x' }), 'invalid bind mount /x: a source is required'],
  [
    withMount({ type: 'bind', source: '/a', target: '/x', bind: { propagation: 'up' } }),
    'mount /x: unknown bind propagation "up": expected one of rprivate, private, rshared, shared, rslave, slave',
  ],
  [
    withMount({ type: 'bind', source: '/a', target: '/x', tmpfs: {} }),
    'mount /x: tmpfs options cannot be given for a bind mount',
  ],
  [
    withMount({ type: 'volume', source: '/a', target: '/x' }),
    'invalid volume mount source, must not be an absolute path: /a',
  ],
  [
    withMount({ type: 'volume', source: 'a/b', target: '/x' }),
    'invalid volume mount source "a/b": only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed, up to 200 characters',
  ],
  [
    withMount({ type: 'volume', source: 'a', target: '/x', volume: { driver: '../x' } }),
    'mount /x: volume driver "../x" is not a valid plugin name',
  ],
  [
    withMount({ type: 'volume', source: 'a', target: '/x', volume: { driverOptions: { o: 'b' } } }),
    'mount /x: missing required option: "device"',
  ],
  [
    withContainer({ hosts: ['host-gateway'] }),
    'ContainerSpec: hosts: "host-gateway" is invalid: expected an IP address or host-gateway, followed by host names',
  ],
  [
    withMount({ type: 'volume', source: 'a', target: '/x', volume: { subpath: 'a/../../b' } }),
    'mount /x: subpath must be a relative path inside the volume: a/../../b',
  ],
  [
    withMount({ type: 'tmpfs', source: 'a', target: '/x' }),
    'invalid tmpfs mount /x: it cannot have a source',
  ],
  [
    withMount({ type: 'tmpfs', target: '/x', tmpfs: { sizeBytes: -1 } }),
    'mount /x: tmpfs size cannot be negative',
  ],
  [
    withContainer({
      mounts: [
        { type: 'tmpfs', target: '/data' },
        { type: 'volume', target: '/data/' },
      ],
    }),
    'ContainerSpec: duplicate mount point: /data/',
  ],
  [
    withMount({ type: 'tmpfs', target: '/x', tmpfs: { options: ['fast'] } }),
    'mount /x: invalid tmpfs option "fast"',
  ],
  [
    withMount({ type: 'tmpfs', target: '/x', tmpfs: { options: ['exec', 'rshared'] } }),
    'mount /x: a tmpfs cannot have the option rshared: remove it',
  ],
  [
    withMount({
      type: 'bind',
      source: '/a',
      target: '/x',
      bind: { readOnlyNonRecursive: true, readOnlyForceRecursive: true },
    }),
    'mount /x: ReadOnlyNonRecursive and ReadOnlyForceRecursive conflict: set one of them',
  ],
  [
    withMount({ type: 'volume', target: '/x', volume: { driver: 'rexray/dobs 1' } }),
    'mount /x: volume driver "rexray/dobs 1" is not a valid plugin name',
  ],
  // ---- network options
  [
    withInterfaces('a', 'a'),
    'TaskSpec: network n1: interface name "a" is already in use: choose another name',
  ],
  [
    withInterfaces('lo'),
    'TaskSpec: network n0: interface name "lo" is already in use: choose another name',
  ],
  [
    withInterfaces('a\nlink del b'),
    'TaskSpec: network n0: invalid interface name "a\nlink del b": use up to 15 characters',
  ],
  [
    withTask({
      networks: [
        { target: 'n', driverOptions: { 'com.docker.network.endpoint.sysctls': 'kernel.panic=1' } },
      ],
    }),
    'invalid endpoint sysctl "kernel.panic=1": use for example net.ipv4.conf.IFNAME.log_martians=1',
  ],
  // ---- resources, restart, placement, logs
  [
    withTask({ resources: { limits: { nanoCpus: 999_999 } } }),
    'invalid cpu value 0.000999999: Must be at least 0.001',
  ],
  [
    withTask({ resources: { reservations: { nanoCpus: -1_000_000_000 } } }),
    'invalid cpu value -1: Must be at least 0.001',
  ],
  [
    withTask({ resources: { limits: { memoryBytes: 4_194_303 } } }),
    'invalid memory value 4194303: Must be at least 4MiB',
  ],
  [withTask({ resources: { swapBytes: 1 } }), 'a swap limit requires a memory limit: set both'],
  [
    withTask({ resources: { memorySwappiness: 101 } }),
    'invalid memory swappiness 101: must be from 0 to 100',
  ],
  [
    withTask({ resources: { limits: { pids: -2 } } }),
    'invalid pids limit -2: must be positive, or 0 or -1 for unlimited',
  ],
  [
    withTask({ resources: { reservations: { pids: 1 } } }),
    'TaskSpec: resources.reservations.pids: PIDs can be limited, but not reserved',
  ],
  [
    withTask({ resources: { reservations: { generic: [{ kind: 'gpu' }] } } }),
    'invalid argument for resource "gpu": expected a count or a name, like gpu=2',
  ],
  [
    withTask({ restart: { condition: 'sometimes' } }),
    'TaskSpec: restart-condition "sometimes" is unknown: expected one of none, on-failure, any',
  ],
  [withTask({ restart: { delayNs: -1 } }), 'TaskSpec: restart-delay cannot be negative'],
  [withTask({ restart: { windowNs: -1 } }), 'TaskSpec: restart-window cannot be negative'],
  [withTask({ restart: { maxAttempts: -1 } }), 'TaskSpec: restart-max-attempts cannot be negative'],
  [
    withTask({ placement: { constraints: ['node.role=manager'] } }),
    'constraint expected one operator from ==, !=: got "node.role=manager"',
  ],
  [withTask({ placement: { constraints: ['==x'] } }), "key '' is invalid"],
  [
    withTask({ placement: { maxReplicasPerNode: -1 } }),
    'TaskSpec: replicas-max-per-node cannot be negative',
  ],
  [
    withTask({ logDriver: { name: 'etwlogs' } }),
    'TaskSpec: log driver "etwlogs" is not supported yet: use json-file, local, none, journald, syslog, gelf, fluentd, splunk, awslogs or gcplogs',
    'unimplemented',
  ],
  // ---- update and rollback
  [spec({ update: { parallelism: -1 } }), 'TaskSpec: update-parallelism cannot be negative'],
  [spec({ update: { delayNs: -1 } }), 'TaskSpec: update-delay cannot be negative'],
  [spec({ rollback: { monitorNs: -1 } }), 'TaskSpec: rollback-monitor cannot be negative'],
  [
    spec({ update: { maxFailureRatio: 1.1 } }),
    'TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1',
  ],
  [
    spec({ update: { maxFailureRatio: Number.NaN } }),
    'TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1',
  ],
  [
    spec({ update: { failureAction: 'panic' } }),
    'TaskSpec: update-failure-action "panic" is unknown: expected one of pause, continue, rollback',
  ],
  [
    spec({ rollback: { failureAction: 'retry' } }),
    'TaskSpec: rollback-failure-action "retry" is unknown: expected one of pause, continue, rollback',
  ],
  [
    spec({ update: { order: 'any' } }),
    'TaskSpec: update-order "any" is unknown: expected one of stop-first, start-first',
  ],
  // ---- endpoint
  [spec({ endpoint: { mode: 'lb' } }), 'EndpointSpec: mode "lb" is unknown: expected vip or dnsrr'],
  [
    spec({ endpoint: { mode: 'dnsrr', ports: [{ targetPort: 80 }] } }),
    "EndpointSpec: port published with ingress mode can't be used with dnsrr mode",
  ],
  [
    withPorts({ targetPort: 80, publishedPort: 8080 }, { targetPort: 81, publishedPort: 8080 }),
    'EndpointSpec: duplicate published ports provided: 8080/tcp',
  ],
  [withPorts({ targetPort: 0 }), 'EndpointSpec: target port 0 is out of range: must be 1 to 65535'],
  [
    withPorts({ targetPort: 1, publishedPort: 65_536 }),
    'EndpointSpec: published port 65536 is out of range: must be 1 to 65535',
  ],
  [
    withPorts({ targetPort: 1, protocol: 'icmp' }),
    'EndpointSpec: protocol "icmp" of port 1 is unknown: expected one of tcp, udp, sctp',
  ],
  [
    withPorts({ targetPort: 1, publishMode: 'mesh' }),
    'EndpointSpec: publish mode "mesh" of port 1 is unknown: expected ingress or host',
  ],
  [
    spec({
      task: {
        container: { image: 'web' },
        networks: [{ target: 'host' }, { target: 'backend' }],
      },
    }),
    'TaskSpec: network host cannot be combined with other networks',
  ],
  [
    spec({
      task: { container: { image: 'web' }, networks: [{ target: 'none' }] },
      endpoint: { ports: [{ targetPort: 80 }] },
    }),
    'EndpointSpec: ports cannot be published with network none',
  ],
];

for (const [bad, message, code = 'invalid-argument'] of refused) {
  test(`a service is rejected: ${message} [${JSON.stringify(bad).length}]`, (t) => {
    const error = t.throws(() => checkServiceSpec(bad), { message });
    t.true(isShoalError(error, code), `${isShoalError(error) ? error.code : ''}, not ${code}`);
  });
}

const accepted: Record<string, ServiceSpec> = {
  'a minimal spec': spec(),
  'a global service': spec({ mode: { $case: 'global', value: {} } }),
  'a replicated job': spec({ mode: { $case: 'replicatedJob', value: { totalCompletions: 5 } } }),
  'a global job': spec({ mode: { $case: 'globalJob', value: {} } }),
  'no replicas': spec({ mode: { $case: 'replicated', value: { replicas: 0 } } }),
  templates: withContainer({
    hostname: '{{.Node.Hostname}}-{{.Task.Slot}}',
    env: ['SLOT={{.Task.Slot}}', 'EMPTY=', 'INHERIT'],
    mounts: [
      { type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' },
      { type: 'bind', source: '{{.Service.Name}}', target: '/etc/x' },
    ],
  }),
  'an anonymous volume': withMount({ type: 'volume', target: '/data' }),
  'several ports that do not collide': withPorts(
    { targetPort: 80, publishedPort: 80 },
    { targetPort: 80, publishedPort: 80, protocol: 'udp' },
    { targetPort: 81 },
    { targetPort: 82 },
  ),
  'dnsrr with a host port': spec({
    endpoint: { mode: 'dnsrr', ports: [{ targetPort: 80, publishMode: 'host' }] },
  }),
  'generic resources': withTask({
    resources: {
      reservations: { generic: [{ kind: 'gpu', value: { $case: 'discrete', value: 2 } }] },
    },
  }),
  'the host network alone': withTask({ networks: [{ target: 'host' }] }),
  'the smallest resources': withTask({
    resources: { limits: { nanoCpus: 1_000_000, memoryBytes: 4_194_304, pids: 1 } },
  }),
  'the health check of the image with different timings': withContainer({
    healthcheck: { intervalNs: 1_000_000, retries: 2 },
  }),
  'signals by name, number and real-time offset': withContainer({ stopSignal: 'SIGRTMIN+3' }),
  'an unlimited ulimit': withContainer({ ulimits: [{ name: 'core', soft: 0, hard: -1 }] }),
  'every placement option': withTask({
    placement: {
      constraints: ['node.labels.zone == b', 'node.ip!=10.0.0.0/8'],
      spreadOver: ['node.labels.zone'],
      maxReplicasPerNode: 2,
    },
  }),
};
for (const [what, good] of Object.entries(accepted)) {
  test(`a service is accepted: ${what}`, (t) => {
    t.notThrows(() => checkServiceSpec(good));
  });
}

const IMAGES = [
  'web',
  'library/web:1.2_3-4',
  'registry.example:5000/team/web:1',
  'localhost/web',
  'localhost:5000/a/b',
  '[::1]:5000/a',
  `web@sha256:${'a'.repeat(64)}`,
  `docker.io/library/web:latest@sha256:${'0'.repeat(64)}`,
  'a__b/c-d/e.f',
];
for (const image of IMAGES) {
  test(`an image reference is accepted: ${image}`, (t) => {
    t.notThrows(() => checkServiceSpec(withContainer({ image })));
  });
}

test('defaults are filled in so that equivalent specs compare equal', (t) => {
  const sparse = spec({ mode: undefined, endpoint: { ports: [{ targetPort: 80 }] } });
  t.deepEqual(sparse.mode, { $case: 'replicated', value: { replicas: 1 } });
  t.is(sparse.endpoint?.ports[0]?.protocol, 'tcp');
  t.is(sparse.endpoint?.ports[0]?.publishMode, 'ingress');
  t.deepEqual(completeServiceSpec(sparse), sparse);
});

test('a job spec gets defaults for concurrency and total completions', (t) => {
  const complete = (value: { maxConcurrent?: number; totalCompletions?: number }) =>
    spec({ mode: { $case: 'replicatedJob', value } }).mode?.value;
  t.deepEqual(complete({}), { maxConcurrent: 1, totalCompletions: 1 });
  t.deepEqual(complete({ maxConcurrent: 3 }), { maxConcurrent: 3, totalCompletions: 3 });
  t.deepEqual(complete({ totalCompletions: 3 }), { maxConcurrent: 1, totalCompletions: 3 });
});

test('a long image reference or name is rejected quickly', (t) => {
  const hostile = 'a-'.repeat(50_000);
  t.throws(() => checkServiceSpec(spec({ name: hostile })));
  t.throws(() => checkServiceSpec(withContainer({ image: `${'a.'.repeat(50_000)}/` })));
});
