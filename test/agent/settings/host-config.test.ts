import test from 'ava';
import { agentFlags } from '../../../agent/settings/flags.ts';
import { parseHostConfig } from '../../../agent/settings/host-config.ts';
import { NO_PROXIES } from '../../../shared/model/network/http-proxy.ts';

const read = (json: string, isOwn = false) =>
  parseHostConfig(json, '/etc/docker/daemon.json', isOwn);
const DEFAULTS = {
  certificatesDir: '/c',
  hostname: 'h1',
  proxies: NO_PROXIES,
};

test('supported daemon.json keys are read, and the others are listed as ignored', (t) => {
  const json = `{
    "insecure-registries": ["http://registry.example:5000/", "10.0.0.0/8"],
    "registry-mirrors": ["https://mirror.example/"],
    "proxies": {"http-proxy": "http://proxy:1", "no-proxy": "*.example", "ftp-proxy": "x"},
    "labels": ["rack=1"],
    "node-generic-resources": ["gpu=UUID1", "gpu=UUID2"],
    "dns": ["10.0.0.2"], "dns-opts": ["ndots:1"], "dns-search": ["corp.example"],
    "host-gateway-ip": "192.0.2.9",
    "log-driver": "local",
    "log-opts": {"max-size": "1m", "compress": "true", "loki-url": "x"},
    "default-ulimits": {"nofile": {"Name": "nofile", "Hard": 64000, "Soft": 1024}},
    "init": true, "no-new-privileges": true, "default-shm-size": "128M",
    "max-concurrent-downloads": 2,
    "max-concurrent-uploads": 3,
    "debug": false,
    "live-restore": true,
    "storage-driver": "btrfs",
    "data-root": "/data/docker", "hosts": ["fd://"]
  }`;
  const { settings, ignored } = read(json);
  t.deepEqual(settings, {
    insecureRegistries: ['registry.example:5000', '10.0.0.0/8'],
    registryMirrors: ['https://mirror.example'],
    proxies: { http: 'http://proxy:1', except: '*.example' },
    labels: ['rack=1'],
    genericResources: [
      { kind: 'gpu', value: { $case: 'named', value: 'UUID1' } },
      { kind: 'gpu', value: { $case: 'named', value: 'UUID2' } },
    ],
    taskDefaults: {
      nameservers: ['10.0.0.2'],
      dnsOptions: ['ndots:1'],
      dnsSearch: ['corp.example'],
      init: true,
      noNewPrivileges: true,
      shmBytes: 128 << 20,
      logDriver: 'local',
      logOptions: { 'max-size': '1m', compress: 'true' },
      ulimits: [{ name: 'nofile', soft: 1024, hard: 64000 }],
    },
    hostGateway: '192.0.2.9',
    maxDownloads: 2,
    maxUploads: 3,
  });
  t.deepEqual(ignored, [
    'proxies: ftp-proxy',
    'log-opts: loki-url',
    'storage-driver',
    'data-root',
    'hosts',
  ]);
});

test("Shoal's own config file also sets paths, listeners and credential helpers", (t) => {
  const { settings, ignored } = read(
    `{"data-root": "/data/shoal", "hosts": ["fd://", "tcp://0.0.0.0:2376", "unix:///run/s.sock", "unix:///2"],
      "credential-helpers": {
        "1.dkr.ecr.eu-west-1.amazonaws.com": "ecr-login",
        "registry.example": {"username": "joe", "command": ["print-token", "-q"]}
      }}`,
    true,
  );
  t.deepEqual(settings, {
    stateDir: '/data/shoal',
    socket: '/run/s.sock',
    tcpHosts: ['tcp://0.0.0.0:2376'],
    credentialHelpers: {
      '1.dkr.ecr.eu-west-1.amazonaws.com': { kind: 'helper', name: 'ecr-login' },
      'registry.example': { kind: 'command', username: 'joe', command: ['print-token', '-q'] },
    },
  });
  t.deepEqual(ignored, ['hosts: fd://', 'hosts: unix:///2']);
});

