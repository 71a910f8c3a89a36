import { execFileSync } from 'node:child_process';
import { lstatSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import {
  dockerContext,
  listContexts,
  readContext,
  removeContext,
  shoalContext,
  useContext,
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
  await writeContext('prod', ['ssh://h1', 'ssh://h2', 'ssh://h1'], directory);
  t.is(docker('--context prod context inspect --format {{.Endpoints.docker.Host}}'), 'ssh://h1');
  docker('context update prod --docker host=ssh://h2');
  t.deepEqual(readContext('prod', directory)?.managers, ['ssh://h2', 'ssh://h1']);
  docker('context update prod --docker host=ssh://elsewhere');
  t.deepEqual(readContext('prod', directory)?.managers, ['ssh://elsewhere']);
});

test('contexts of the docker CLI can be listed, changed and removed', async (t) => {
  const { directory, docker } = setUp(t);
  docker('context create prod --description mine --docker host=ssh://h1');
  docker('context use prod');
  t.is(dockerContext(directory), 'prod');
  t.like(listContexts(directory), [{ name: 'prod', managers: ['ssh://h1'], isShoal: false }]);
  await writeContext('prod', ['ssh://h2'], directory);
  t.is(JSON.parse(docker('context inspect'))[0].Metadata.Description, 'mine');
  await removeContext('prod', directory);
  t.is(docker('context show'), 'default');
  t.deepEqual(listContexts(directory), []);
});

test('useContext() leaves the current context of the docker CLI unchanged', async (t) => {
  const { directory, docker } = setUp(t);
  await writeContext('prod', ['ssh://h1'], directory);
  await useContext('prod', directory);
  t.deepEqual([shoalContext(directory), docker('context show')], ['prod', 'default']);
  docker('context create desktop --docker host=unix:///desktop.sock');
  docker('context use desktop');
  await useContext('default', directory);
  t.deepEqual([shoalContext(directory), docker('context show')], ['default', 'desktop']);
  await useContext('prod', directory);
  await t.throwsAsync(useContext('other', directory), { message: /does not exist/ });
  await removeContext('prod', directory);
  t.deepEqual([shoalContext(directory), docker('context show')], [undefined, 'desktop']);
});

test('removeContext() preserves the other settings and a linked config.json', async (t) => {
  const { directory, config } = setUp(t);
  const auths = { 'registry.example': { auth: 'YTpi' } };
  writeFileSync(`${config}.real`, JSON.stringify({ auths, currentContext: 'prod' }));
  symlinkSync(`${config}.real`, config);
  await writeContext('prod', ['ssh://h1'], directory);
  await removeContext('prod', directory);
  t.true(lstatSync(config).isSymbolicLink());
  t.deepEqual(JSON.parse(readFileSync(config, 'utf8')), { auths });
});

test('invalid names are rejected, and a damaged config.json is not replaced', async (t) => {
  const { directory, config } = setUp(t);
  for (const name of ['default', 'a', '../x', '-x'])
    await t.throwsAsync(writeContext(name, ['ssh://h1'], directory), { message: /context name/ });
  writeFileSync(config, '{"auths":');
  await writeContext('prod', ['ssh://h1'], directory);
  await t.throwsAsync(removeContext('prod', directory), { message: /not valid JSON$/ });
  t.is(readFileSync(config, 'utf8'), '{"auths":');
});
