// Tests `shoal env apply` and the list of `shoal env`, with the real control plane.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { projectWithValues } from '../../../cli/project/io/project-values.ts';
import { valuesActions } from '../../../manager/model/services/stack-values.ts';
import { updateAction } from '../../../manager/store/tables.ts';
import { GitCommit } from '../../../shared/gen/shoal/v1/objects.ts';
import { StackValues } from '../../../shared/gen/shoal/v1/releases.ts';
import { withVariable } from '../../../shared/project/edit/variables.ts';
import { readValues } from '../../../shared/project/values/stored.ts';
import { DEPLOY, ProjectHost } from '../../support/project-host.ts';
import { editStack, editWithoutUndo, FAST, replacing } from '../../support/stack-edit.ts';

let site: ProjectHost;
test.before(async () => {
  site = await ProjectHost.start();
});
test.after.always(() => site?.host.close());

/** Runs `shoal env` outside of the project. */
const env = (stack: string, line = '') =>
  site.shoal('', `env ${line} --stack ${stack}`.replace('  ', ' '));
const listed = async (stack: string) =>
  (await env(stack))
    .trim()
    .split('\n')
    .slice(1)
    .map((line) => line.trim().replace(/ {2,}/g, ' | '));
const versionOf = (service: string) => site.host.store.byName('service', service)?.meta?.version;

function secretOf(service: string): string {
  const id = site.containerOf(service)?.secrets[0]?.secretId ?? '';
  return Buffer.from(site.host.store.get('secret', id)?.spec?.data ?? []).toString();
}

test.serial(
  'env apply releases the changed values, and env lists their services and states',
  async (t) => {
    const directory = site.clone({
      'compose.yaml': `name: shop
services:
  web: {image: web, environment: {URL: $URL}, ${FAST}}
  worker: {extends: web}
  db: {image: db, secrets: [password], ${FAST}}
  mail: {image: mail, env_file: mail.env, ${FAST}}
secrets: {password: {environment: PASSWORD}}`,
      '.env': 'PASSWORD=first\nURL=db://$PASSWORD@db\nSPARE=1\n',
      'mail.env': 'TOKEN=placeholder\n',
    });
    t.regex(await site.shoal(directory, DEPLOY), /Deployed release 1/);
    const mail = versionOf('shop_mail');
    await env('shop', 'set PASSWORD=second UNUSED=1');
    t.deepEqual(await listed('shop'), [
      'URL | .env or the shell | web, worker | applied',
      'TOKEN | mail.env | mail | applied',
      'PASSWORD | stored | db, web, worker | pending',
      'UNUSED | stored | unused',
    ]);
    const output = await env('shop', 'apply');
    t.regex(output, /Deployed release 2/);
    t.notRegex(output, /second/);
    t.deepEqual(
      [site.environmentOf('shop_worker'), secretOf('shop_db'), versionOf('shop_mail')],
      [{ URL: 'db://second@db' }, 'second', mail],
    );
    t.true((await listed('shop')).includes('PASSWORD | stored | db, web, worker | applied'));
    t.regex(await env('shop', 'apply'), /has no pending values/);
    t.regex(await site.shoal(directory, 'stack diff --resolve-image never'), /No changes/);

    // A rollback makes the value pending again, and its removal restores the committed one.
    await site.shoal('', 'stack rollback shop -y');
    t.true((await listed('shop')).includes('PASSWORD | stored | db, web, worker | pending'));
    await env('shop', 'apply');
    await env('shop', 'unset PASSWORD');
    await env('shop', 'apply');
    t.deepEqual(
      [site.environmentOf('shop_web'), secretOf('shop_db')],
      [{ URL: 'db://first@db' }, 'first'],
    );
  },
);