const BROKEN: readonly [json: string, message: string][] = [
  ['{\n  "dns": ["1.1.1.1"],\n}', 'line 3: not valid JSON: expected double-quoted property name'],
  [
    '{\n  "debug": true\n  "dns": []\n}',
    "line 3: not valid JSON: expected ',' or '}' after property value",
  ],
  ["{\n  'debug': true}", "line 2: not valid JSON: expected property name or '}'"],
  ['{\n\n"debug": yes\n}', "line 3: not valid JSON: unexpected token 'y'"],
  [
    '{\n"a": "yes",\n"debug": True, "b": "a text that is long enough to be cut"}',
    "line 3: not valid JSON: unexpected token 'T'",
  ],
  ['{\n"debug": true', "line 2: not valid JSON: expected ',' or '}' after property value"],
  ['{\n"debug":', 'line 2: not valid JSON: unexpected end of JSON input'],
  ['[]', 'line 1: expected an object: { "key": value }'],
  ['{\n"dns": "1.1.1.1"}', 'line 2: "dns": expected a list of strings: ["...", "..."]'],
  [
    '{"node-generic-resources": ["gpu"]}',
    'line 1: "node-generic-resources": invalid resource "gpu": expected a count such as "gpu=2", or one "gpu=NAME" per device',
  ],
  ['{\n\n"labels": ["rack"]}', 'line 3: "labels": "rack" is not a label: expected "KEY=VALUE"'],
  [
    '{"max-concurrent-downloads": 0}',
    'line 1: "max-concurrent-downloads": expected a number above 0',
  ],
  [
    '{"registry-mirrors": ["mirror.example"]}',
    'line 1: "registry-mirrors": "mirror.example" is not a valid mirror URL: expected a URL such as https://mirror.example',
  ],
  ['{"default-ulimits": {"nofile": 5}}', 'line 1: "default-ulimits": expected an object'],
  [
    '{"bip": "fd00::1/64"}',
    'line 1: "bip": "fd00::1/64" is not an IPv4 subnet: expected a subnet such as 192.168.1.0/24',
  ],
  [
    '{"bip": "10.1.0.1/24",\n"fixed-cidr": "10.2.0.0/25"}',
    'line 2: "fixed-cidr": expected a range within the subnet of "bip"',
  ],
  [
    '{"default-address-pools": [{"base": "10.0.0.0/16", "size": 8}]}',
    'line 1: "default-address-pools": expected {"base": "10.10.0.0/16", "size": 24}, where size is at least the prefix length of base',
  ],
  [
    '{"image-gc": {"unused-for": "1h"}}',
    'line 1: "image-gc": expected {"keep-storage": "20g", "unused-for": "168h"}',
  ],
  ['{"log-level": "loud"}', 'line 1: "log-level": expected "debug", "info", "warn" or "error"'],
];
for (const [json, message] of BROKEN) {
  test(`an invalid config file is rejected: ${message}`, (t) => {
    t.throws(() => read(json), { message: `/etc/docker/daemon.json, ${message}` });
  });
}

test('debug: true overrides log-level', (t) => {
  t.is(read('{"debug": true, "log-level": "warn"}').settings.logLevel, 'debug');
  t.is(read('{"debug": false, "log-level": "warn"}').settings.logLevel, 'warn');
});

test('image GC is enabled only with a size limit, and its minimum age defaults to a week', (t) => {
  const collecting = (json: string) => agentFlags({}, DEFAULTS, read(json)).imageGarbage;
  t.is(collecting('{}'), undefined);
  const week = 7 * 24 * 3_600_000;
  t.deepEqual(collecting('{"image-gc": {"keep-storage": "20g"}}'), {
    keepBytes: 20 * 1024 ** 3,
    unusedForMs: week,
  });
  const short = collecting('{"image-gc": {"keep-storage": 5, "unused-for": "1m"}}');
  t.deepEqual(short, { keepBytes: 5, unusedForMs: 60_000 });
});

test('an image policy is either parsed completely or rejected', (t) => {
  const policy = (json: string) => agentFlags({}, DEFAULTS, read(json)).imagePolicy;
  t.is(policy('{}'), undefined);
  t.deepEqual(
    policy(
      '{"image-policy": {"signed-by": ["/ci.pub"], "for": ["registry.example/*"], "command": ["/may-run"]}}',
    ),
    { signedBy: ['/ci.pub'], for: ['registry.example/*'], command: ['/may-run'] },
  );
  t.deepEqual(policy('{"image-policy": {"command": ["/may-run"]}}'), {
    signedBy: [],
    for: [],
    command: ['/may-run'],
  });
  const scan = '{"vulnerability-db": "/osv.zip", "least-severity": "high"}';
  t.deepEqual(policy(`{"image-policy": ${scan}}`)?.scan, { db: '/osv.zip', least: 'high' });
  const wrong = [
    '{"vulnerability-db": "osv.zip"}',
    '{"vulnerability-db": "/osv.zip", "least-severity": "bad"}',
    '{"signed-by": ["/ci.pub"], "least-severity": "high"}',
    'null',
    '{}',
    '{"signed-by": []}',
    '{"signed-by": ["ci.pub"]}',
    '{"command": ["may-run"]}',
    '{"command": []}',
    '{"signed-by": ["/ci.pub"], "for": []}',
    '{"signed-by": ["/ci.pub"], "for": ["a b"]}',
    '{"signed-by": ["/ci.pub"], "comand": ["/may-run"]}',
  ];
  for (const text of wrong) {
    t.throws(
      () => policy(`{"image-policy": ${text}}`),
      { message: /line 1: "image-policy": / },
      text,
    );
  }
});

