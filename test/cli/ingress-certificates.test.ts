import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { createAction, updateAction } from '../../manager/store/tables.ts';
import { RouteCertificate } from '../../shared/gen/shoal/v1/objects.ts';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';
import { serviceFixture } from '../support/objects.ts';
import { until } from '../support/until.ts';

test('cert acme enables ACME only with accepted terms, and disables it', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const acme = async (...args: string[]) => {
    const command = [CLI, '--host', `unix://${host.socketPath}`, 'cert', 'acme', ...args];
    return (await promisify(execFile)(process.execPath, command)).stdout;
  };
  // The test host has a fake in place of the connection to the directory.
  const enable = (directory: string, ...more: string[]) =>
    acme('enable', '--directory', directory, '--email', 'ops@mail.example.com', ...more);
  await t.throwsAsync(enable('letsencrypt'), {
    message: /letsencrypt\.org\/repository.*--accept-terms/,
  });
  await t.throwsAsync(enable('https://ca.test/eab', '--accept-terms'), {
    message: /requires external account binding/,
  });
  await t.throwsAsync(enable('letsencrypt', '--accept-terms', '--profile', 'short'), {
    message: /does not offer the profile short: use one of classic, shortlived/,
  });
  await t.throwsAsync(enable('letsencrypt', '--accept-terms', '--email', 'ops@example.com'), {
    message: /Let's Encrypt rejects the address ops@example\.com/,
  });
  t.is(host.store.cluster()?.spec?.acme, undefined);
  t.regex(
    await enable('letsencrypt-staging', '--accept-terms', '--profile', 'shortlived'),
    /terms of service: https:\/\/acme-staging-v02\./,
  );
  t.like(host.store.cluster()?.spec?.acme, {
    email: 'ops@mail.example.com',
    termsAccepted: true,
    profile: 'shortlived',
  });
  t.regex(await acme('disable'), /^ACME is disabled/);
  t.is(host.store.cluster()?.spec?.acme?.directory, '');
});

test('cert renew succeeds only with another certificate, also if its expiry is the same', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const { store, writer } = host;
  const [id, local] = ['shop.test', { source: 'cluster', chainPem: 'old', notAfterMs: 1 }];
  await writer.write([
    createAction('service', serviceFixture({ spec: { labels: { 'shoal.http.host': id } } })),
    createAction('certificate', RouteCertificate.fromPartial({ id, local })),
  ]);
  const renew = async (chainPem: string) => {
    const command = [CLI, '--host', `unix://${host.socketPath}`, 'cert', 'renew', id];
    const result = promisify(execFile)(process.execPath, command);
    await until('the request', async () => store.get('certificate', id)?.renewalRequested);
    const { meta } = store.get('certificate', id) ?? {};
    const record = RouteCertificate.fromPartial({ id, meta, local: { ...local, chainPem } });
    await writer.write([updateAction('certificate', record)]);
    return (await result).stdout;
  };
  await t.throwsAsync(renew('old'), { message: /was not renewed/ });
  t.regex(await renew('new'), /^Renewed/);
});
