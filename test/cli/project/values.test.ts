// Tests stored and generated values through the commands and the editor, with the real control plane.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { readCommandLine } from '../../../cli/command-line/io/command-line.ts';
import { COMMANDS } from '../../../cli/commands/all.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { inputsOf } from '../../../cli/project/io/import-values.ts';
import { projectWithValues } from '../../../cli/project/io/project-values.ts';
import { messageOf } from '../../../shared/errors.ts';
import { sourceWith } from '../../../shared/project/edit/source.ts';
import { changeValues, readValues } from '../../../shared/project/values/stored.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { editStack, FAST, prepareEdit, replacing } from '../../support/stack-edit.ts';

const DEPLOY = 'deploy --resolve-image never';
const database = (name: string, variable = 'DB_PASSWORD', format = 'password') => `name: ${name}
x-generate: {${variable}: ${format}}
services:
  db:
    image: db:1
    command: [serve, "--password=\${${variable}}"]
    secrets: [password]
    volumes: [data:/data]
    ${FAST}
volumes: {data: }
secrets: {password: {environment: ${variable}}}`;

let host: EngineHost;
let engine: Engine;
let clones = 0;

test.before(async () => {
  host = await EngineHost.start();
  engine = new Engine(`unix://${host.socketPath}`);
  process.env.DOCKER_CONFIG = host.folder;
});
test.after.always(() => host?.close());

function clone(files: Record<string, string | Buffer>): string {
  const directory = join(host.folder, `clone${clones++}`);
  mkdirSync(directory);
  for (const [name, data] of Object.entries(files)) writeFileSync(join(directory, name), data);
  return directory;
}

/** Runs a command in this process, and returns all of its output. `DIR` stands for the project's directory. */
async function shoal(directory: string, line: string, client = engine): Promise<string> {
  const selection =
    line.includes('--stack') || line.startsWith('stack rm') ? '' : ' -c DIR/compose.yaml';
  const request = readCommandLine(
    (line + selection).replaceAll('DIR', directory).split(' '),
    COMMANDS,
  );
  if (request.kind === 'print') return request.text;
  let output = '';
  const streams = [process.stdout, process.stderr];
  for (const stream of streams)
    stream.write = (text: unknown) => {
      output += String(text);
      return true;
    };
  try {
    await request.command.run({ ...request, engine: client });
    return output;
  } catch (error) {
    return `${output}FAILED: ${messageOf(error)}`;
  } finally {
    for (const stream of streams) Reflect.deleteProperty(stream, 'write');
  }
}

const containerOf = (service: string) =>
  host.store.byName('service', service)?.spec?.task?.container;
const secretOf = (service: string) =>
  Buffer.from(
    host.store.get('secret', containerOf(service)?.secrets[0]?.secretId ?? '')?.spec?.data ?? [],
  );
const variablesOf = async (stack: string) => (await readValues(engine, stack)).Variables;

test.serial('a fresh clone deploys the same stack from imported variables and files', async (t) => {
  const compose = `name: site
services:
  web:
    image: web:\${TAG:?}
    environment: {LEVEL: "\${LEVEL:-info}"}
    env_file: api.env
    secrets: [key]
    ${FAST}
secrets: {key: {file: tls.key}}`;
  const key = Buffer.from([0, 255, 10, 200]);
  const own = clone({
    'compose.yaml': compose,
    '.env': 'TAG=1\nLEVEL=debug\n',
    'api.env': 'TOKEN=t0ken\n',
    'tls.key': key,
  });
  t.regex(await shoal(own, DEPLOY), /Deployed release 1/);
  const flags = (directory: string) => ({ 'compose-file': [join(directory, 'compose.yaml')] });
  const { source } = await projectWithValues(engine, { flags: flags(own), rest: [] });
  t.deepEqual(
    inputsOf(source),
    ['.env', 'api.env', 'tls.key'].map((name) => join(own, name)),
  );
  t.is(
    await shoal(own, 'env import DIR/.env DIR/api.env DIR/tls.key'),
    'Stored TAG, LEVEL in stack site\nStored the content of api.env, tls.key in stack site\n',
  );

  const fresh = clone({ 'compose.yaml': compose });
  t.is(await shoal(fresh, 'stack diff --resolve-image never'), 'No changes.\n');
  await shoal(fresh, 'env set LEVEL=warn');
  t.regex(await shoal(fresh, 'env'), /LEVEL +stored +web +pending/);
  t.notRegex(await shoal(fresh, DEPLOY), /Warning|FAILED|t0ken/);
  t.deepEqual(
    [containerOf('site_web')?.env, secretOf('site_web')],
    [['LEVEL=warn', 'TOKEN=t0ken'], key],
  );
  await shoal(fresh, 'env --stored tls.key -o DIR/copy');
  t.deepEqual(readFileSync(join(fresh, 'copy')), key);

  const placeholders = clone({
    'compose.yaml': compose,
    '.env': 'LEVEL=example\n',
    'api.env': 'TOKEN=example\n',
  });
  const environmentOf = async (isCheckout: boolean) => {
    const project = await projectWithValues(engine, {
      flags: flags(placeholders),
      rest: [],
      isCheckout,
    });
    return project.source.load().tree.services;
  };
  t.like(await environmentOf(false), {
    web: { environment: { LEVEL: 'example', TOKEN: 'example' } },
  });
  t.like(await environmentOf(true), { web: { environment: { LEVEL: 'warn', TOKEN: 't0ken' } } });
  const { source: preferring } = await projectWithValues(engine, {
    flags: flags(placeholders),
    rest: [],
    isCheckout: true,
  });
  t.deepEqual(
    preferring.load().notes.map(({ text }) => /"(.*)"/.exec(text)?.[1]),
    ['shoal env unset --stack site LEVEL', 'shoal env unset --stack site api.env'],
  );

  // The editor creates the same stack from the pasted file.
  await shoal('', 'stack rm site');
  await editStack(engine, 'site', () => sourceWith(compose));
  t.deepEqual(
    [containerOf('site_web')?.env, secretOf('site_web')],
    [['LEVEL=warn', 'TOKEN=t0ken'], key],
  );
});

