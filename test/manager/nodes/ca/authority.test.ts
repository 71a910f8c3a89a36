import test from 'ava';
import { CertificateAuthority } from '../../../../manager/nodes/ca/authority.ts';
import { localSigner } from '../../../../manager/nodes/ca/io/signer.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import {
  HostPool,
  NodeAvailability,
  NodeRole,
  NodeState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { labelledToken } from '../../../../shared/pki/io/labelled-token.ts';
import {
  createKeyAndCsr,
  createRootCa,
  isIssuedByAny,
  parseCertificate,
  rootDigest,
} from '../../../../shared/pki/io/x509.ts';
import { formatJoinToken, newJoinSecret } from '../../../../shared/pki/join-token.ts';
import { clusterFixture, nodeFixture } from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { storeFixture } from '../../../support/store.ts';

const HOUR_MS = 3_600_000;

async function authority(options: { nodeCertExpiryNs?: number; workerSecret?: string } = {}) {
  const random = new SeededRandom(3);
  const root = createRootCa();
  const workerSecret = options.workerSecret ?? newJoinSecret(random);
  const managerSecret = newJoinSecret(random);
  const cluster = clusterFixture({
    rootCa: {
      certificatePem: root.certificatePem,
      keyPem: root.keyPem,
      workerSecret,
      managerSecret,
    },
    spec: { name: 'default', nodeCertExpiryNs: options.nodeCertExpiryNs ?? 0 },
  });
  const manager = nodeFixture({ managerStatus: { raftId: '1', address: '10.0.0.1:2377' } });
  const fixture = await storeFixture({ cluster: [cluster], node: [manager] });
  const ca = new CertificateAuthority({ ...fixture, signer: localSigner, log: silentLog });
  const token = (secret: string) =>
    formatJoinToken({ rootDigest: rootDigest(root.certificatePem), secret });
  return { ...fixture, ca, root, cluster, manager, token, workerSecret, managerSecret };
}

for (const role of ['worker', 'manager'] as const) {
  test(`a ${role} token creates a node with that role`, async (t) => {
    const the = await authority();
    const { csrPem } = createKeyAndCsr();
    const secret = role === 'worker' ? the.workerSecret : the.managerSecret;
    const answer = await the.ca.issue({
      token: the.token(secret),
      csrPem,
      availability: NodeAvailability.DRAIN,
    });
    const expected = role === 'worker' ? NodeRole.WORKER : NodeRole.MANAGER;
    t.like(answer, {
      role: expected,
      clusterId: the.cluster.id,
      rootCaPem: the.root.certificatePem,
      managers: [{ nodeId: the.manager.id, address: '10.0.0.1:2377' }],
    });
    t.like(the.store.get('node', answer.nodeId), {
      spec: { role: expected, availability: NodeAvailability.DRAIN },
      status: { state: NodeState.UNKNOWN },
      certificateRole: expected,
      certificateKeyDigest: localSigner.keyDigest(answer.certificatePem),
    });
    const now = the.clock.now();
    t.like(parseCertificate(answer.certificatePem), {
      nodeId: answer.nodeId,
      role,
      clusterId: the.cluster.id,
      notBeforeMs: now - HOUR_MS,
      notAfterMs: now + 90 * 24 * HOUR_MS,
    });
    t.true(isIssuedByAny(answer.certificatePem, the.root.certificatePem));
  });
}

test('a token grants exactly the labels that an administrator assigned to it', async (t) => {
  const the = await authority();
  const digest = rootDigest(the.root.certificatePem);
  const { csrPem } = createKeyAndCsr();
  const join = async (token: string) => {
    const { nodeId } = await the.ca.issue({ token, csrPem, availability: 0 });
    return the.store.get('node', nodeId)?.spec;
  };
  const labels = { zone: 'Köln b&secure=true', empty: '' };
  const good = labelledToken(digest, the, labels);
  const spec = await join(formatJoinToken(good));
  t.is(spec?.role, NodeRole.WORKER);
  t.deepEqual(spec?.labels, labels);
  t.deepEqual((await join(the.token(the.workerSecret)))?.labels, {});

  const secure = { secure: 'true' };
  const wanted = labelledToken(digest, the, secure);
  for (const refused of [
    { ...wanted, secret: good.secret },
    { ...wanted, secret: the.workerSecret },
    { rootDigest: digest, secret: good.secret },
    labelledToken(digest, { ...the, managerSecret: the.workerSecret }, secure),
    labelledToken(digest, { ...the, workerSecret: 'before its rotation' }, secure),
  ]) {
    await t.throwsAsync(join(formatJoinToken(refused)), { code: 'permission-denied' });
  }
  t.is(the.store.count('node'), 3);
  t.throws(() => labelledToken(digest, the, { a: 'x'.repeat(511) }), { message: /at most 512/ });
});