test('the port for serving images can be configured or disabled', (t) => {
  t.is(agentFlags({}, DEFAULTS).imagePort, 7947);
  t.is(agentFlags({ 'image-port': '0' }, DEFAULTS).imagePort, 0);
  t.throws(() => agentFlags({ 'image-port': '70000' }, DEFAULTS), {
    message: '--image-port is "70000": expected a port, or 0',
  });
});

test('the Raft port is configurable', (t) => {
  t.is(agentFlags({}, DEFAULTS).raftPort, 7946);
  t.is(agentFlags({ 'raft-port': '7948' }, DEFAULTS).raftPort, 7948);
  t.throws(() => agentFlags({ 'raft-port': '0' }, DEFAULTS), {
    message: '--raft-port is "0": expected a port',
  });
});

test('an empty file has no settings', (t) => {
  t.deepEqual(read('\n'), { settings: {}, ignored: [] });
});

test('flags override config keys, including lists, and settings override the environment', (t) => {
  const config = read(
    '{"insecure-registries": ["a:1"], "labels": ["a=1"], "log-level": "warn", "proxies": {"http-proxy": "file"}}',
  );
  const defaults = { ...DEFAULTS, proxies: { http: 'env', https: 'env', except: '' } };
  t.like(agentFlags({}, defaults, config), {
    insecureRegistries: ['a:1'],
    labels: { a: '1' },
    logLevel: 'warn',
    proxies: { http: 'file', https: 'env', except: '' },
    stateDir: '/var/lib/shoal',
  });
  const given = agentFlags({ 'insecure-registry': ['b:1'], 'log-level': 'info' }, defaults, config);
  t.like(given, { insecureRegistries: ['b:1'], labels: { a: '1' }, logLevel: 'info' });
});

test("Docker's keys for forwarding and direct routing are read", (t) => {
  const json = '{"ip-forward": false, "ip-forward-no-drop": true, "allow-direct-routing": true}';
  t.like(parseHostConfig(json, 'daemon.json', false).settings, {
    ipForward: false,
    ipForwardNoDrop: true,
    networks: { allowDirectRouting: true },
  });
});

test('network keys and bridge options are combined into the network settings', (t) => {
  const { settings, ignored } = read(
    '{"bip": "10.1.0.1/24", "fixed-cidr": "10.1.0.128/25", "mtu": 1400, "icc": false, "default-network-opts": {"bridge": {"a": "b"}, "overlay": {}}, "default-address-pools": [{"base": "10.9.0.0/16", "size": 24}]}',
  );
  t.deepEqual(ignored, ['default-network-opts: overlay']);
  t.deepEqual(settings.networks, {
    bridgeAddress: '10.1.0.1/24',
    bridgeRange: '10.1.0.128/25',
    bridgeOptions: {
      'com.docker.network.driver.mtu': '1400',
      'com.docker.network.bridge.enable_icc': 'false',
    },
    defaultOptions: { a: 'b' },
    pools: [{ base: '10.9.0.0/16', size: 24 }],
  });
});

test('disk-pressure takes sizes, counts, percentages and 0', (t) => {
  const settings = (value: object) =>
    agentFlags({}, DEFAULTS, read(JSON.stringify({ 'disk-pressure': value }))).diskPressure;
  t.deepEqual(settings({ 'min-free': '10g', 'min-free-inodes': '2.5%' }), {
    minFree: { amount: 10 * 1024 ** 3 },
    minFreeInodes: { percent: 2.5 },
  });
  t.deepEqual(settings({ 'min-free': 0, 'min-free-inodes': 1000 }), {
    minFree: { amount: 0 },
    minFreeInodes: { amount: 1000 },
  });
  for (const value of [{ 'min-free': '100%' }, { 'min-free': -1 }, { minimum: '1g' }]) {
    t.throws(() => settings(value), { message: /"disk-pressure": expected / });
  }
});

test('default-runtime selects runc, and a runtime that Shoal lacks is not accepted silently', (t) => {
  const runc = read('{"default-runtime": "runc"}');
  t.is(agentFlags({}, DEFAULTS).ociRuntime, 'crun');
  t.is(agentFlags({}, DEFAULTS, runc).ociRuntime, 'runc');
  t.is(agentFlags({ 'default-runtime': 'crun' }, DEFAULTS, runc).ociRuntime, 'crun');
  t.deepEqual(read('{"default-runtime": "nvidia"}'), {
    settings: {},
    ignored: ['default-runtime: nvidia'],
  });
  t.throws(() => agentFlags({ 'default-runtime': 'nvidia' }, DEFAULTS), {
    message: /crun or runc/,
  });
});
