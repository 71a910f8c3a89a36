import test from 'ava';
import { AuditLog } from '../../../../../manager/api/audit/audit-log.ts';
import { AuthorizedControl } from '../../../../../manager/api/control/authorized-control.ts';
import { SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import type { Role } from '../../../../../shared/access/roles.ts';
import { AuditQuery } from '../../../../../shared/gen/shoal/v1/access.ts';
import { AcmeSettings } from '../../../../../shared/gen/shoal/v1/certificates.ts';
import { UpdateClusterRequest } from '../../../../../shared/gen/shoal/v1/control.ts';
import { RouteCertificate } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { issueRouteCertificate } from '../../../../../shared/pki/io/ingress-ca.ts';
import { controlFixture } from '../../../../support/control.ts';
import { memoryAudit } from '../../../../support/memory-audit.ts';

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

test('users see and renew only the certificates in their scope, and a renewal is audited', async (t) => {
  const hosts = { shop_web: 'shop.example.com', blog_web: 'blog.example.com' };
  const { control, store, consensus, clock, createService } = await controlFixture({
    certificate: Object.values(hosts).map((id) =>
      RouteCertificate.fromPartial({ id, local: { source: 'cluster' } }),
    ),
  });
  for (const [name, host] of Object.entries(hosts))
    await createService({ name, labels: { 'shoal.http.host': host } });
  const audit = new AuditLog(memoryAudit(), clock, silentLog);
  const scope = [{ prefixes: ['shop_'], labels: [] }];
  const as = (role: Role) =>
    new AuthorizedControl(
      { control, store, consensus, audit: audit.by('h1') },
      { ...SOCKET_CALLER, name: 'ann', way: 'token', role, scope },
    );
  t.deepEqual(
    (await as('viewer').certificates()).certificates.map(({ host }) => host),
    [hosts.shop_web],
  );
  await t.throwsAsync(as('viewer').renewCertificate(hosts.shop_web), { code: 'permission-denied' });
  await t.throwsAsync(as('operator').renewCertificate(hosts.blog_web), { code: 'not-found' });
  await as('operator').renewCertificate(hosts.shop_web);
  t.deepEqual(
    Object.values(hosts).map((id) => store.get('certificate', id)?.renewalRequested),
    [true, false],
  );
  t.like((await audit.read(AuditQuery.fromPartial({}))).at(-1), {
    action: 'renew',
    kind: 'certificate',
    name: hosts.shop_web,
  });
});
