import { X509Certificate } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import {
  certificateOfCluster,
  certificateOfFiles,
} from '../../../../agent/api/dashboard/io/certificate.ts';
import { createKeyAndCsr, createRootCa } from '../../../../shared/pki/io/x509.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { SERVER_ROOT, signedByServerRoot } from '../../../support/server-root.ts';

test("a certificate from the root CA covers the host's names and addresses and is server-only", async (t) => {
  const names = ['h1', '10.0.0.1', 'fd00::1'];
  const issue = async (csr: string, wanted: readonly string[]) => signedByServerRoot(csr, wanted);
  const source = certificateOfCluster(issue, () => names, new ManualClock());
  const { cert } = await source();
  const certificate = new X509Certificate(cert);
  t.true(certificate.verify(new X509Certificate(SERVER_ROOT.certificatePem).publicKey));
  t.is(certificate.checkHost('h1'), 'h1');
  t.truthy(certificate.checkIP('10.0.0.1'));
  t.truthy(certificate.checkIP('fd00::1'));
  t.is(certificate.checkHost('h2'), undefined);
  t.deepEqual(certificate.keyUsage, ['1.3.6.1.5.5.7.3.1']);
  t.is(await source(), await source(), 'the same serves the next connection');
});

test('the dashboard certificate is reloaded when its files are replaced', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-dashboard-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') };
  const { certificatePem, keyPem } = createRootCa('own');
  await writeFile(files.cert, certificatePem);
  await writeFile(files.key, createKeyAndCsr().keyPem);
  const source = certificateOfFiles(files);
  await t.throwsAsync(source, { message: /cert\.pem does not match the key .*key\.pem/ });
  await writeFile(files.key, keyPem);
  const first = await source();
  t.is(first, await source());
  await writeFile(files.cert, `${certificatePem}\n`);
  t.not(first, await source());
});

test('the dashboard certificate is replaced after a step of the clock', async (t) => {
  const clock = new ManualClock();
  const source = certificateOfCluster(
    async (csr, names) => signedByServerRoot(csr, names),
    () => ['h1'],
    clock,
  );
  const first = await source();
  clock.step(-7_200_000);
  const second = await source();
  t.not(second, first);
  t.is(await source(), second);
});
