// Tests `shoal env`, with the real control plane.
import { execFile } from 'node:child_process';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { parseDotenv } from '../../../shared/project/compose/dotenv.ts';
import { CLI } from '../../support/cli.ts';
import { type Docker, EngineHost } from '../../support/engine-host.ts';

const PASSWORD = 'pa$$ "word" #1\\\nit\'s';
const API_ENV = '# for the API\nTOKEN=t0ken\n';
const FILE = `name: shop
services:
  web:
    image: web:\${TAG}
    environment: [PASSWORD]
    env_file: api.env
    secrets: [key]
    deploy: {update_config: {monitor: 1ms}}
secrets: {key: {environment: KEY}}`;

let host: EngineHost;
const path = (name: string) => join(host.folder, name);

function shoal(line: string, variables = {}): Promise<Docker> {
  const env = {
    ...process.env,
    ...variables,
    DOCKER_HOST: `unix://${host.socketPath}`,
    DOCKER_CONFIG: host.folder,
  };
  return new Promise((resolve) => {
    const args = [CLI, ...line.split(' ')];
    execFile(process.execPath, args, { cwd: host.folder, env }, (error, stdout, stderr) =>
      resolve({ code: Number(error?.code ?? 0), stdout, stderr }),
    );
  });
}

test.before(async (t) => {
  host = await EngineHost.start();
  await writeFile(path('compose.yaml'), FILE);
  await writeFile(path('.env'), 'TAG=1\nUNUSED=1\nKEY=k\n');
  await writeFile(path('api.env'), API_ENV);
  t.like(await shoal('deploy --resolve-image never', { PASSWORD }), { code: 0 });
});
test.after.always(() => host?.close());

test('env lists the stored variables, and shows their values only on request', async (t) => {
  const { stdout } = await shoal('env');
  t.regex(stdout, /^NAME .*\nPASSWORD .*\nTAG .*\nTOKEN +api\.env +web +applied\n$/);
  t.notRegex(stdout, /word|t0ken/);
  t.regex((await shoal('env --values --stored api.env')).stdout, /^NAME .*\nTOKEN .* t0ken\n$/);
});

test('env writes a private file, and replaces one only with --force', async (t) => {
  await writeFile(path('out.env'), 'MINE=1\n', { mode: 0o644 });
  t.regex((await shoal('env -o out.env')).stderr, /already exists.*--force/);
  t.is(await readFile(path('out.env'), 'utf8'), 'MINE=1\n');

  const { stderr } = await shoal('env -o out.env --force');
  t.regex(stderr, /also has api\.env.*\n.*lacks KEY/);
  t.deepEqual(parseDotenv(await readFile(path('out.env'), 'utf8'), {}), { PASSWORD, TAG: '1' });
  await shoal('env --stored api.env -o copy.env');
  t.is(await readFile(path('copy.env'), 'utf8'), API_ENV);
  for (const name of ['out.env', 'copy.env']) t.is((await stat(path(name))).mode & 0o777, 0o600);
});
