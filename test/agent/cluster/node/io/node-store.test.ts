import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { NodeStore } from '../../../../../agent/cluster/node/io/node-store.ts';
import { type NodeRecord, UNKNOWN_NODE } from '../../../../../agent/cluster/node/record.ts';
import { HostUsers } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import { createRootCa } from '../../../../../shared/pki/io/x509.ts';
import { SIGNER } from '../../../../support/cosign-vectors.ts';
import { damagedVersions } from '../../../../support/damaged-files.ts';
import { issueIdentity } from '../../../../support/identity.ts';

test("the cluster's image policy applies from daemon start until the node leaves", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-node-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const imagePolicy = {
    keysPem: [SIGNER],
    repositories: [],
    vulnerabilityDb: '/osv.zip',
    leastSeverity: 'high',
  };
  const record = {
    nodeId: 'n1',
    clusterId: 'c1',
    role: 'worker',
    listenAddress: '',
    advertiseAddress: '',
    dataPathAddress: '',
    dataPathPort: 4789,
    managers: [],
  } as const;
  const first = new NodeStore(folder);
  t.is(first.imagePolicy, undefined);
  await first.saveRecord({ ...record, imagePolicy });
  t.deepEqual(first.imagePolicy, imagePolicy);
  await first.saveIdentity(issueIdentity(createRootCa(), 'n1', 'worker'));

  const next = new NodeStore(folder);
  await next.load();
  t.deepEqual(next.imagePolicy, imagePolicy);
  await next.clear();
  t.is(next.imagePolicy, undefined);
  t.is(await next.load(), undefined);
});

async function savedNode(t: ExecutionContext, record: NodeRecord): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-node-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const store = new NodeStore(folder);
  await store.saveRecord(record);
  await store.saveIdentity(issueIdentity(createRootCa(), 'n1', 'worker'));
  return folder;
}

for (const name of ['node.json', 'certificates/node.pem', 'certificates/ca.crt']) {
  test(`the error for a damaged ${name} names the file and the remedy`, async (t) => {
    const folder = await savedNode(t, UNKNOWN_NODE);
    const path = join(folder, name);
    const text = readFileSync(path, 'utf8');
    const contents = name.endsWith('.json')
      ? damagedVersions(text)
      : ['', text.slice(0, -99), text.slice(99)];
    for (const content of contents) {
      writeFileSync(path, content);
      const error = await t.throwsAsync(new NodeStore(folder).load(), {
        message: /node leave --force/,
      });
      t.true(error.message.startsWith(`${path} is damaged`), error.message);
    }
  });
}

test('a damaged node.json lifts neither the image policy nor the restrictions of users', async (t) => {
  const imagePolicy = {
    keysPem: [SIGNER],
    repositories: [],
    vulnerabilityDb: '',
    leastSeverity: '',
  };
  const damaged = async (record: NodeRecord) => {
    const folder = await savedNode(t, record);
    writeFileSync(join(folder, 'node.json'), '');
    const store = new NodeStore(folder);
    await t.throwsAsync(store.load());
    return store;
  };
  t.is((await damaged(UNKNOWN_NODE)).imagePolicy, undefined);
  const store = await damaged({ ...UNKNOWN_NODE, imagePolicy });
  t.throws(() => store.imagePolicy, { message: /node\.json is damaged/ });
  t.throws(() => store.hostUsers, { message: /node\.json is damaged/ });
  await store.clear();
  t.deepEqual([store.imagePolicy, store.hostUsers], [undefined, undefined]);
});

test('onChange() reports new users until the listener unsubscribes', async (t) => {
  const store = new NodeStore(await savedNode(t, UNKNOWN_NODE));
  await store.load();
  const seen: (number | undefined)[] = [];
  const unsubscribe = store.onChange(() => seen.push(store.hostUsers?.users.length));
  const hostUsers = HostUsers.fromPartial({ users: [{ name: 'alice', role: 'admin' }] });
  await store.saveRecord({ ...UNKNOWN_NODE, hostUsers });
  unsubscribe();
  await store.saveRecord(UNKNOWN_NODE);
  t.deepEqual(seen, [1]);
});
