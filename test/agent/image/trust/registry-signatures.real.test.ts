// Signatures in Docker's own registry.
import test from 'ava';
import { RegistrySignatures } from '../../../../agent/image/trust/io/registry-signatures.ts';
import { parseReference } from '../../../../shared/docker/reference.ts';
import { soon } from '../../../support/container-host.ts';
import { PAYLOAD, SIGNATURE, SIGNED_DIGEST } from '../../../support/cosign-vectors.ts';
import { startDockerRegistry } from '../../../support/docker-registry.ts';

test('signatures are appended in the registry and read back', async (t) => {
  const { host, stop } = await startDockerRegistry();
  t.teardown(stop);
  const remote = new RegistrySignatures({});
  const web = parseReference(`${host}/team/web:1`);
  const read = () => remote.read(web, SIGNED_DIGEST, undefined, soon());
  const none = await read();
  t.deepEqual(none.signatures, []);
  t.regex(none.missing ?? '', /manifest unknown/);
  const payload = Buffer.from(PAYLOAD);
  for (const signature of [SIGNATURE, 'QUJD']) {
    await remote.add(web, SIGNED_DIGEST, { payload, signature }, undefined, soon());
  }
  const { signatures } = await read();
  t.deepEqual(signatures, [
    { payload, signature: SIGNATURE },
    { payload, signature: 'QUJD' },
  ]);
});
