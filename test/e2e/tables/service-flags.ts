// The flags of `docker service create` and `docker service update`, for the end-to-end test and the differential test.
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { IMAGE } from '../support/cluster.ts';

/** Directory with the files that the rows refer to. The test removes it. */
export const FILES = mkdtempSync(join(tmpdir(), 'shoal-e2e-service-flags-'));
export const SHARED = `${FILES}/shared`;
/** Creates a shared mount with a submount. Run it in the mount namespace of a host. */
export const MOUNT_SHARED = `mkdir -p ${SHARED}; mount -t tmpfs --make-shared shared ${SHARED}; cd ${SHARED};
  mkdir below later; mount -t tmpfs below below`;

export function writeFiles(): void {
  writeFileSync(`${FILES}/env`, 'FROM_FILE=yes\n');
  writeFileSync(`${FILES}/note`, 'a note');
  writeFileSync(`${FILES}/filled`, '{{env "T1"}}, {{secret "key"}}, {{config "one"}}');
}

/** A check on the output of a script in the task. */
type Seen = readonly [script: string, printed: string | RegExp];
/** A check on a JSON field of `docker service inspect`. The path is relative to `Spec`. */
type Kept = Readonly<{ spec: string; is: unknown }>;
export type Checks = Readonly<Record<string, Seen | Kept>>;

/** Returns a script that prints a limit from its cgroup v1 or v2 file. */
export const limit = (v1: string, v2: string) =>
  `cd /sys/fs/cgroup; if [ -e cgroup.controllers ]; then cat ${v2}; else cat ${v1}; fi`;
/** Returns a script that prints 1 if this capability is in the task's bounding set, and 0 otherwise. */
const capability = (bit: number) =>
  `echo $((0x$(grep CapBnd /proc/self/status | cut -f2) >> ${bit} & 1))`;
const programs = 'cat /proc/[0-9]*/cmdline | tr "\\0" " "';
const SECOND = 1_000_000_000;
export const container = (field: string) => `TaskTemplate.ContainerSpec.${field}`;