test.serial('invalid input stores nothing, and is not repeated in the error', async (t) => {
  const directory = clone({ 'compose.yaml': database('bad'), 'x.env': 'A=1\nB=pa$sword\n' });
  for (const line of [
    'env set KEY sword',
    'env set 1sword=1',
    'env set COMPOSE_FILE=x',
    'env import DIR/x.env',
    'env import DIR/none',
    'env import --login example.com',
    'env unset A',
    'env unset',
  ]) {
    const output = await shoal(directory, line);
    t.regex(output, /FAILED/, line);
    t.notRegex(output, /sword/, line);
  }
  t.is((await readValues(engine, 'bad')).Revision, 0);
});

test.serial(
  'a generated password survives a failed first release, other formats and stack rm',
  async (t) => {
    const directory = clone({ 'compose.yaml': database('shop') });
    t.notRegex(
      await shoal(directory, 'stack diff --resolve-image never'),
      /FAILED|password=[A-Za-z0-9]{32}/,
    );
    t.deepEqual(await variablesOf('shop'), {});
    const failing = new Engine(`unix://${host.socketPath}`);
    failing.post = (path, body) =>
      path.endsWith('/releases')
        ? Promise.reject(new Error('interrupted'))
        : engine.post(path, body);
    const outputs = [await shoal(directory, DEPLOY, failing)];
    t.regex(outputs.join(), /Generated DB_PASSWORD.*FAILED/s);
    const { DB_PASSWORD = '' } = await variablesOf('shop');
    t.regex(DB_PASSWORD, /^[A-Za-z0-9]{32}$/);
    host.bindSources.own.shop_data = 'present';

    for (const line of [DEPLOY, 'stack rm shop', 'env']) outputs.push(await shoal(directory, line));
    t.regex(
      outputs.join(),
      /stored values of stack shop are kept.*DB_PASSWORD +stored \(x-generate\)/s,
    );
    const again = await shoal(
      clone({ 'compose.yaml': database('shop', 'DB_PASSWORD', 'hex 8') }),
      DEPLOY,
    );
    t.notRegex(again, /Generated|Warning|FAILED/);
    t.is(secretOf('shop_db').toString(), DB_PASSWORD);
    outputs.push(
      again,
      await shoal(directory, 'stack history'),
      JSON.stringify(await engine.get('/secrets')),
    );
    t.false(outputs.join().includes(DB_PASSWORD));
    t.true((await shoal(directory, 'env --values')).includes(DB_PASSWORD));

    const renamed = clone({ 'compose.yaml': database('shop', 'PASSWORD') });
    const plan = await shoal(renamed, 'stack diff --resolve-image never');
    t.regex(
      plan,
      /Warning: shop_db gets a newly generated value for PASSWORD, but volume shop_data/,
    );
    t.notRegex(plan, /password=[A-Za-z0-9]{32}/);
    const { edit } = await prepareEdit(engine, 'shop', replacing('DB_PASSWORD', 'PASSWORD'));
    t.like(edit?.valueFindings, [{ code: 'value-generated-for-data', variables: ['PASSWORD'] }]);

    for (const line of ['env set DB_PASSWORD=other', 'env unset --all'])
      t.regex(await shoal(directory, line), /discards the current value.*FAILED.*--yes/s);
    await t.throwsAsync(engine.remove('/secrets/shop_shoal.values'), {
      message: /env unset --all/,
    });
    t.deepEqual(await variablesOf('shop'), { DB_PASSWORD });
  },
);

