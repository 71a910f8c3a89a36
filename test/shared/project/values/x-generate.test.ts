import test from 'ava';
import { parseYaml } from '../../../../shared/project/compose/io/yaml.ts';
import { planGeneration } from '../../../../shared/project/values/generation.ts';
import { randomValue } from '../../../../shared/project/values/io/random-value.ts';
import { storedNameOf } from '../../../../shared/project/values/names.ts';
import { NO_VALUES, readValues } from '../../../../shared/project/values/stored.ts';
import { declaredFormats } from '../../../../shared/project/values/x-generate.ts';

const formatsOf = (...texts: string[]) =>
  declaredFormats(texts.map((text) => parseYaml(`x-generate: ${text}`, 'compose.yaml')));
const draw = (format: string) =>
  [...formatsOf(`{KEY: ${format}}`).values()].map(randomValue).join();

test('every generated value has exactly the requested size', (t) => {
  for (const size of [1, 2, 3, 16, 31, 32, 33, 64, 1024]) {
    t.regex(draw(`password ${size}`), new RegExp(`^[A-Za-z0-9]{${size}}$`));
    t.regex(draw(`hex ${size}`), new RegExp(`^[0-9a-f]{${2 * size}}$`));
    const text = draw(`base64 ${size}`);
    const bytes = Buffer.from(text, 'base64');
    t.deepEqual([bytes.length, bytes.toString('base64')], [size, text]);
  }
  t.deepEqual(
    ['password', 'hex', 'base64'].map((kind) => draw(kind).length),
    [32, 64, 44],
  );
  t.is(new Set([1, 2, 3, 4].map(() => draw('password 1024')).join('')).size, 62);
});

test('a generated value of any format is intact in the password and in the query of a URL', (t) => {
  for (const format of ['password 1024', 'hex 1024', 'base64 1024', 'base64 1']) {
    const value = draw(format);
    const { host, password, searchParams } = new URL(`amqp://app:${value}@queue/?key=${value}`);
    t.deepEqual(
      [host, decodeURIComponent(password), searchParams.get('key')],
      ['queue', value, value],
    );
  }
});

test('an invalid declaration is an error with its line', (t) => {
  for (const text of [
    '{KEY: passwrd}',
    '{KEY: hex 0}',
    '{KEY: hex 1025}',
    '{KEY: }',
    '{KEY: 32}',
    '[KEY]',
    'KEY',
    '{1x: hex}',
    '{COMPOSE_FILE: hex}',
  ])
    t.throws(() => formatsOf(text), { message: /^compose\.yaml:1: x-generate/ }, text);
});

test('a later file overrides a format, and an anchor for services declares nothing', (t) => {
  t.deepEqual([...formatsOf('{key: hex}', '{key: hex 8}')], [['key', { kind: 'hex', size: 8 }]]);
  t.is(formatsOf('&generate {image: alpine, command: make}').size, 0);
});

test('a cluster that cannot store values accepts a supplied one, and generates none', (t) => {
  const plan = (KEY: string) =>
    planGeneration(
      formatsOf('{KEY: hex}'),
      { KEY },
      { ...NO_VALUES, Obstacle: 'too old' },
      randomValue,
    );
  t.deepEqual(plan('mine'), {
    values: { KEY: 'mine' },
    drawn: {},
    pending: {},
    adopted: ['KEY'],
    overridden: [],
  });
  t.throws(() => plan(''), { message: /cannot generate KEY for x-generate: too old/ });
});

test('a failed read does not count as having no values', async (t) => {
  const read = (status: number) =>
    readValues(
      { get: () => Promise.reject(Object.assign(new Error('failed'), { status })) },
      'shop',
    );
  for (const status of [403, 404, 500, 503]) await t.throwsAsync(read(status));
});

test('a stored file has the same name in every clone', (t) => {
  t.is(storedNameOf('/home/a/shop', '/home/a/shop/env/api.env'), 'env/api.env');
  t.is(storedNameOf('/home/a/shop', '/home/a/shared.env'), '../shared.env');
  t.is(storedNameOf('C:\\shop', 'C:\\shop\\env\\api.env'), 'env/api.env');
});