export const CREATED: Checks = {
  name: { spec: 'Name', is: 'flagged' },
  mode: { spec: 'Mode.Replicated.Replicas', is: 1 },
  replicas: { spec: 'Mode.Replicated.Replicas', is: 1 },
  label: { spec: 'Labels.shape', is: 'round' },
  'container-label': { spec: container('Labels.color'), is: 'blue' },
  hostname: ['hostname', 'flagged-1.example'],
  user: ['id -un', 'www'],
  group: ['id -G', /\b5\b/],
  workdir: ['pwd', '/tmp'],
  env: ['echo $COLOR', 'blue in slot 1'],
  'env-file': ['echo $FROM_FILE', 'yes'],
  entrypoint: [programs, /\/bin\/busybox sleep 1001/],
  init: ['tr "\\0" " " </proc/1/cmdline', /docker-init/],
  tty: ['readlink /proc/1/fd/0', /^\/dev\/(pts|console)/],
  'cap-add': [capability(12), '1'],
  'cap-drop': [capability(0), '0'],
  ulimit: ['ulimit -n', '1234'],
  sysctl: ['cat /proc/sys/net/ipv4/ip_default_ttl', '77'],
  'oom-score-adj': ['cat /proc/1/oom_score_adj', '300'],
  'limit-memory': [limit('memory/memory.limit_in_bytes', 'memory.max'), '67108864'],
  'limit-pids': [limit('pids/pids.max', 'pids.max'), '50'],
  'limit-cpu': [limit('cpu/cpu.cfs_quota_us', 'cpu.max'), /^50000\b/],
  'reserve-memory': { spec: 'TaskTemplate.Resources.Reservations.MemoryBytes', is: 33554432 },
  'reserve-cpu': { spec: 'TaskTemplate.Resources.Reservations.NanoCPUs', is: SECOND / 10 },
  'generic-resource': ['echo $DOCKER_RESOURCE_SEAT', '2'],
  dns: { spec: container('DNSConfig.Nameservers'), is: ['192.0.2.53'] },
  'dns-search': ['grep search /etc/resolv.conf', 'search corp.example'],
  'dns-option': ['grep options /etc/resolv.conf', /ndots:3/],
  host: ['grep db /etc/hosts', /^192\.0\.2\.7\s+db$/],
  'health-cmd': ['ls /marks/healthy', '/marks/healthy'],
  'health-interval': { spec: container('Healthcheck.Interval'), is: SECOND },
  'health-timeout': { spec: container('Healthcheck.Timeout'), is: 9 * SECOND },
  'health-retries': { spec: container('Healthcheck.Retries'), is: 7 },
  'health-start-period': { spec: container('Healthcheck.StartPeriod'), is: 2 * SECOND },
  'health-start-interval': { spec: container('Healthcheck.StartInterval'), is: SECOND },
  'log-driver': { spec: 'TaskTemplate.LogDriver.Name', is: 'json-file' },
  'log-opt': { spec: 'TaskTemplate.LogDriver.Options', is: { 'max-size': '1m' } },
  mount: ['stat -f -c %T /marks; grep -c " /marks " /proc/mounts', /tmpfs\n1/],
  'read-only': ['touch /file 2>&1 || true', /Read-only file system/],
  secret: ['cat /run/secrets/one', 'a note'],
  config: ['cat /etc/note', 'a note'],
  network: ['nslookup friend. | grep -A 1 Name', /Address/],
  'endpoint-mode': { spec: 'EndpointSpec.Mode', is: 'vip' },
  publish: { spec: 'EndpointSpec.Ports.0.PublishedPort', is: 8099 },
  constraint: { spec: 'TaskTemplate.Placement.Constraints', is: ['node.role==manager'] },
  'placement-pref': {
    spec: 'TaskTemplate.Placement.Preferences.0.Spread.SpreadDescriptor',
    is: 'node.labels.zone',
  },
  'replicas-max-per-node': { spec: 'TaskTemplate.Placement.MaxReplicas', is: 3 },
  'restart-condition': { spec: 'TaskTemplate.RestartPolicy.Condition', is: 'on-failure' },
  'restart-delay': { spec: 'TaskTemplate.RestartPolicy.Delay', is: SECOND },
  'restart-max-attempts': { spec: 'TaskTemplate.RestartPolicy.MaxAttempts', is: 4 },
  'restart-window': { spec: 'TaskTemplate.RestartPolicy.Window', is: 60 * SECOND },
  'stop-grace-period': { spec: container('StopGracePeriod'), is: SECOND },
  'stop-signal': { spec: container('StopSignal'), is: 'KILL' },
  isolation: { spec: container('Isolation'), is: 'default' },
  ...changes('update', 'UpdateConfig', 'rollback'),
  ...changes('rollback', 'RollbackConfig', 'continue'),
};

function changes(flag: string, part: string, action: string): Checks {
  return {
    [`${flag}-parallelism`]: { spec: `${part}.Parallelism`, is: 2 },
    [`${flag}-delay`]: { spec: `${part}.Delay`, is: SECOND / 10 },
    [`${flag}-monitor`]: { spec: `${part}.Monitor`, is: SECOND / 5 },
    [`${flag}-failure-action`]: { spec: `${part}.FailureAction`, is: action },
    [`${flag}-max-failure-ratio`]: { spec: `${part}.MaxFailureRatio`, is: 0.5 },
    [`${flag}-order`]: { spec: `${part}.Order`, is: 'start-first' },
  };
}

const CHANGES = (flag: string, action: string) =>
  `--${flag}-parallelism 2 --${flag}-delay 100ms --${flag}-monitor 200ms --${flag}-failure-action ${action}
  --${flag}-max-failure-ratio 0.5 --${flag}-order start-first`;

export const CREATE = `--name flagged --mode replicated --replicas 1 --label shape=round --container-label color=blue
  --hostname flagged-{{.Task.Slot}}.example --user www --group 5 --workdir /tmp --env-file ${FILES}/env --init --tty
  --cap-add NET_ADMIN --cap-drop CHOWN --ulimit nofile=1234 --sysctl net.ipv4.ip_default_ttl=77 --oom-score-adj 300
  --limit-memory 64m --limit-pids 50 --limit-cpu 0.5 --reserve-memory 32m --reserve-cpu 0.1 --generic-resource SEAT=2
  --dns 192.0.2.53 --dns-search corp.example --dns-option ndots:3 --host db:192.0.2.7
  --health-interval 1s --health-timeout 9s --health-retries 7 --health-start-period 2s --health-start-interval 1s
  --log-driver json-file --log-opt max-size=1m --mount type=tmpfs,target=/marks,tmpfs-mode=1777 --read-only
  --secret one --config source=one,target=/etc/note --network name=flags-net,alias=friend --endpoint-mode vip --publish 8099:80
  --constraint node.role==manager --placement-pref spread=node.labels.zone --replicas-max-per-node 3
  --restart-condition on-failure --restart-delay 1s --restart-max-attempts 4 --restart-window 1m
  --stop-grace-period 1s --stop-signal KILL --isolation default
  ${CHANGES('update', 'rollback')} ${CHANGES('rollback', 'continue')}`;

