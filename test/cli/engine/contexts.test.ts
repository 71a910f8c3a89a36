import { execFileSync } from 'node:child_process';
import { lstatSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import {
  currentContext,
  listContexts,
  readContext,
  removeContext,
  saveContext,
  writeContext,
} from '../../../cli/engine/io/contexts.ts';

function setUp(t: ExecutionContext) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-contexts-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const env = { PATH: process.env.PATH, DOCKER_CONFIG: directory };
  const docker = (line: string) =>
    execFileSync('docker', line.split(' '), { env, encoding: 'utf8', stdio: 'pipe' }).trim();
  return { directory, docker, config: join(directory, 'config.json') };
}

test('the docker CLI reads a saved context and preserves its managers', async (t) => {
  const { directory, docker } = setUp(t);
  await saveContext('prod', ['ssh://h1'], directory);
  await saveContext('prod', ['ssh://h2', 'ssh://h1'], directory);
  t.is(docker('context inspect --format {{.Name}},{{.Endpoints.docker.Host}}'), 'prod,ssh://h1');
  docker('context update prod --docker host=ssh://h2');
  t.deepEqual(readContext('prod', directory)?.managers, ['ssh://h2', 'ssh://h1']);
  docker('context update prod --docker host=ssh://elsewhere');
  t.deepEqual(readContext('prod', directory)?.managers, ['ssh://elsewhere']);
});

test('contexts of the docker CLI can be listed, changed and removed', async (t) => {
  const { directory, docker } = setUp(t);
  docker('context create prod --description mine --docker host=ssh://h1');
  docker('context use prod');
  t.is(currentContext(directory), 'prod');
  t.like(listContexts(directory), [{ name: 'prod', managers: ['ssh://h1'], isShoal: false }]);
  await writeContext('prod', ['ssh://h2'], directory);
  t.is(JSON.parse(docker('context inspect'))[0].Metadata.Description, 'mine');
  await removeContext('prod', directory);
  t.is(docker('context show'), 'default');
  t.deepEqual(listContexts(directory), []);
});

test('saveContext() preserves the other settings and a linked config.json', async (t) => {
  const { directory, config } = setUp(t);
  writeFileSync(`${config}.real`, '{"auths":{"registry.example":{"auth":"YTpi"}}}');
  symlinkSync(`${config}.real`, config);
  await saveContext('prod', ['ssh://h1'], directory);
  t.true(lstatSync(config).isSymbolicLink());
  t.deepEqual(JSON.parse(readFileSync(config, 'utf8')), {
    auths: { 'registry.example': { auth: 'YTpi' } },
    currentContext: 'prod',
  });
});

test('saveContext() rejects invalid names and does not replace a damaged config.json', async (t) => {
  const { directory, config } = setUp(t);
  for (const name of ['default', 'a', '../x', '-x'])
    await t.throwsAsync(saveContext(name, ['ssh://h1'], directory), { message: /context name/ });
  writeFileSync(config, '{"auths":');
  await t.throwsAsync(saveContext('prod', ['ssh://h1'], directory), { message: /not valid JSON$/ });
  t.is(readFileSync(config, 'utf8'), '{"auths":');
});
