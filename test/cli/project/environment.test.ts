import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { UsageError } from '../../../cli/command-line/arguments.ts';
import { namedCommands } from '../../../cli/command-line/lookup.ts';
import { COMMANDS } from '../../../cli/commands/all.ts';
import type { Engine } from '../../../cli/engine/io/engine.ts';
import { withSelection } from '../../../cli/project/hints.ts';
import { deployedStack } from '../../../cli/project/io/deployed-stack.ts';
import { withEnvironmentContext } from '../../../cli/project/io/enter-environment.ts';
import { findStack } from '../../../cli/project/io/project.ts';
import { projectFiles } from '../../../cli/project/io/selected-project.ts';
import type { ProjectFlags } from '../../../cli/project/project-flags.ts';
import { formerStackFindings } from '../../../cli/project/stack-name.ts';
import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { ALL_COMPOSE } from '../../../shared/project/compose/meaning.ts';
import { captureSource } from '../../../shared/project/edit/capture.ts';
import { findingText } from '../../../shared/project/plan/text.ts';

const NAMED = namedCommands(COMMANDS);
const noServices: Pick<Engine, 'get'> = { get: async <T>() => [] as T };

const BASE = 'services: {web: {image: "web:$TAG", env_file: [.env, shared.env]}}\n';
const FILES = {
  'compose.yaml': BASE,
  'compose.override.yaml': 'services: {web: {ports: ["80:80"]}}',
  'compose.staging.yaml': 'services: {web: {user: tester}}',
  '.env': 'TAG=1\nDATABASE=production',
  '.env.staging': 'TAG=2',
  'shared.env': 'LANG=C',
};

/** Writes a project into a directory named `shop`, and returns the flags that select its environment `staging`. */
function project(t: ExecutionContext, changes: Record<string, string | undefined> = {}) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-environment-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  const directory = join(root, 'shop');
  mkdirSync(directory);
  for (const [name, text] of Object.entries({ ...FILES, ...changes }))
    if (text !== undefined) writeFileSync(join(directory, name), text);
  const plain = { 'project-directory': directory };
  return { plain, staging: { ...plain, environment: 'staging' } };
}

async function loaded(flags: ProjectFlags) {
  const files = await projectFiles(flags);
  const { tree, notes } = files.load();
  return { tree, notes, read: files.filesRead().map((path) => basename(path)) };
}

test('an environment replaces the override file and .env, also in env_file', async (t) => {
  const { plain, staging } = project(t);
  t.deepEqual((await loaded(plain)).read, [
    'compose.yaml',
    'compose.override.yaml',
    '.env',
    'shared.env',
  ]);
  const { tree, read } = await loaded(staging);
  t.deepEqual(read, ['compose.yaml', 'compose.staging.yaml', '.env.staging', 'shared.env']);
  t.deepEqual(tree.services, {
    web: { image: 'web:2', user: 'tester', environment: { TAG: '2', LANG: 'C' } },
  });
});

test("the stored source has the environment's variables as its variables file", async (t) => {
  const files = await projectFiles(project(t).staging);
  const context = { stack: 'shop-staging', meaningOf: ALL_COMPOSE };
  t.like(captureSource(files.inputs, files.load(), context), {
    Roots: ['compose.yaml', 'compose.staging.yaml'],
    VariablesFile: '.env',
    EnvFiles: { '.env': FILES['.env.staging'] },
  });
});

test('an environment without its variables file never gets those of .env', async (t) => {
  await t.throwsAsync(loaded(project(t, { '.env.staging': undefined }).staging), {
    message: /read \.env, which \.env\.staging replaces/,
  });
  const file = 'services: {web: {image: web, hostname: "h$DATABASE"}}';
  const { tree, notes } = await loaded(
    project(t, { '.env.staging': undefined, 'compose.yaml': file }).staging,
  );
  t.like(tree.services, { web: { hostname: 'h' } });
  t.regex(notes[0]?.text ?? '', /DATABASE is not set.* Set it in \.env\.staging /);
});

test('a file that would give .env itself to an environment is rejected', async (t) => {
  for (const file of [
    'services: {web: {image: web, volumes: ["./.env:/app/.env"]}}',
    'services: {web: {image: web, secrets: [env]}}\nsecrets: {env: {file: .env}}',
  ]) {
    const { plain, staging } = project(t, { 'compose.yaml': file });
    await t.notThrowsAsync(loaded(plain));
    await t.throwsAsync(loaded(staging), { message: /compose\.yaml:\d: .*use \.env\.staging/ });
  }
});

test('an unknown environment is rejected', async (t) => {
  const { plain } = project(t, { '.env.example': '' });
  for (const [environment, message] of [
    ['stagign', /did you mean "staging"\? The project has staging\. /],
    ['production', /create compose\.production\.yaml or \.env\.production$/],
    ...['', '../staging', 'override', 'example'].map((name) => [name, /^invalid/] as const),
  ] as const) {
    const expected = { instanceOf: UsageError, message };
    await t.throwsAsync(projectFiles({ ...plain, environment }), expected);
    await t.throwsAsync(findStack(noServices, { ...plain, environment, stack: 'x' }), expected);
  }
});

