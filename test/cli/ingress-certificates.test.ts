import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';

test('ingress acme enables ACME only with accepted terms, and disables it', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const acme = async (...args: string[]) => {
    const command = [CLI, '--host', `unix://${host.socketPath}`, 'ingress', 'acme', ...args];
    return (await promisify(execFile)(process.execPath, command)).stdout;
  };
  // The test host has a fake in place of the connection to the directory.
  const enable = (directory: string, ...more: string[]) =>
    acme('enable', '--directory', directory, '--email', 'ops@example.com', ...more);
  await t.throwsAsync(enable('letsencrypt'), {
    message: /letsencrypt\.org\/repository.*--accept-terms/,
  });
  await t.throwsAsync(enable('https://ca.test/eab', '--accept-terms'), {
    message: /requires external account binding/,
  });
  await t.throwsAsync(enable('letsencrypt', '--accept-terms', '--profile', 'short'), {
    message: /does not offer the profile short: use one of classic, shortlived/,
  });
  t.is(host.store.cluster()?.spec?.acme, undefined);
  t.regex(
    await enable('letsencrypt-staging', '--accept-terms', '--profile', 'shortlived'),
    /terms of service: https:\/\/acme-staging-v02\./,
  );
  t.like(host.store.cluster()?.spec?.acme, {
    email: 'ops@example.com',
    termsAccepted: true,
    profile: 'shortlived',
  });
  t.regex(await acme('disable'), /^ACME is disabled/);
  t.is(host.store.cluster()?.spec?.acme?.directory, '');
});