test.serial('env apply keeps an override until its stored value changes', async (t) => {
  const compose = `name: tag\nservices: {web: {image: "web:$TAG", env_file: .env, ${FAST}}}`;
  await env('tag', 'set TAG=1');
  await site.shoal(site.clone({ 'compose.yaml': compose }, { '.env': 'TAG=2' }), DEPLOY);
  await env('tag', 'set NEW=1');
  t.true((await listed('tag')).includes('TAG | stored | web | overridden'));
  t.regex(await env('tag', 'apply'), /has overridden the stored TAG.*Deployed release 2/s);
  t.deepEqual(site.environmentOf('tag_web'), { NEW: '1', TAG: '2' });
  await env('tag', 'set TAG=3');
  await env('tag', 'unset NEW');
  t.true((await listed('tag')).includes('NEW | removed | web | pending'));
  await env('tag', 'apply');
  t.deepEqual(site.environmentOf('tag_web'), { TAG: '3' });
  t.regex(site.containerOf('tag_web')?.image ?? '', /^web:3/);
  await editStack(site.engine, 'tag', (source) => withVariable(source, 'TAG', '4'));
  t.deepEqual(site.environmentOf('tag_web'), { TAG: '4' });
});

test.serial('env apply releases stored files and values of several lines unchanged', async (t) => {
  const compose = `name: files
services: {web: {image: web, env_file: [.env, api.env], secrets: [key], ${FAST}}}
secrets: {key: {file: tls.key}}`;
  const pem = '-----BEGIN-----\r\nkey\r\n-----END-----\r\n';
  const own = (version: number) =>
    site.clone(
      { 'compose.yaml': compose },
      {
        '.env': 'A=1',
        'api.env': `B=${version}`,
        'tls.key': `key ${version}`,
        pem,
        line: 'one \n',
      },
    );
  const IMPORT = 'env import DIR/.env DIR/api.env DIR/tls.key';
  await site.shoal(own(1), IMPORT);
  t.deepEqual(Object.keys((await readValues(site.engine, 'files')).Files), ['api.env', 'tls.key']);
  await site.shoal(site.clone({ 'compose.yaml': compose }), DEPLOY);
  const next = own(2);
  for (const line of [
    IMPORT,
    'env set PEM --from-file DIR/pem',
    'env set LINE --from-file DIR/line',
  ])
    await site.shoal(next, line);
  t.true((await listed('files')).includes('tls.key | stored file | web | pending'));
  await env('files', 'apply');
  t.deepEqual(
    [site.environmentOf('files_web'), secretOf('files_web')],
    [{ A: '1', B: '2', LINE: 'one ', PEM: pem }, 'key 2'],
  );
  await env('files', 'unset tls.key');
  t.regex(
    await env('files', 'apply'),
    /the change of tls\.key needs a build or the project's files/,
  );
});

test.serial('a build argument stays pending until a deployment builds it', async (t) => {
  const compose = `name: built
services: {web: {image: "web@sha256:${'1'.repeat(64)}", build: {args: [KEY]}, environment: [KEY], ${FAST}}}`;
  await site.shoal(site.clone({ 'compose.yaml': compose }), DEPLOY);
  await env('built', 'set KEY=1');
  t.regex(await env('built', 'apply'), /the change of KEY needs a build.*Deployed release 2/s);
  t.deepEqual(await listed('built'), ['KEY | stored | web | needs-deployment']);
});

test.serial('env apply keeps the commit, and the stack still follows its branch', async (t) => {
  const compose = `name: pushed\nservices: {web: {image: web, env_file: .env, ${FAST}}}`;
  const directory = site.clone({ 'compose.yaml': compose, '.env': 'A=1' });
  await site.shoal(directory, DEPLOY);
  await site.engine.post('/stacks/pushed/git', {
    URL: 'https://example.com/a.git',
    Branch: 'main',
  });
  const { store, writer } = site.host;
  const source = store.get('gitSource', 'pushed');
  if (source === undefined) return t.fail();
  const commit = GitCommit.fromPartial({ hash: 'b', state: 'deploying', attempt: 'building' });
  await writer.write([updateAction('gitSource', { ...source, deployedCommit: 'a', commit })]);
  await env('pushed', 'set A=2');
  t.regex(await env('pushed', 'apply'), /Deployed release 2/);
  t.like(store.get('release', 'pushed/2'), { commit: 'a', note: 'Apply A' });
  // The attempt has read the earlier value.
  t.like(store.get('gitSource', 'pushed'), {
    paused: '',
    deployedCommit: 'a',
    commit: { state: 'queued', attempt: '' },
  });
  await env('pushed', 'unset A');
  t.notRegex(await site.shoal(directory, 'stack diff --resolve-image never'), /overwrites/);
});