test.serial('the first supplied value is stored, and a later one causes a warning', async (t) => {
  const deployWith = (text: string) =>
    shoal(clone({ 'compose.yaml': database('own'), '.env': text }), DEPLOY);
  t.regex(await deployWith('DB_PASSWORD=first'), /Stored your DB_PASSWORD/);
  const output = await deployWith('DB_PASSWORD=second');
  t.regex(output, /Warning: this deployment sets DB_PASSWORD to another value/);
  t.notRegex(output, /=first|=second/);
  t.notRegex(await deployWith('DB_PASSWORD='), /FAILED/);
  t.deepEqual(
    [secretOf('own_db').toString(), await variablesOf('own')],
    ['first', { DB_PASSWORD: 'first' }],
  );
});

test.serial('a committed value is adopted only while the cluster has no value', async (t) => {
  const generationWith = async (text: string) => {
    const directory = clone({ 'compose.yaml': database('pushed'), '.env': text });
    const flags = { 'compose-file': [join(directory, 'compose.yaml')] };
    const { source } = await projectWithValues(engine, { flags, rest: [], isCheckout: true });
    return source.generation;
  };
  t.deepEqual((await generationWith('DB_PASSWORD=changeme')).adopted, ['DB_PASSWORD']);
  t.deepEqual((await generationWith('DB_PASSWORD=')).adopted, []);
  await changeValues(engine, 'pushed', { Variables: { DB_PASSWORD: 'stored' } });
  const { adopted, values } = await generationWith('DB_PASSWORD=changeme');
  t.deepEqual([adopted, values], [[], { DB_PASSWORD: 'stored' }]);
});

test.serial('an env file can refer to a generated variable', async (t) => {
  const compose = `name: url\nx-generate: {KEY: hex 4}\nservices: {web: {image: "web:1", environment: [URL], ${FAST}}}`;
  await shoal(clone({ 'compose.yaml': compose, '.env': 'KEY=\nURL=db://$KEY@db' }), DEPLOY);
  t.deepEqual(containerOf('url_web')?.env, [`URL=db://${(await variablesOf('url')).KEY}@db`]);
});

test.serial('the loser of a race deploys the value of the winner', async (t) => {
  const slow = new Engine(`unix://${host.socketPath}`);
  slow.post = async (path, body) => {
    if (path.endsWith('/values'))
      await changeValues(engine, 'race', { Variables: { DB_PASSWORD: 'winner' } });
    return engine.post(path, body);
  };
  t.regex(await shoal(clone({ 'compose.yaml': database('race') }), DEPLOY, slow), /plans again/);
  t.is(secretOf('race_db').toString(), 'winner');
});

test.serial('the editor generates a value once', async (t) => {
  const compose = database('web').replace('volumes: [data:/data]', '');
  await editStack(engine, 'web', () => sourceWith(compose));
  const { DB_PASSWORD } = await variablesOf('web');
  await editStack(engine, 'web', replacing('db:1', 'db:2'));
  t.deepEqual(
    [secretOf('web_db').toString(), containerOf('web_db')?.args[1]],
    [DB_PASSWORD, `--password=${DB_PASSWORD}`],
  );
});

test.serial('a stored login reaches the services without a flag', async (t) => {
  const auth = Buffer.from('ci:t0ken').toString('base64');
  const config = join(host.folder, 'config.json');
  writeFileSync(config, JSON.stringify({ auths: { 'registry.example': { auth } } }));
  const directory = clone({
    'compose.yaml': `name: private\nservices: {web: {image: registry.example/web, ${FAST}}}`,
  });
  await shoal(directory, 'env import --login registry.example');
  writeFileSync(config, '{}');
  await shoal(directory, DEPLOY);
  t.regex(
    Buffer.from(containerOf('private_web')?.registryAuth ?? '', 'base64url').toString(),
    /registry\.example/,
  );
  t.regex(await shoal(directory, 'env unset registry.example'), /^Removed registry\.example/);
  t.is(host.store.byName('secret', 'private_shoal.values'), undefined);
});

test.serial('stack rm names the followed branch of a stack without services', async (t) => {
  await engine.post('/stacks/typo/git', { URL: 'https://example.com/typo.git', Branch: 'main' });
  t.regex(await shoal('', 'stack rm typo'), /FAILED.*"shoal git unfollow --stack typo"/);
  await shoal('', 'git unfollow --stack typo');
  t.regex(await shoal('', 'stack rm typo'), /FAILED.*not found/);
});