test("no name of the project gives an environment the project's default stack", async (t) => {
  for (const [changes, stack] of [
    [{}, 'shop-staging'],
    [{ 'compose.yaml': `name: mall\n${BASE}` }, 'mall-staging'],
    [{ 'compose.staging.yaml': 'name: shop' }, 'shop-staging'],
    [{ '.env.staging': 'COMPOSE_PROJECT_NAME=shop' }, 'shop-staging'],
    [{ '.env.staging': 'COMPOSE_PROJECT_NAME=mall_staging' }, 'mall_staging'],
    [{ 'compose.yaml': `name: mall-staging\n${BASE}` }, 'mall-staging-staging'],
    [{ 'compose.yaml': `x-environments: {staging: {stack: test}}\n${BASE}` }, 'test'],
  ] as const) {
    const { staging } = project(t, changes);
    t.is(await findStack(noServices, staging), stack);
    t.is(await deployedStack(noServices, await projectFiles(staging), staging, []), stack);
  }
});

test('a stack is deployed only with the environment that it belongs to', async (t) => {
  const declared = 'x-environments: {production: {stack: shop}}\n';
  const { plain, staging } = project(t, { 'compose.yaml': declared + BASE });
  const deploy = async (flags: ProjectFlags, ...rest: string[]) =>
    deployedStack(noServices, await projectFiles(flags), flags, rest);
  t.is(await deploy({ ...plain, environment: 'production' }), 'shop');
  t.is(await deploy(staging, 'shop-pr-12'), 'shop-pr-12');
  await t.throwsAsync(deploy(plain), { message: /pass --environment production/ });
  const message = /has the stack shop-staging, not shop/;
  await t.throwsAsync(deploy(staging, 'shop'), { message });
  await t.throwsAsync(findStack(noServices, { ...staging, stack: 'shop' }), { message });
});

test('x-environments is validated, and its context yields to the flags', async (t) => {
  const select = (settings: string, flags = {}) =>
    withEnvironmentContext({
      ...project(t, { 'compose.yaml': `x-environments: ${settings}\n${BASE}` }).staging,
      ...flags,
    });
  t.like(await select('{staging: {context: default}}'), { context: 'default' });
  const absent = '{staging: {context: no-such-context}}';
  t.like(await select(absent, { host: 'unix:///x' }), { context: undefined });
  for (const [settings, message] of [
    [absent, /uses the context "no-such-context", which does not exist/],
    ['{staging: {contxet: a}}', /compose\.yaml:1: x-environments\.staging: unknown key "contxet"/],
    ['{staging: {context: "$NO_SUCH_CONTEXT"}}', /context: expected a name/],
    ['{staging: {stack: a}, live: {stack: a, context: b}}', /have the same stack/],
  ] as const)
    await t.throwsAsync(select(settings), { message });
});

/** The commands for the whole cluster, which take only the full name of a stack, a service or a volume. */
const CLUSTER_WIDE = /^(service|rollout) |^(volume create|backup (schedule|restore|release))$/;

test('every command for the objects of a project has --environment', (t) => {
  const missing = NAMED.filter(
    ({ path, command: { takes = '', flags = {} } }) =>
      (/STACK|SERVICE|VOLUME/.test(takes) || 'stack' in flags || 'compose-file' in flags) &&
      !CLUSTER_WIDE.test(path) &&
      !('environment' in flags),
  );
  t.deepEqual(
    missing.map(({ path }) => path),
    [],
  );
});

test('a suggested command keeps the environment, or else its context', (t) => {
  const options = { context: 'test', commands: NAMED, isClusterWide: false };
  const given = { environment: 'staging' };
  for (const [hint, expected, changes] of [
    ['deploy --prune', 'deploy --environment staging --prune', {}],
    ['exec db sh', 'exec --environment staging db sh', {}],
    ['stack history', 'stack history --environment staging', {}],
    ['service explain a_b', 'service explain --context test a_b', {}],
    ['context ls', 'context ls', {}],
    ['deploy --environment live', 'deploy --environment live', {}],
    ['stack cancel blog', 'stack cancel --context test blog', { isClusterWide: true }],
    [
      'stack rollback pr',
      "stack rollback --environment staging --compose-file 'a b.yaml' pr",
      { given: { ...given, stack: 'pr', 'compose-file': ['a b.yaml'] } },
    ],
  ] as const) {
    const message = withSelection(`run "shoal ${hint}" now`, { ...options, given, ...changes });
    t.is(message, `run "shoal ${expected}" now`);
  }
});

test("the plan of an environment's new stack names the stack as which the project runs", async (t) => {
  const warnings = async (running: string, changes: Record<string, string> = {}) => {
    const files = await projectFiles(project(t, changes).staging);
    const servicesOf = async (stack: string) => (stack === running ? [{} as ServiceJson] : []);
    return (await formerStackFindings(servicesOf, files, files.name)).map(findingText).join();
  };
  t.regex(
    await warnings('shop'),
    /as the stack shop, .* shop-staging .*\{staging: \{stack: shop\}\}/,
  );
  t.regex(await warnings('store', { '.env': 'COMPOSE_PROJECT_NAME=store' }), /as the stack store,/);
  t.regex(await warnings('shop', { '.env': 'TAG="1' }), /as the stack shop,/);
  t.is(await warnings('other'), '');
  const claimed = `${BASE}x-environments: {production: {stack: shop}}`;
  t.is(await warnings('shop', { 'compose.yaml': claimed }), '');
});
