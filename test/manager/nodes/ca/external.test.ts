// Tests a cluster whose root key is held by an external CA. The test runs a CFSSL API server on loopback.

import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { createClusterIdentity } from '../../../../agent/cluster/node/io/enroll.ts';
import { updateCluster } from '../../../../manager/api/control/cluster/cluster.ts';
import { agentClusterInfo } from '../../../../manager/model/nodes/agent-cluster-info.ts';
import { finishRotation } from '../../../../manager/model/nodes/trust.ts';
import { CertificateAuthority } from '../../../../manager/nodes/ca/authority.ts';
import { CfsslSigner } from '../../../../manager/nodes/ca/io/cfssl-signer.ts';
import { localRoots } from '../../../../manager/nodes/ca/io/roots.ts';
import { localSigner } from '../../../../manager/nodes/ca/io/signer.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { UpdateClusterRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import { systemClock, systemRandom } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';
import {
  DEFAULT_CLUSTER_SPEC,
  newClusterSpec,
} from '../../../../shared/model/cluster/cluster-spec.ts';
import { IdentityHolder } from '../../../../shared/pki/identity.ts';
import {
  createKeyAndCsr,
  createRootCa,
  crossSign,
  isIssuedByAny,
  type KeyAndCertificate,
  rootDigest,
  type SignRequest,
  signCsr,
  signServerCsr,
} from '../../../../shared/pki/io/x509.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { clusterFixture, nodeFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const WEEK_MS = 7 * 24 * 3_600_000;
const [OUTER, NEXT] = [createRootCa('outer'), createRootCa('next')];
const by = (root: KeyAndCertificate) => ({
  caCertificatePem: root.certificatePem,
  caKeyPem: root.keyPem,
  validityMs: WEEK_MS,
});

