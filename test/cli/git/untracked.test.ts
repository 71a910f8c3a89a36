import { execFileSync } from 'node:child_process';
import test from 'ava';
import { offerImport } from '../../../cli/git/io/untracked.ts';
import { ProjectHost } from '../../support/project-host.ts';

test('an environment is not followed while Git lacks its Compose file', async (t) => {
  const site = await ProjectHost.start();
  const before = process.cwd();
  t.teardown(async () => {
    process.chdir(before);
    await site.host.close();
  });
  process.chdir(
    site.clone(
      { 'compose.yaml': 'name: shop\nservices: {web: {image: web}}' },
      { 'compose.staging.yaml': 'services: {web: {image: next}}' },
    ),
  );
  const offer = () => offerImport(site.engine, 'shop-staging', { environment: 'staging' });
  await t.throwsAsync(offer(), { message: /^Git does not track compose\.staging\.yaml, so/ });
  execFileSync('git', ['add', 'compose.staging.yaml']);
  t.deepEqual(await offer(), []);
});