/** The arguments after `CREATE`, some of which contain spaces. */
export const CREATE_ARGS = [
  ...['--env', 'COLOR=blue in slot {{.Task.Slot}}', '--entrypoint', '/bin/busybox sleep'],
  ...['--health-cmd', 'touch /marks/healthy', IMAGE, '1001'],
];

/** A value and a check for each flag of `docker service update`. One command applies all of them. */
type Updates = Readonly<Record<string, readonly [value: string, check: Seen | Kept]>>;

export const ADDED: Updates = {
  args: ['1002', [programs, /sleep 1002/]],
  'env-add': ['SIZE=big', ['echo $SIZE', 'big']],
  'label-add': ['size=big', { spec: 'Labels', is: { shape: 'round', size: 'big' } }],
  'container-label-add': ['size=big', { spec: container('Labels.size'), is: 'big' }],
  'constraint-add': [
    'node.hostname==h1',
    { spec: 'TaskTemplate.Placement.Constraints.length', is: 2 },
  ],
  'placement-pref-add': [
    'spread=node.labels.rack',
    { spec: 'TaskTemplate.Placement.Preferences.length', is: 2 },
  ],
  'config-add': ['source=two,target=/etc/two', ['cat /etc/two', 'a note']],
  'secret-add': ['two', ['ls /run/secrets', 'one\ntwo']],
  'mount-add': ['type=tmpfs,target=/more', ['grep -c " /more " /proc/mounts', '1']],
  'network-add': ['flags-other', ['ls /sys/class/net | grep -c eth', /^[234]$/]],
  'publish-add': ['8098:81', { spec: 'EndpointSpec.Ports.length', is: 2 }],
  'dns-add': ['192.0.2.54', { spec: container('DNSConfig.Nameservers.length'), is: 2 }],
  'dns-search-add': ['lab.example', ['grep search /etc/resolv.conf', /lab\.example/]],
  'dns-option-add': ['timeout:3', ['grep options /etc/resolv.conf', /timeout:3/]],
  'host-add': ['cache:192.0.2.8', ['grep cache /etc/hosts', /^192\.0\.2\.8\s+cache$/]],
  'group-add': ['6', ['id -G', /\b6\b/]],
  'ulimit-add': ['nproc=999', ['ulimit -u', '999']],
  'sysctl-add': ['net.ipv4.tcp_syn_retries=3', ['cat /proc/sys/net/ipv4/tcp_syn_retries', '3']],
  'replicas-max-per-node': ['2', { spec: 'TaskTemplate.Placement.MaxReplicas', is: 2 }],
};

export const REMOVED: Updates = {
  'env-rm': ['SIZE', ['echo "<$SIZE>"', '<>']],
  'label-rm': ['size', { spec: 'Labels', is: { shape: 'round' } }],
  'container-label-rm': ['size', { spec: container('Labels.size'), is: undefined }],
  'constraint-rm': [
    'node.hostname==h1',
    { spec: 'TaskTemplate.Placement.Constraints', is: ['node.role==manager'] },
  ],
  'placement-pref-rm': [
    'spread=node.labels.rack',
    { spec: 'TaskTemplate.Placement.Preferences.length', is: 1 },
  ],
  'config-rm': ['two', ['ls /etc/two 2>&1 || true', /No such file/]],
  'secret-rm': ['two', ['ls /run/secrets', 'one']],
  'mount-rm': ['/more', ['grep -c " /more " /proc/mounts || true', '0']],
  'network-rm': ['flags-other', { spec: 'TaskTemplate.Networks.length', is: 1 }],
  'publish-rm': ['81', { spec: 'EndpointSpec.Ports.length', is: 1 }],
  'dns-rm': ['192.0.2.54', { spec: container('DNSConfig.Nameservers.length'), is: 1 }],
  'dns-search-rm': ['lab.example', ['grep search /etc/resolv.conf', 'search corp.example']],
  'dns-option-rm': ['timeout:3', ['grep -c timeout /etc/resolv.conf || true', '0']],
  'host-rm': ['cache:192.0.2.8', ['grep -c cache /etc/hosts || true', '0']],
  'group-rm': ['6', ['id -G | grep -c 6 || true', '0']],
  'ulimit-rm': ['nproc', { spec: container('Ulimits.length'), is: 1 }],
  'sysctl-rm': [
    'net.ipv4.tcp_syn_retries',
    { spec: container('Sysctls'), is: { 'net.ipv4.ip_default_ttl': '77' } },
  ],
  'generic-resource-rm': ['SEAT', ['echo "<$DOCKER_RESOURCE_SEAT>"', '<>']],
};