/** Starts the CA server. `faults` maps a URL path to fields that the server signs instead of the requested ones. */
async function serve(t: ExecutionContext, clientRootPem: string) {
  const faults = new Map<string, Partial<SignRequest> | 'down'>();
  const { keyPem, csrPem } = createKeyAndCsr();
  const cert = signServerCsr({ ...by(OUTER), csrPem, clusterId: 'ca', names: ['127.0.0.1'] });
  const server = createServer(
    { key: keyPem, cert, ca: clientRootPem, requestCert: true },
    async (request, response) => {
      const { certificate_request, subject, hosts, profile } = JSON.parse(await text(request));
      const fault = faults.get(request.url ?? '');
      if (fault === 'down') return void response.writeHead(503).end('sealed');
      const { O, OU } = subject?.names[0] ?? {};
      const order = {
        ...by(OUTER),
        csrPem: certificate_request,
        clusterId: O,
        nodeId: subject?.CN,
        role: OU?.replace('swarm-', ''),
        names: hosts,
        ...fault,
      };
      const certificate =
        profile === 'CA'
          ? crossSign(NEXT.certificatePem, OUTER)
          : (OU ? signCsr : signServerCsr)(order);
      response.end(JSON.stringify({ success: true, result: { certificate } }));
    },
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const { port } = server.address() as AddressInfo;
  return {
    faults,
    servers: ['a', 'b'].map((path) => ({
      protocol: 'cfssl',
      url: `https://127.0.0.1:${port}/${path}`,
      options: {},
      certificatePem: '',
    })),
  };
}

async function setUp(t: ExecutionContext) {
  const {
    identity,
    rootCertificatePem: certificatePem,
    rootKeyPem: keyPem,
  } = createClusterIdentity(systemRandom, Date.now(), WEEK_MS);
  const { faults, servers } = await serve(t, certificatePem);
  const node = nodeFixture();
  const the = await storeFixture({
    cluster: [clusterFixture({ spec: DEFAULT_CLUSTER_SPEC, rootCa: { certificatePem, keyPem } })],
    node: [node],
  });
  const cfssl = new CfsslSigner(new IdentityHolder(identity), new ManualClock(Date.now()));
  const deps = {
    ...the,
    clock: systemClock,
    log: silentLog,
    rootDigest,
    roots: localRoots,
    signer: localSigner,
    external: async () => cfssl,
  };
  const stored = () => the.store.cluster() ?? t.fail();
  const update = (spec: object, root: Partial<KeyAndCertificate> = {}) =>
    updateCluster(
      deps,
      UpdateClusterRequest.fromPartial({
        version: stored().meta?.version ?? 0,
        spec: { ...stored().spec, ...spec },
        rootCertificatePem: root.certificatePem ?? '',
        rootKeyPem: root.keyPem ?? '',
      }),
    );
  const ca = new CertificateAuthority(deps);
  return {
    store: the.store,
    faults,
    servers,
    stored,
    update,
    ca,
    goExternal: (externalCas = servers) =>
      update({ externalCas }, { certificatePem: OUTER.certificatePem }),
    finish: () =>
      the.writer.write([
        updateAction('cluster', {
          ...stored(),
          rootCa: finishRotation(stored().rootCa ?? t.fail(), Date.now()),
        }),
      ]),
    renew: async () => (await ca.renew(node.id, createKeyAndCsr().csrPem)).certificatePem,
  };
}

test('external CAs sign in turn without a stored key, and cross-sign the rotation back to a local root', async (t) => {
  const { goExternal, finish, renew, update, stored, store, faults, servers, ca } = await setUp(t);
  await goExternal();
  await finish();
  await update({ taskHistoryLimit: 2 });
  t.is(stored().rootCa?.keyPem, '');
  t.is(
    agentClusterInfo(store).certificateValidityMs,
    0,
    'or nodes would renew longer-lived ones for ever',
  );
  for (const path of ['/a', '/b']) {
    faults.set(path, 'down');
    t.true(isIssuedByAny(await renew(), OUTER.certificatePem));
    faults.clear();
  }
  t.true(
    isIssuedByAny(
      await ca.issueServer({ ...createKeyAndCsr(), names: ['h1', '::1'] }),
      OUTER.certificatePem,
    ),
  );
  await t.throwsAsync(update({ externalCas: [] }), {
    message: /requires its private key or an external CA/,
  });
  await t.throwsAsync(update({ externalCas: servers }, { certificatePem: NEXT.certificatePem }), {
    message: /from one external root to another/,
  });
  await update({}, NEXT);
  t.deepEqual(stored().spec?.externalCas, []);
  t.true(isIssuedByAny(stored().rootCa?.rotation?.crossSignedPem ?? '', OUTER.certificatePem));
  t.true(isIssuedByAny(await renew(), NEXT.certificatePem));
});

test('supplying the root key replaces unreachable external CAs, even during the rotation', async (t) => {
  const { goExternal, renew, update, faults } = await setUp(t);
  await goExternal();
  faults.set('/a', 'down').set('/b', 'down');
  await t.throwsAsync(renew(), { message: /status 503: sealed; external CA/ });
  await update({}, OUTER);
  t.true(isIssuedByAny(await renew(), OUTER.certificatePem));
});

test('an invalid external CA or setting leaves the cluster unchanged', async (t) => {
  const { goExternal, update, faults, servers, store } = await setUp(t);
  const { index } = store;
  for (const [fault, message] of [
    [{ role: 'manager' }, /requested subject/],
    [{ csrPem: createKeyAndCsr().csrPem }, /different public key/],
    [by(NEXT), /different root CA/],
    [{ validityMs: 3_600_000 }, /expires too soon/],
  ] as const) {
    faults.set('/b', fault);
    await t.throwsAsync(goExternal(), { message });
  }
  for (const [change, message] of [
    [{ protocol: 'acme' }, /use cfssl/],
    [{ url: servers[0]?.url.replace('https', 'http') ?? '' }, /use https/],
    [{ certificatePem: NEXT.certificatePem }, /does not match the current root/],
  ] as const) {
    await t.throwsAsync(goExternal(servers.map((each) => ({ ...each, ...change }))), { message });
  }
  await t.throwsAsync(goExternal([]), { message: /requires its private key or an external CA/ });
  await t.throwsAsync(update({ externalCas: servers }), { message: /unable to (verify|get)/ });
  t.throws(() => newClusterSpec({ ...DEFAULT_CLUSTER_SPEC, externalCas: servers }), {
    message: /cluster ca --rotate/,
  });
  t.is(store.index, index);
});
