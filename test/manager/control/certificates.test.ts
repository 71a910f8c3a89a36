import test from 'ava';
import { AcmeSettings } from '../../../shared/gen/shoal/v1/certificates.ts';
import { UpdateClusterRequest } from '../../../shared/gen/shoal/v1/control.ts';
import { issueRouteCertificate } from '../../../shared/pki/io/ingress-ca.ts';
import { controlFixture } from '../../support/control.ts';

test('a certificate secret is validated when a route declares it', async (t) => {
  const { createFile, createService, clock } = await controlFixture();
  const pem = (ageDays: number) => {
    const { chainPem, keyPem } = issueRouteCertificate(
      '*.example.com',
      undefined,
      clock.now() - ageDays * 86_400_000,
    );
    return chainPem + keyPem;
  };
  for (const [name, data] of Object.entries({
    good: pem(0),
    other: pem(0),
    old: pem(91),
    junk: 'junk',
  })) {
    await createFile('secret', name, data);
  }
  const declare = (host: string, secret: string, more = {}) =>
    createService({
      labels: { 'shoal.http.host': host, 'shoal.http.certificate': secret, ...more },
    });
  await t.throwsAsync(declare('a.example.com', 'junk'), {
    message: /secret junk: it contains no PEM certificate/,
  });
  await t.throwsAsync(declare('a.example.com,example.com', 'good'), {
    message: /do not cover example\.com$/,
  });
  await t.throwsAsync(declare('a.example.com', 'old'), { message: /valid only from/ });
  const second = {
    'shoal.http.b.host': 'a.example.com',
    'shoal.http.b.path': '/b',
    'shoal.http.b.certificate': 'other',
  };
  await t.throwsAsync(declare('a.example.com', 'good', second), { message: /can have only one/ });
  await t.notThrowsAsync(declare('a.example.com', 'good'));
});

test('ACME settings are validated, and survive an update that omits them', async (t) => {
  const { control, store, createFile } = await controlFixture();
  await createFile('secret', 'junk', 'not base64!');
  const update = (acme?: Partial<AcmeSettings>) =>
    control.updateCluster(
      UpdateClusterRequest.fromPartial({
        version: store.cluster()?.meta?.version ?? 0,
        spec: { ...store.cluster()?.spec, acme },
      }),
    );
  const valid = { directory: 'https://ca.test/dir', email: 'ops@example.com', termsAccepted: true };
  const cases: [Partial<AcmeSettings>, RegExp][] = [
    [{ termsAccepted: false }, /terms of service/],
    [{ directory: 'http://ca.test/dir' }, /https URL/],
    [{ directory: 'https://user:password@ca.test/dir' }, /without credentials$/],
    [{ email: 'a@example.com,b@example.com' }, /not an email address/],
    [{ caPem: 'junk' }, /no PEM certificate/],
    [{ caPem: '-----BEGIN PRIVATE KEY-----' }, /private key/],
    [{ eabKeyId: 'id' }, /both a key ID and a secret/],
    [{ eabKeyId: 'id', eabSecret: 'absent' }, /EAB secret absent not found/],
    [{ eabKeyId: 'id', eabSecret: 'junk' }, /base64url/],
  ];
  for (const [change, message] of cases)
    await t.throwsAsync(update({ ...valid, ...change }), { message });
  await update(valid);
  await update();
  t.deepEqual(store.cluster()?.spec?.acme, AcmeSettings.fromPartial(valid));
});