test.serial('env apply refuses a stack without one running version', async (t) => {
  await env('mixed', 'set A=1');
  t.regex(await env('mixed', 'apply'), /FAILED.*it is not running/);
  const compose = `name: mixed
services:
  db: {image: "db:1", ${FAST}}
  web: {image: "web:1", env_file: .env, depends_on: [db], ${FAST}}`;
  await site.shoal(site.clone({ 'compose.yaml': compose }), DEPLOY);
  // The fake hosts reject the tasks of this image.
  await editWithoutUndo(site.engine, 'mixed', (source) =>
    replacing('web:1', 'web:2')(replacing('db:1', 'missing')(source)),
  );
  await env('mixed', 'set A=2');
  t.regex(
    await env('mixed', 'apply'),
    /FAILED.*release 2 has left .*mixed_web at an earlier version/,
  );
  t.deepEqual(site.environmentOf('mixed_web'), { A: '1' });
});

test.serial('the values of 0.7.0 keep their reach until they are stored again', async (t) => {
  const compose = `name: old
x-generate: {KEY: password}
services:
  web: {image: web, environment: [KEY, TITLE], ${FAST}}
  db: {image: db, env_file: .env, ${FAST}}`;
  const text = 'PASSWORD=initial\nTITLE=a\nGONE=1\n';
  const variables = { PASSWORD: 'ignored', TITLE: 'b', GONE: '1', KEY: 'k', OTHER: '1' };
  const files = { '.env': Buffer.from(text) };
  const values = StackValues.fromPartial({
    variables,
    files,
    imported: ['.env'],
    generated: ['KEY'],
  });
  await site.host.writer.write(valuesActions(site.host.store, 'old', values, 'v'.repeat(25)));
  const directory = site.clone({ 'compose.yaml': compose });
  await site.shoal(directory, DEPLOY);
  const ofDatabase = { GONE: '1', PASSWORD: 'initial', TITLE: 'a' };
  t.deepEqual(
    ['old_web', 'old_db'].map((name) => site.environmentOf(name)),
    [{ KEY: 'k', TITLE: 'b' }, ofDatabase],
  );
  t.regex(await env('old', 'apply'), /has no pending values/);
  t.true((await listed('old')).includes('PASSWORD | stored | db | overridden'));

  // A client has let any env file override a stored value, and a deployment from Git none.
  const flags = {
    'compose-file': [join(site.clone({ 'compose.yaml': compose, '.env': text }), 'compose.yaml')],
  };
  for (const [isCheckout, TITLE] of [
    [false, 'a'],
    [true, 'b'],
  ] as const) {
    const { source } = await projectWithValues(site.engine, { flags, rest: [], isCheckout });
    t.like(source.load().tree.services, { web: { environment: { TITLE } } });
    t.deepEqual({ ...Object(source.load().tree.services).db.environment }, ofDatabase);
  }

  await env('old', 'set TITLE=b');
  await env('old', 'unset GONE');
  await env('old', 'apply');
  t.deepEqual(site.environmentOf('old_db'), { PASSWORD: 'initial', TITLE: 'b' });
  await site.shoal(directory, 'env --stored .env -o DIR/.env');
  t.is(readFileSync(join(directory, '.env'), 'utf8'), 'PASSWORD=initial\nTITLE=a\n');
  await site.shoal(directory, 'env import DIR/.env');
  t.deepEqual((await readValues(site.engine, 'old')).Files, {});
});

