import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { UsageError } from '../../../cli/command-line/arguments.ts';
import type { Engine } from '../../../cli/engine/io/engine.ts';
import { findStack, requireStack, resolveServices } from '../../../cli/project/io/project.ts';
import type { ProjectFlags } from '../../../cli/project/project-flags.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';

const SERVICES = [
  ['web', undefined],
  ['shop_web', 'shop'],
  ['shop_laravel-test', 'shop'],
  ['shop_impostor', undefined],
  ['blog_db', 'blog'],
].map(([Name, stack]) => ({ ID: `id-${Name}`, Spec: { Name, Labels: { [STACK_LABEL]: stack } } }));

const engine: Pick<Engine, 'get'> = {
  get: async <T>(_: string, filters?: Readonly<Record<string, readonly string[]>>) =>
    SERVICES.filter(
      ({ Spec }) => filters?.label?.includes(`${STACK_LABEL}=${Spec.Labels[STACK_LABEL]}`) ?? true,
    ) as T,
};

/** Writes a project into a directory named `shop`, and returns the flags that select it. */
function project(t: ExecutionContext, compose: string, env = ''): ProjectFlags {
  const root = mkdtempSync(join(tmpdir(), 'shoal-project-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, 'shop'));
  writeFileSync(join(root, 'shop/compose.yaml'), compose);
  writeFileSync(join(root, 'shop/.env'), env);
  return { 'compose-file': [join(root, 'shop/compose.yaml')] };
}

const required = (name: string) => `\${${name}:?set it}`;
const resolved = async (flags: ProjectFlags, ...names: string[]) =>
  (await resolveServices(engine, flags, names)).map(({ Spec }) => Spec.Name);

test('findStack() takes the name from the flag, the variable, the file or the directory', async (t) => {
  t.is(await findStack(engine, project(t, 'services: {}')), 'shop');
  t.is(await findStack(engine, project(t, 'name: $SITE', 'SITE=mall')), 'mall');
  t.is(await findStack(engine, project(t, 'name: mall', 'COMPOSE_PROJECT_NAME=test')), 'test');
  t.is(await findStack(engine, { ...project(t, 'name: ['), stack: 'blog' }), 'blog');
});

test('findStack() needs only the variables on which the name depends', async (t) => {
  const file = `services: {web: {image: "${required('NO_TAG')}", env_file: absent.env}}`;
  t.is(await findStack(engine, project(t, file, `URL=${required('NO_HOST')}`)), 'shop');
  const env = `COMPOSE_PROJECT_NAME=${required('NO_SITE')}`;
  await t.throwsAsync(findStack(engine, project(t, file, env)), {
    message: /depends on a required variable .* pass --stack STACK$/,
  });
});

test('outside a project, the errors say how to name the stack', async (t) => {
  t.is(await findStack(engine, {}), undefined);
  const message = /--stack STACK$/;
  await t.throwsAsync(requireStack(engine, {}), { instanceOf: UsageError, message });
  await t.throwsAsync(resolved({}, 'db'), { message });
  t.deepEqual(await resolved({}, 'web', 'id-blog_db'), ['web', 'blog_db']);
});

test('resolveServices() finds only the services of a selected stack', async (t) => {
  const shop = { stack: 'shop' };
  t.deepEqual(await resolved(shop, 'web', 'shop_web', 'laravel.test'), [
    'shop_web',
    'shop_web',
    'shop_laravel-test',
  ]);
  for (const name of ['impostor', 'blog_db']) {
    const message = `stack shop has no service "${name}": its services are laravel-test, web`;
    await t.throwsAsync(resolved(shop, name), { message });
  }
  await t.throwsAsync(resolved({ stack: 'mall' }, 'web'), { message: /^stack "mall" not found/ });
});
