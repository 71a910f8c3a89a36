// Tests the agent's small state files with damaged content, concurrent saves and unsynced data after a power loss.
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { CacheEntry } from '../../agent/builder/solver/cache-table.ts';
import { CacheFiles } from '../../agent/builder/solver/io/cache-files.ts';
import { assignmentFile } from '../../agent/cluster/task/io/assignment-file.ts';
import { readPosition } from '../../agent/containers/log-drivers/io/position-file.ts';
import { ContainerDirectories } from '../../agent/containers/runtime/io/container-directories.ts';
import { decodeStatus, INITIAL_STATUS } from '../../agent/containers/runtime/record.ts';
import { PendingOperationFiles } from '../../agent/containers/standalone/io/pending-operations.ts';
import { SignatureFiles } from '../../agent/image/trust/io/signature-files.ts';
import { definitionFile } from '../../agent/network/bridge/io/definition-file.ts';
import type { HostNetwork } from '../../agent/network/bridge/types.ts';
import { prepareStateDirectory } from '../../agent/settings/io/state-directory.ts';
import { Assignments } from '../../shared/gen/shoal/v1/dispatcher.ts';
import { silentLog } from '../../shared/log.ts';
import { containerConfig } from '../support/container-config.ts';
import { damagedVersions } from '../support/damaged-files.ts';

function directory(t: ExecutionContext): string {
  const path = mkdtempSync(join(tmpdir(), 'shoal-state-'));
  t.teardown(() => rmSync(path, { recursive: true }));
  return path;
}

const NETWORK: HostNetwork = {
  id: 'a'.repeat(64),
  name: 'good',
  driver: 'bridge',
  createdAtMs: 1,
  labels: {},
  options: {},
  internal: false,
  ipv6: false,
  pools: [{ subnet: '172.20.0.0/16', gateway: '172.20.0.1', range: '', auxAddresses: {} }],
};

test('concurrent saves of the assignments all succeed, and the last one stays', async (t) => {
  const file = assignmentFile(join(directory(t), 'tasks', 'assignments.bin'));
  const all = Array.from({ length: 10 }, (_, revision) => Assignments.fromPartial({ revision }));
  await Promise.all(all.map((each) => file.save(each)));
  t.deepEqual(await file.load(), all.at(-1));
});

test('a damaged networks.json is reported, and is kept when it is replaced', async (t) => {
  const path = join(directory(t), 'networks.json');
  for (const content of damagedVersions(JSON.stringify({ networks: [NETWORK] }))) {
    writeFileSync(path, content);
    const store = definitionFile(path, silentLog);
    t.deepEqual(await store.load(), []);
    t.true(store.damage?.startsWith(`${path} is damaged`));
    await store.save([NETWORK]);
    t.is(readFileSync(`${path}.damaged`, 'utf8'), content);
    t.deepEqual([await store.load(), store.damage], [[NETWORK], undefined]);
  }
});

test('a damaged network does not hide the others', async (t) => {
  const path = join(directory(t), 'networks.json');
  writeFileSync(path, JSON.stringify({ networks: [{ ...NETWORK, pools: 7 }, NETWORK, null] }));
  const store = definitionFile(path, silentLog);
  t.deepEqual(await store.load(), [NETWORK]);
  t.regex(store.damage ?? '', /2 of 3 networks/);
});

test('damaged signatures affect only their image', async (t) => {
  const folder = directory(t);
  const files = new SignatureFiles(folder);
  await files.save('sha256:aa', [{ payload: Buffer.from('payload'), signature: 'signature' }]);
  for (const content of damagedVersions(readFileSync(join(folder, 'sha256-aa.json'), 'utf8'))) {
    writeFileSync(join(folder, 'sha256-bb.json'), content);
    await t.throwsAsync(files.load('sha256:bb'), {
      message: /sha256-bb\.json is damaged.*delete the file/,
    });
    t.is((await files.load('sha256:aa')).length, 1);
  }
});

test('a damaged record of the build cache is dropped', async (t) => {
  const folder = directory(t);
  const files = new CacheFiles(folder, silentLog);
  const times = { createdMs: 1, lastUsedMs: 1, useCount: 0 };
  const good: CacheEntry = {
    key: 'good',
    id: 'i',
    base: '',
    kind: 'regular',
    snapshot: 's',
    inputs: '',
    description: '',
    ...times,
  };
  files.write({ ...good, useCount: 9 });
  files.write(good);
  files.write({ ...good, key: 'removed' });
  files.remove('removed');
  await files.flush();
  for (const content of damagedVersions(JSON.stringify(good))) {
    writeFileSync(join(folder, 'bad'), content);
    t.deepEqual([files.read(), readdirSync(folder)], [[good], ['good']]);
  }
});

test('damaged files of a container count as missing', (t) => {
  const folder = directory(t);
  for (const content of damagedVersions(JSON.stringify({ ...INITIAL_STATUS, exitCode: 3 }))) {
    t.deepEqual(decodeStatus(content), INITIAL_STATUS);
  }
  for (const content of damagedVersions('{"inode":1,"offset":2,"at":""}')) {
    writeFileSync(join(folder, 'log-sent.json'), content);
    t.is(readPosition(folder), undefined);
  }
  const notes = new PendingOperationFiles(join(folder, 'notes'));
  for (const content of damagedVersions('["volume"]')) {
    writeFileSync(join(folder, 'notes', 'id'), content);
    t.like(notes.leftovers(), [{ id: 'id', volumes: { length: 0 } }]);
  }
});

test("a container's name files are restored if they are empty or missing, and otherwise kept", (t) => {
  const root = directory(t);
  const folders = new ContainerDirectories(join(root, 'state'), join(root, 'run'));
  const config = containerConfig('', { hostname: 'web', hosts: 'hosts', resolvConf: 'servers' });
  const { hostname, hosts, resolvConf } = folders.paths(config);
  folders.create(config, []);
  rmSync(hostname);
  writeFileSync(hosts, '');
  writeFileSync(resolvConf, 'edited');
  folders.restore(config);
  const contents = [hostname, hosts, resolvConf].map((path) => readFileSync(path, 'utf8'));
  t.deepEqual(contents, ['web\n', 'hosts', 'edited']);
});

test('interrupted writes are removed at start', async (t) => {
  const root = directory(t);
  mkdirSync(join(root, 'certificates'));
  for (const name of ['node.pem', 'node.pem.12-a-1.tmp'])
    writeFileSync(join(root, 'certificates', name), '');
  await prepareStateDirectory(root, silentLog);
  t.deepEqual(readdirSync(join(root, 'certificates')), ['node.pem']);
});
