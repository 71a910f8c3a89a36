// Signatures and the cluster's image policy over the real socket and control plane.
import anyTest, { type TestFn } from 'ava';
import { PAYLOAD, SIGNATURE, SIGNED_DIGEST, SIGNER } from '../../../../support/cosign-vectors.ts';
import { EngineHost } from '../../../../support/engine-host.ts';
import { httpJson } from '../../../../support/engine-http.ts';
import { imageFixture } from '../../../../support/fake-host.ts';

const test = anyTest as TestFn<{ host: EngineHost }>;

test.beforeEach(async (t) => {
  t.context.host = await EngineHost.start();
});
test.afterEach.always((t) => t.context.host.close());

const POLICY = { Keys: [SIGNER], Repositories: ['registry.example/*'] };

test('a swarm update from a Docker client preserves the image policy', async (t) => {
  const { socketPath } = t.context.host;
  const ask = (method: string, path: string, body?: object) =>
    httpJson(socketPath, method, path, body);
  t.deepEqual((await ask('GET', '/cluster/image-policy')).json, { Keys: [], Repositories: [] });
  t.is((await ask('POST', '/cluster/image-policy', POLICY)).status, 200);
  const { Version, Spec } = (await ask('GET', '/swarm')).json as {
    Version: { Index: number };
    Spec: object;
  };
  t.is((await ask('POST', `/swarm/update?version=${Version.Index}`, Spec)).status, 200);
  t.deepEqual((await ask('GET', '/cluster/image-policy')).json, POLICY);
  const wrong = { Keys: [SIGNER.replace('MFk', 'MFF')], Repositories: [] };
  t.is((await ask('POST', '/cluster/image-policy', wrong)).status, 400);
  const none = { Keys: [], Repositories: [] };
  t.is((await ask('POST', '/cluster/image-policy', none)).status, 200);
  t.deepEqual((await ask('GET', '/cluster/image-policy')).json, none);
});

test('a container can be created from an image only after the image is signed', async (t) => {
  const { host } = t.context;
  const image = imageFixture({ targetDigest: SIGNED_DIGEST });
  host.images.images.set(image.id, image);
  host.runtime.create = async () => undefined;
  host.signatures.policy = { signedBy: [SIGNER], for: [], command: [] };
  const create = () =>
    httpJson(host.socketPath, 'POST', '/containers/create', { Image: 'web:1', Cmd: ['true'] });
  const refused = await create();
  t.is(refused.status, 403);
  t.regex(refused.body, /rejected by the image policy of this host/);
  t.is(host.runtime.containers.size, 0);
  const signature = { Payload: Buffer.from(PAYLOAD).toString('base64'), Signature: SIGNATURE };
  const path = '/images/web:1/signatures';
  t.is((await httpJson(host.socketPath, 'POST', path, signature)).status, 200);
  t.deepEqual((await httpJson(host.socketPath, 'GET', path)).json, {
    Repository: 'docker.io/library/web',
    Digest: SIGNED_DIGEST,
    Signatures: [signature],
  });
  const made = await create();
  t.is(made.status, 201, made.body);
});