test.serial('a checkout reports the values for whose lack it fails', async (t) => {
  const missingIn = async (service: string, files = {}) => {
    const compose = `name: lack\nservices: {web: {image: web, ${service}}}`;
    const flags = {
      'compose-file': [join(site.clone({ 'compose.yaml': compose, ...files }), 'compose.yaml')],
    };
    const missing = new Set<string>();
    const selection = {
      flags,
      rest: [],
      isCheckout: true,
      onMissing: (name: string) => missing.add(name),
    };
    await t.throwsAsync(async () =>
      (await projectWithValues(site.engine, selection)).source.load(),
    );
    return [...missing];
  };
  t.deepEqual(await missingIn(`command: "\${A:-1} \${B:?}"`), ['B']);
  t.deepEqual(await missingIn('user: a', { '.env': `A=\${C:?}` }), ['C']);
  t.deepEqual(await missingIn('env_file: api.env'), ['api.env']);
  t.deepEqual(await missingIn('env_file: .env'), ['.env', '*']);
  t.deepEqual(await missingIn('ports: 5'), []);
});

test.serial(
  'an environment does not start with only a part of the variables of .env',
  async (t) => {
    const directory = site.clone({
      'compose.yaml': `name: part
x-environments: {staging: {}, test: {}}
x-generate: {KEY: hex}
services: {web: {image: web, env_file: .env, ${FAST}}}`,
      '.env': 'HOST=example.com\nTITLE=Shop\nKEY=\n',
    });
    const deploy = (name: string) => site.shoal(directory, `${DEPLOY} --environment ${name}`);
    t.regex(
      await deploy('staging'),
      /FAILED: .* would lack HOST, TITLE\. Create \.env\.staging, or/,
    );
    await env('part-staging', 'set HOST=staging.example.com');
    t.regex(await deploy('staging'), /FAILED: .* would lack TITLE\./);
    await env('part-staging', 'set TITLE=Staging');
    t.notRegex(await deploy('staging'), /FAILED/);
    t.like(site.environmentOf('part-staging_web'), {
      HOST: 'staging.example.com',
      TITLE: 'Staging',
    });

    await site.shoal(directory, 'env import --environment test DIR/.env');
    await env('part-test', 'unset TITLE');
    t.notRegex(await deploy('test'), /FAILED/);
    t.deepEqual(Object.keys(site.environmentOf('part-test_web')).sort(), ['HOST', 'KEY']);
    t.regex(site.environmentOf('part-test_web').KEY ?? '', /^[\da-f]{64}$/);
  },
);

test.serial('a rotation reaches the copies of the password, and names the others', async (t) => {
  const url = (password: string) => `amqp://app:${password}@queue/app`;
  const directory = site.clone({
    'compose.yaml': `name: copies
services:
  web: {image: web, env_file: .env, ${FAST}}
  report: {image: web, environment: {URL: "${url('guest')}"}, ${FAST}}`,
    '.env': `PASSWORD=guest\nURL=${url('$PASSWORD')}?a\nQUEUE_PASS=guest\nQUEUE_USER=guest\n`,
  });
  await site.shoal(directory, 'env import DIR/.env');
  await site.shoal(directory, DEPLOY);
  const output = await env('copies', 'rotate PASSWORD --yes');
  t.regex(output, /copies_report keeps the current value of PASSWORD in URL, which the project/);
  const { PASSWORD = '', ...others } = site.environmentOf('copies_web');
  t.regex(PASSWORD, /^\w{32}$/, output);
  t.deepEqual(others, { URL: `${url(PASSWORD)}?a`, QUEUE_PASS: PASSWORD, QUEUE_USER: 'guest' });

  const importing = () => site.shoal(directory, 'env import DIR/.env');
  t.regex(await importing(), /keeping the stored PASSWORD, URL, QUEUE_PASS, because/);
  execFileSync('git', ['rm', '--cached', '.env'], { cwd: directory });
  t.regex(await importing(), /discards the current value of PASSWORD, QUEUE_PASS.*FAILED/s);
  t.like((await readValues(site.engine, 'copies')).Variables, { PASSWORD });
});