/** Values and checks for a repeatable flag. One service uses all of the values. */
type Values = readonly (readonly [value: string, check: Seen | Kept])[];

const mounted = (path: string) => `grep " ${path} " /proc/mounts`;
/** Each propagation mode, with the peer group tag that its mount should have in mountinfo. */
const PROPAGATIONS = [
  ['private', 'none'],
  ['rprivate', 'none'],
  ['shared', 'shared:'],
  ['rshared', 'shared:'],
  ['slave', 'master:'],
  ['rslave', 'master:'],
] as const;
const MOUNTS: Values = [
  [`type=bind,source=${FILES},destination=/bound`, ['cat /bound/note', 'a note']],
  [`type=bind,src=${FILES},dst=/ro,readonly`, [mounted('/ro'), / ro,/]],
  ['type=bind,src=/dev,dst=/deep', [`${mounted('/deep/pts')} | head -n 1`, /devpts/]],
  [
    'type=bind,src=/dev,dst=/flat,bind-recursive=disabled',
    [`${mounted('/flat/pts')} | wc -l`, '0'],
  ],
  [`type=bind,src=${SHARED},dst=/all-ro,ro`, [mounted('/all-ro/below'), / ro,/]],
  [
    `type=bind,src=${SHARED},dst=/top-ro,ro,bind-recursive=writable`,
    [mounted('/top-ro/below'), / rw,/],
  ],
  [
    `type=bind,src=${SHARED},dst=/forced,ro,bind-recursive=readonly,bind-propagation=rprivate`,
    [mounted('/forced/below'), / ro,/],
  ],
  [`type=bind,src=${FILES},dst=/cached,consistency=cached`, ['cat /cached/note', 'a note']],
  ...PROPAGATIONS.map(([word, peers]): Values[number] => [
    `type=bind,src=${SHARED},dst=/${word},bind-propagation=${word}`,
    [`grep " /${word} " /proc/self/mountinfo | grep -oE "shared:|master:" || echo none`, peers],
  ]),
  [
    'src=data-{{.Task.Slot}},dst=/www,volume-driver=local,volume-label=a={{.Service.Name}}',
    ['ls /www', /cgi-bin/],
  ],
  ['src=bare,dst=/uncopied,volume-nocopy', ['ls /uncopied | wc -l', '0']],
  ['src=parts,dst=/part,volume-subpath=one', ['ls /part', 'file']],
  [
    'src=memory,dst=/memory,volume-opt=type=tmpfs,volume-opt=device=tmpfs',
    ['stat -f -c %T /memory', 'tmpfs'],
  ],
  ['dst=/anonymous', [`${mounted('/anonymous')} | wc -l`, '1']],
  ['type=tmpfs,dst=/sized,tmpfs-size=2m', [mounted('/sized'), /size=2048k/]],
  ['type=tmpfs,dst=/own,tmpfs-mode=700', ['stat -c %a /own', '700']],
];
const TEMPLATES: Values = (
  [
    ['.Service.ID', /^\w{25}$/],
    ['.Service.Name', 'valued'],
    ['.Service.Labels.shape', 'round'],
    ['.Node.ID', /^\w{25}$/],
    ['.Node.Hostname', 'h1'],
    ['.Node.Platform.Architecture', /^(x86_64|aarch64)$/],
    ['.Node.Platform.OS', 'linux'],
    ['.Task.ID', /^\w{25}$/],
    ['.Task.Name', /^valued\.1\.\w{25}$/],
    ['.Task.Slot', '1'],
  ] as const
).map(([field, printed], index) => [`T${index}={{${field}}}`, [`echo $T${index}`, printed]]);
export const VALUES: Readonly<Record<string, Values>> = {
  mount: MOUNTS,
  network: [
    [
      'name=flags-net,driver-opt=com.docker.network.endpoint.sysctls=net.ipv4.conf.IFNAME.log_martians=1',
      ['cd /proc/sys/net/ipv4/conf; cat eth0/log_martians other/log_martians', '1\n0'],
    ],
    [
      'name=flags-other,driver-opt=com.docker.network.endpoint.ifname=other',
      ['ls /sys/class/net', 'eth0\nlo\nother'],
    ],
  ],
  env: TEMPLATES,
  secret: [
    [
      'one',
      ['stat -c "%u %g %a" /run/secrets/one; stat -f -c %T /run/secrets/one', '0 0 444\ntmpfs'],
    ],
    [
      'source=two,target=key,uid=7,gid=8,mode=0400',
      ['stat -c "%u %g %a" /run/secrets/key', '7 8 400'],
    ],
  ],
  config: [
    ['one', ['stat -c "%u %g %a" /one', '0 0 444']],
    [
      'source=two,target=/etc/two,uid=7,gid=8,mode=0440',
      ['stat -c "%u %g %a" /etc/two', '7 8 440'],
    ],
    ['filled', ['stat -f -c %T /filled; cat /filled', 'tmpfs\nvalued, a note, a note']],
  ],
};