const REFUSED: readonly [string, (token: string, other: string) => string, string, RegExp][] = [
  ['that is empty', () => '', 'invalid-argument', /not a join token/],
  ['that is truncated', (token) => token.slice(0, -1), 'invalid-argument', /not a join token/],
  ['in upper case', (token) => token.toUpperCase(), 'invalid-argument', /not a join token/],
  ['of another cluster', (_, other) => other, 'permission-denied', /another cluster/],
  [
    'that was rotated',
    (token) => token.slice(0, -3) + (token.endsWith('000') ? '111' : '000'),
    'permission-denied',
    /no longer valid/,
  ],
];
for (const [what, forge, code, message] of REFUSED) {
  test(`a token ${what} is rejected with ${code}, and no node is created`, async (t) => {
    const [the, another] = [await authority(), await authority()];
    const good = the.token(the.workerSecret);
    const token = forge(good, another.token(the.workerSecret));
    const { csrPem } = createKeyAndCsr();
    const error = await t.throwsAsync(() => the.ca.issue({ token, csrPem, availability: 0 }));
    t.true(isShoalError(error) && error.code === code);
    t.regex(error?.message ?? '', message);
    t.false(error?.message.includes(the.workerSecret), 'the secret is not told');
    t.is(the.store.count('node'), 1);
  });
}

test('after a token rotation the old token is rejected and the new one is accepted', async (t) => {
  const the = await authority();
  const before = the.store.cluster();
  if (before?.rootCa === undefined) throw new Error('no cluster');
  const workerSecret = newJoinSecret(new SeededRandom(99));
  await the.writer.write([
    updateAction('cluster', { ...before, rootCa: { ...before.rootCa, workerSecret } }),
  ]);
  const { csrPem } = createKeyAndCsr();
  const join = (secret: string) =>
    the.ca.issue({ token: the.token(secret), csrPem, availability: 0 });
  await t.throwsAsync(() => join(the.workerSecret), { message: /no longer valid/ });
  t.is((await join(workerSecret)).role, NodeRole.WORKER);
});

test('an empty secret in the store matches no token', async (t) => {
  const the = await authority({ workerSecret: '' });
  const { csrPem } = createKeyAndCsr();
  const token = the.token('0'.repeat(25));
  await t.throwsAsync(() => the.ca.issue({ token, csrPem, availability: 0 }), {
    message: /no longer valid/,
  });
});

test('a request without proof of key possession is rejected, and no node is created', async (t) => {
  const the = await authority();
  const token = the.token(the.workerSecret);
  const error = await t.throwsAsync(() =>
    the.ca.issue({ token, csrPem: 'nonsense', availability: 0 }),
  );
  t.true(isShoalError(error, 'invalid-argument'));
  t.is(the.store.count('node'), 1);
});

test('a certificate has the validity that the cluster specifies, with a minimum of one hour', async (t) => {
  for (const [hours, lives] of [
    [48, 48],
    [0.01, 1],
  ] as const) {
    const the = await authority({ nodeCertExpiryNs: hours * HOUR_MS * 1e6 });
    const answer = await the.ca.renew(the.manager.id, createKeyAndCsr().csrPem);
    t.is(parseCertificate(answer.certificatePem).notAfterMs, the.clock.now() + lives * HOUR_MS);
  }
});

test('a renewed certificate has the stored role, and the store records the renewal', async (t) => {
  const the = await authority();
  const node = the.store.get('node', the.manager.id);
  if (node?.spec === undefined) throw new Error('no node');
  await the.writer.write([
    updateAction('node', { ...node, spec: { ...node.spec, role: NodeRole.MANAGER } }),
  ]);
  const answer = await the.ca.renew(node.id, createKeyAndCsr().csrPem);
  t.is(answer.role, NodeRole.MANAGER);
  t.is(parseCertificate(answer.certificatePem).role, 'manager');
  t.is(the.store.get('node', node.id)?.certificateRole, NodeRole.MANAGER);
  t.is(
    the.store.get('node', node.id)?.certificateKeyDigest,
    localSigner.keyDigest(answer.certificatePem),
    'the key it may come back by',
  );
});

test('a removed node cannot get a certificate', async (t) => {
  const the = await authority();
  const error = await t.throwsAsync(() => the.ca.renew('gone', createKeyAndCsr().csrPem));
  t.true(isShoalError(error, 'permission-denied'));
  t.regex(error?.message ?? '', /removed/);
});

test('a host pool token creates one worker despite retries, and expires once the worker is ready', async (t) => {
  const the = await authority();
  const secret = newJoinSecret(new SeededRandom(7));
  const stored = the.store.cluster();
  if (stored === undefined) throw new Error('no cluster');
  const hostPool = HostPool.fromPartial({
    hosts: [{ name: 'shoal-1', state: 'adding', joinSecret: secret }],
  });
  await the.writer.write([updateAction('cluster', { ...stored, hostPool })]);
  const join = () =>
    the.ca.issue({ token: the.token(secret), csrPem: createKeyAndCsr().csrPem, availability: 0 });
  // The host joins twice, as it would if the first response was lost.
  await Promise.all([join(), join()]);
  t.is(the.store.count('node'), 2);
  const nodeId = the.store.cluster()?.hostPool?.hosts[0]?.nodeId ?? '';
  const node = the.store.get('node', nodeId);
  t.like(node, { certificateRole: NodeRole.WORKER });
  t.deepEqual(node?.spec?.labels, { 'shoal.pool-host': 'shoal-1' });
  if (node === undefined) throw new Error('no node');
  const status = { state: NodeState.READY, message: '', address: '' };
  await the.writer.write([updateAction('node', { ...node, status })]);
  await t.throwsAsync(join, { message: /no longer valid/ });
  t.is(the.store.count('node'), 2);
});
