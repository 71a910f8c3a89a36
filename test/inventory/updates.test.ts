// Changes one setting with each command that updates something, on the real control plane, and compares all settings of
// the cluster and of the client before and after. Fails for a new command until `updates.ts` lists it.
import { spawnSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { shownSpec } from '../../agent/api/engine/json/service-defaults.ts';
import { lookUp, namedCommands } from '../../cli/command-line/lookup.ts';
import { COMMANDS } from '../../cli/commands/all.ts';
import { changeContext, readContext, writeContext } from '../../cli/engine/io/contexts.ts';
import { Engine } from '../../cli/engine/io/engine.ts';
import { localRoots } from '../../manager/nodes/ca/io/roots.ts';
import { updateAction } from '../../manager/store/tables.ts';
import { retryConflicts } from '../../shared/async/retry-conflicts.ts';
import { GetAutoscalingResponse } from '../../shared/gen/shoal/v1/control.ts';
import { DnsStatus } from '../../shared/gen/shoal/v1/dns.ts';
import { ManagerStatus, NodeRole, RootCa } from '../../shared/gen/shoal/v1/objects.ts';
import { passKey } from '../../shared/model/http/dns-settings.ts';
import { readValues } from '../../shared/project/values/stored.ts';
import { certificatesOf } from '../support/certificates.ts';
import { EngineHost } from '../support/engine-host.ts';
import { runCommand } from '../support/run-command.ts';
import { until } from '../support/until.ts';
import { administerUsers } from '../support/user-administration.ts';
import { SETUP, UPDATES, WITHOUT_ROW } from './updates.ts';

const hasDocker = spawnSync('docker', ['--version']).status === 0;
const isDocker = (line: string) => line.startsWith('docker ');

const COMPOSE_FILE = `
services:
  web:
    image: web:1
    environment: {A: 1}
    ports: ["127.0.0.1:8081:80"]
    deploy: {labels: {team: a}, update_config: {monitor: 1ms, parallelism: 3}}
  report:
    image: report:1
    deploy: {mode: replicated-job, labels: {cron.schedule: "@yearly"}}
`;

let host: EngineHost;

async function run(line: string): Promise<void> {
  const args = line
    .split(' ')
    .map((word) => word.replace('$DIR', host.folder).replace(/^(Sun|Sat)_/, '$1 '));
  await host.untilUpdated('app_web');
  if (!isDocker(line)) {
    let isDone = false;
    const command = runCommand(`unix://${host.socketPath}`, args).finally(() => {
      isDone = true;
    });
    const leader = until(line, () => retryConflicts(playLeader).then(() => isDone));
    // The simulated nodes never switch to a new root.
    const ended = args.includes('--rotate') ? command.catch(() => undefined) : command;
    await Promise.all([ended, leader]);
    return;
  }
  const { code, stderr } = await host.docker(args.slice(1));
  if (code !== 0) throw new Error(stderr);
}

/** Reports the progress for which some commands wait, because the test host runs neither Raft nor the DNS loop. */
async function playLeader(): Promise<void> {
  const { store, writer } = host;
  const cluster = store.cluster();
  const settingsKey = cluster?.spec?.dns && passKey(cluster.spec.dns);
  if (cluster && settingsKey && settingsKey !== cluster.dns?.settingsKey)
    await writer.write([
      updateAction('cluster', { ...cluster, dns: DnsStatus.fromPartial({ settingsKey }) }),
    ]);
  for (const node of store.all('node')) {
    const isManager = node.spec?.role === NodeRole.MANAGER;
    // The leader counts as reachable, so every manager gets its Raft ID.
    const managerStatus = isManager ? ManagerStatus.fromPartial({ raftId: '1' }) : undefined;
    if (isManager !== (node.managerStatus !== undefined))
      await writer.write([updateAction('node', { ...node, managerStatus })]);
  }
}

/** Returns every setting as JSON, by its path. */
async function settings(): Promise<Map<string, string>> {
  const { store } = host;
  const specs = (table: 'secret' | 'config' | 'volume' | 'network') =>
    Object.fromEntries([...store.all(table)].map(({ spec }) => [spec?.name, spec]));
  const { settings, paused, credential } = store.get('gitSource', 'site') ?? {};
  const { Variables, Files, Logins } = await readValues(
    new Engine(`unix://${host.socketPath}`),
    'site',
  );
  const { password, passphrase, eab } = specs('secret');
  const all = {
    cluster: store.cluster()?.spec,
    window: store.cluster()?.maintenance?.window,
    node: Object.fromEntries(
      [...store.all('node')].map((it) => [it.description?.hostname, it.spec]),
    ),
    user: Object.fromEntries(
      [...store.all('user')].map((it) => [
        it.spec?.name,
        { ...it.spec, password: it.passwordHash },
      ]),
    ),
    // A client sends back the default values that it was shown.
    service: Object.fromEntries(
      [...store.all('service')].map(({ spec }) => [spec?.name, spec && shownSpec(spec)]),
    ),
    secret: { password, passphrase, eab },
    config: specs('config'),
    volume: specs('volume'),
    network: specs('network'),
    git: { settings, paused, credential },
    values: { Variables, Files, Logins },
    context: readContext('prod'),
    client: JSON.parse(readFileSync(join(host.folder, 'config.json'), 'utf8')),
  };
  return new Map(leavesOf(JSON.parse(JSON.stringify(all)), []));
}

function leavesOf(value: unknown, path: readonly string[]): [string, string][] {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return [[path.join('.'), JSON.stringify(value)]];
  return Object.entries(value).flatMap(([key, each]) => leavesOf(each, [...path, key]));
}

test.before(async () => {
  host = await EngineHost.start();
  host.reportsHealth = true;
  host.autoscaling = async () => GetAutoscalingResponse.fromPartial({ services: [{}] });
  administerUsers(host);
  process.env.DOCKER_CONFIG = host.folder;
  process.chdir(host.folder);
  const cluster = host.store.cluster();
  const rootCa = RootCa.fromPartial({ ...cluster?.rootCa, ...localRoots.create(Date.now()) });
  if (cluster) await host.writer.write([updateAction('cluster', { ...cluster, rootCa })]);
  const publicKey = () =>
    generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({
      type: 'spki',
      format: 'pem',
    });
  const files = {
    token: 'abcdefghijklmnopqrstuvwx',
    right: 'right',
    other: 'zyxwvutsrqponmlkjihgfedc',
    'a.pub': publicKey(),
    'b.pub': publicKey(),
    'root.pem': certificatesOf('ca.test').authority.cert,
    'app.yaml': COMPOSE_FILE,
    'config.json': JSON.stringify({
      auths: { 'a.example': { auth: 'YTpi' }, 'b.example': { auth: 'Yzpk' } },
      detachKeys: 'ctrl-x',
    }),
  };
  for (const [name, text] of Object.entries(files)) await writeFile(join(host.folder, name), text);
  await writeContext('prod', ['unix:///first.sock']);
  await changeContext('prod', ({ managers }) => ({
    managers,
    tie: { cluster: 'c', managerIds: [], servers: [] },
  }));
  for (const line of SETUP)
    await run(line).catch((cause: unknown) => {
      throw new Error(`${line}: ${cause}`, { cause });
    });
});
test.after.always(() => host.close());

test('each command has a row, or a reason for having none', (t) => {
  const named = namedCommands(COMMANDS);
  const withRow = UPDATES.filter(([line]) => !isDocker(line)).map(
    ([line]) => lookUp(line.split(' '), named).path,
  );
  t.deepEqual(
    [...new Set(withRow), ...Object.values(WITHOUT_ROW).flat()].sort(),
    named.map(({ path }) => path).sort(),
  );
});

for (const [index, [line, ...changes]] of UPDATES.entries()) {
  const declare = isDocker(line) && !hasDocker ? test.serial.skip : test.serial;
  declare(`${index + 1}: "${line}" changes only ${changes.join(', ') || 'nothing'}`, async (t) => {
    const before = await settings();
    await run(line);
    const after = await settings();
    const changed = [...new Set([...before.keys(), ...after.keys()])]
      .filter((path) => before.get(path) !== after.get(path))
      .map((path) => changes.find((it) => `${path}.`.startsWith(`${it}.`)) ?? path);
    t.deepEqual([...new Set(changed)].sort(), changes.toSorted());
  });
}
