import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { agentFlags, overridingFlags } from '../../../agent/settings/flags.ts';
import { readHostConfig } from '../../../agent/settings/io/host-config-file.ts';
import { yamlHostConfig } from '../../../agent/settings/yaml-config.ts';
import { NO_PROXIES } from '../../../shared/model/network/http-proxy.ts';

const DEFAULTS = {
  certificatesDir: '/c',
  hostname: 'h1',
  proxies: NO_PROXIES,
};
let folder = '';
test.before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'shoal-yaml-'));
});
test.after.always(() => rm(folder, { recursive: true }));

async function flagsOf(text: string | Uint8Array, given = {}) {
  const path = join(await mkdtemp(join(folder, 'case-')), 'shoald.yaml');
  await writeFile(path, text);
  const config = await readHostConfig(path);
  return agentFlags(given, DEFAULTS, config, 'shoald.yaml');
}

test('shoald.yaml sets flags and daemon.json keys, and the command line overrides it', async (t) => {
  const text = `
# this host
state-dir: /data/shoal
hostname: from-file
label: [rack=1, disk=ssd]
metrics-addr: 127.0.0.1:9323
advertise-address:
registry-mirrors: [https://mirror.example]
log-opts:
  max-size: 1m
`;
  const flags = await flagsOf(text, { hostname: 'from-line' });
  t.like(flags, {
    stateDir: '/data/shoal',
    hostname: 'from-line',
    labels: { rack: '1', disk: 'ssd' },
    metricsAddress: { address: '127.0.0.1', port: 9323 },
    advertiseAddress: '',
    registryMirrors: ['https://mirror.example'],
  });
  const saved = Buffer.from(`\uFEFF${text.replaceAll('\n', '\r\n')}`, 'utf16le');
  t.deepEqual(await flagsOf(saved, { hostname: 'from-line' }), flags);
  t.is((await flagsOf('# nothing yet\n')).stateDir, '/var/lib/shoal');
});

for (const [text, message] of [
  ['a: b: c\n', /line 1: not valid YAML/],
  ['hostname: x\n\nlabels: 5\n', /line 3: "labels": expected a list/],
  ['hostname: x\nlog-level: loud\n', /shoald.yaml, line 2: log-level is "loud": expected debug/],
  ['state-dir: here\n', /line 1: state-dir is "here": expected an absolute path/],
  ['\nhostnam: x\n', /line 2: unknown key "hostnam": did you mean "hostname"\?/],
  ['tlsverify: maybe\n', /line 1: "tlsverify": expected true or false/],
  ['- hostname\n', /line 1: expected "key: value"/],
] as const) {
  test(`${JSON.stringify(text)} is rejected with its line number`, async (t) => {
    await t.throwsAsync(flagsOf(text), { message });
  });
}

test('shoald.yaml accepts either name of advertise-addr, but not both', async (t) => {
  const [earlier, current] = ['advertise-address: 10.0.0.1\n', 'advertise-addr: 10.0.0.1\n'];
  for (const text of [earlier, current]) t.is((await flagsOf(text)).advertiseAddress, '10.0.0.1');
  t.is((await flagsOf(earlier, { 'advertise-addr': '10.0.0.2' })).advertiseAddress, '10.0.0.2');
  await t.throwsAsync(flagsOf(earlier + current), { message: /line 2: .* already set on line 1/ });
});

test('flags that override a different value of the file are reported', (t) => {
  const given = { 'state-dir': '/var/lib/shoal', 'run-dir': '/run/shoal', socket: '/run/s.sock' };
  const reported = (file: object) =>
    overridingFlags(
      given,
      yamlHostConfig(file, '', () => 1),
    );
  t.deepEqual(reported({ 'data-root': '/data' }), [
    { flag: '--state-dir', used: '/var/lib/shoal', ignored: '/data' },
  ]);
  t.is(reported({ 'state-dir': '/a', 'run-dir': '/b', socket: '/c' }).length, 3);
  t.deepEqual(reported({ 'state-dir': '/var/lib/shoal/', hostname: 'h1' }), []);
});