test.serial('a rotation stores a variable of .env, unless it is refused', async (t) => {
  const directory = site.clone({
    'compose.yaml': `name: draw\nservices: {web: {image: web, env_file: .env, ${FAST}}}`,
    '.env': 'KEY=change-me\nURL=redis://:$KEY@cache\nTITLE=Shop\n',
  });
  await site.shoal(directory, DEPLOY);
  t.regex(await env('draw', 'rotate OTHER'), /FAILED: stack draw has no variable OTHER/);
  t.regex(await env('draw', 'rotate KEY'), /has not generated KEY.*FAILED: cannot prompt/s);
  t.deepEqual((await readValues(site.engine, 'draw')).Variables, {});
  const output = await env('draw', 'rotate KEY --yes');
  const { KEY = '', ...others } = (await readValues(site.engine, 'draw')).Variables;
  t.regex(KEY, /^\w{32}$/, output);
  t.deepEqual(others, {});
  t.deepEqual(site.environmentOf('draw_web'), { KEY, URL: `redis://:${KEY}@cache`, TITLE: 'Shop' });
});

test.serial(
  'a rotation of a variable of .env stores nothing until it stores the new value',
  async (t) => {
    const directory = site.clone({
      'compose.yaml': `name: once
services:
  db: {image: "postgres:17", env_file: .env, volumes: [/var/lib/postgresql/data], ${FAST}}`,
      '.env': 'POSTGRES_PASSWORD=change-me\n',
    });
    await site.shoal(directory, DEPLOY);
    // The client loses its connection after its first write.
    const { engine } = site;
    const post = engine.post.bind(engine);
    let isLost = false;
    engine.post = async <T>(...args: Parameters<typeof post>) => {
      if (isLost) throw new Error(args[0].endsWith('/values') ? 'no undo' : 'no release');
      isLost = args[0].endsWith('/values');
      return post<T>(...args);
    };
    t.teardown(() => Reflect.deleteProperty(engine, 'post'));
    const output = await env('once', 'rotate POSTGRES_PASSWORD');
    t.regex(output, /cannot undo the rotation: no undo.*FAILED: no release$/s);
    const { Variables, Rotated, History } = await readValues(engine, 'once');
    t.regex(Variables.POSTGRES_PASSWORD ?? '', /^\w{32}$/);
    t.deepEqual(Rotated, ['POSTGRES_PASSWORD']);
    // The leader still recognizes the earlier password.
    t.like(History?.Accounts, [{ Service: 'once_db', Variables: [] }]);
  },
);

test.serial('an undone rotation leaves a variable of .env unstored', async (t) => {
  const directory = site.clone({
    'compose.yaml': `name: undone\nservices: {db: {image: "postgres:17", env_file: .env, volumes: [/var/lib/postgresql/data], ${FAST}}}`,
    '.env': 'POSTGRES_PASSWORD=change-me\n',
  });
  await site.shoal(directory, DEPLOY);
  const { engine } = site;
  const post = engine.post.bind(engine);
  let isStored = false;
  engine.post = async <T>(...args: Parameters<typeof post>) => {
    if (args[0].endsWith('/values')) isStored = true;
    else if (isStored) throw new Error('no release');
    return post<T>(...args);
  };
  t.teardown(() => Reflect.deleteProperty(engine, 'post'));
  t.regex(await env('undone', 'rotate POSTGRES_PASSWORD'), /was undone.*FAILED: no release$/s);
  t.deepEqual((await readValues(engine, 'undone')).Variables, {});
});