export const REFUSED: readonly (readonly [flags: string, says: RegExp])[] = [
  [`--name ${'a'.repeat(64)}`, /63 characters or fewer/],
  ['--limit-memory 1m', /at least 4MiB/],
  ['--limit-cpu 0.0001', /at least 0.001/],
  ['--oom-score-adj 1001', /between -1000 and 1000/],
  ['--constraint node.role>a', /one operator from ==, !=/],
  ['--constraint node.zone==a', /key 'node.zone' is invalid/],
  ['--env A={{.Nope}}', /cannot expand the variable A: .*Nope/],
  ['--hostname {{.Service.Labels.nope}}', /cannot expand the hostname/],
  ['--mount src={{.Task,dst=/m', /cannot expand the mount \/m/],
  ['--mount type=cluster,src=group:,dst=/m', /expected the name of a cluster volume/],
  ['--mount type=npipe,src=a,dst=/m', /mount type "npipe"/],
  [`--mount type=image,src=${IMAGE},dst=/m`, /mount type "image"/],
  ['--publish 80 --endpoint-mode dnsrr', /can't be used with dnsrr/],
  [
    '--network name=flags-net,driver-opt=com.docker.network.a=b',
    /driver option com.docker.network.a/,
  ],
  ['--network ingress', /cannot be explicitly attached/],
];

/** Each form of `--publish`, with the ports that the service gets. */
export const PUBLISHED = [
  ['7000:80', /^7000:80\/tcp,ingress;$/],
  ['7000:80/udp', /^7000:80\/udp,ingress;$/],
  ['published=7000,target=80,protocol=sctp', /^7000:80\/sctp,ingress;$/],
  ['7001-7002:81-82', /^(700[12]:8[12]\/tcp,ingress;){2}$/],
  ['target=80', /^3[0-2]\d{3}:80\/tcp,ingress;$/],
  ['published=7003,target=80,mode=host --endpoint-mode dnsrr', /^7003:80\/tcp,host;$/],
] as const;

/** Returns one constraint for each supported key. The manager h1 satisfies all of them. */
export function metConstraints(nodeId: string, architecture: string, address: string): string[] {
  return [
    `node.id==${nodeId}`,
    'node.hostname==H1',
    'node.role!=worker',
    'node.platform.os==linux',
    `node.platform.arch==${architecture}`,
    'node.labels.zone==a',
    'node.labels.missing!=a',
    'engine.labels.secure==true',
    // A host cannot give itself a node label.
    'node.labels.secure!=true',
    `node.ip==${address}`,
    `node.ip==${address.replace(/\d+$/, '0/24')}`,
  ];
}
