// Updates a stack that Shoal has deployed with the unmodified docker CLI, which does not know Shoal's own settings.
import { execFile, spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import anyTest, { type ExecutionContext } from 'ava';
import { hostAddressesOf } from '../../../shared/model/network/port-address.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';

const test = spawnSync('docker', ['--version']).status === 0 ? anyTest.serial : anyTest.skip;

async function start(t: ExecutionContext) {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  host.reportsHealth = true;
  const file = join(host.folder, 'compose.yaml');
  const spec = () => host.store.byName('service', 'app_db')?.spec;
  return {
    file,
    spec,
    ports: () =>
      spec()?.endpoint?.ports.map((port) =>
        [...hostAddressesOf(port), port.publishedPort, port.targetPort].join(':'),
      ),
    async deploy(ports: readonly string[]) {
      const db = { image: 'db:1', ports };
      await writeFile(file, JSON.stringify({ version: '3.8', services: { db } }));
      const args = ['-H', `unix://${host.socketPath}`, 'stack', 'deploy', '-y', '-c', file, 'app'];
      const env = { ...process.env, DOCKER_CONFIG: host.folder };
      await promisify(execFile)(process.execPath, [CLI, ...args], { env });
    },
    async docker(line: string) {
      await host.untilUpdated('app_db');
      const { code, stdout, stderr } = await host.docker(line.split(' '));
      t.is(code, 0, stderr);
      await host.untilUpdated('app_db');
      return stdout + stderr;
    },
  };
}

test('only a deployment of Shoal opens a port that is published on 127.0.0.1', async (t) => {
  const { deploy, docker, file, ports } = await start(t);
  await deploy(['5432:5432']);
  await deploy(['127.0.0.1:5432:5432']);
  for (const line of [
    'service rollback -d app_db',
    'service update -d --publish-add published=5432,target=5432,mode=host --publish-rm 5432 app_db',
    `stack deploy --resolve-image never -c ${file} app`,
  ]) {
    t.regex(await docker(line), /port 5432\/tcp is published only on 127\.0\.0\.1/, line);
    t.deepEqual(ports(), ['127.0.0.1:5432:5432'], line);
  }
  await deploy(['5432:5432']);
  t.deepEqual(ports(), ['5432:5432']);
});

test('a deployment of Shoal replaces a port on 127.0.0.1 with an unrelated public port', async (t) => {
  const { deploy, ports } = await start(t);
  await deploy(['127.0.0.1:9229:9229']);
  await deploy(['8080:80']);
  t.deepEqual(ports(), ['8080:80']);
});

test('docker service update leaves the order of updates to Shoal, unless a flag sets it', async (t) => {
  const { deploy, docker, spec } = await start(t);
  await deploy([]);
  await docker('service update -d --label-add a=b app_db');
  t.deepEqual([spec()?.update, spec()?.rollback], [undefined, undefined]);
  await docker('service update -d --update-delay 2s app_db');
  t.like(spec(), { update: { delayNs: 2e9, parallelism: 1, order: '' }, rollback: undefined });
  await docker('service update -d --rollback-parallelism 1 app_db');
  t.like(spec()?.rollback, { parallelism: 1, order: '' });
  await docker('service update -d --update-order stop-first app_db');
  t.like(spec()?.update, { delayNs: 2e9, order: 'stop-first' });
});
