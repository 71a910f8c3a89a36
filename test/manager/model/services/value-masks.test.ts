import test from 'ava';
import { formerValues } from '../../../../manager/model/services/former-values.ts';
import { valuesActions } from '../../../../manager/model/services/stack-values.ts';
import { valueMasksOf } from '../../../../manager/model/services/value-masks.ts';
import { Service } from '../../../../shared/gen/shoal/v1/objects.ts';
import { StackValues } from '../../../../shared/gen/shoal/v1/releases.ts';
import { HTTP_HOST_LABEL, HTTP_PORT_LABEL, STACK_LABEL } from '../../../../shared/labels/names.ts';
import { storeFixture } from '../../../support/store.ts';

const VALUES = StackValues.fromPartial({
  variables: {
    DEBUG: 'true',
    DB_PASSWORD: 'p@ss/word',
    SHORT_PASSWORD: 'abc',
    SHOP_HOST: 'shop.test',
    DB_HOST: 'me:pw@db',
    DB_PORT: '5432',
    DB: 'wordpress',
    SITE: 'blog.test',
    BACKEND: 'backend.test',
    SITE_URL: 'https://wiki.test',
    RELEASE: 'nightly',
    NEXT: '1.27.3',
  },
  files: {
    'a.env': Buffer.from('KEY="from-a-file"\r\nexport ALLOWED_HOSTS=a.test,b.test\n'),
    'b.env': Buffer.from('A=commented # note\nB: with-colon\nC="say \\"so\\"\nlast line"\n'),
    'a.pem': Buffer.from('first line\nsecond line\n}\n'),
  },
  former: [{ name: 'DB_PASSWORD', value: Buffer.from('hunter22') }],
});
const labels = {
  [STACK_LABEL]: 'wordpress',
  [HTTP_HOST_LABEL]: 'blog.test',
  [HTTP_PORT_LABEL]: '80',
};
const spec = { name: 'wordpress_web', labels, task: { container: { image: 'web:nightly' } } };
const { store, writer } = await storeFixture({
  service: [Service.fromPartial({ id: 'web', spec })],
});
await writer.write(valuesActions(store, 'wordpress', VALUES, 'values'));
const masks = valueMasksOf(store, 'wordpress');

for (const [text, expected = text] of [
  ['p@ss/word, before hunter22', '***, before ***'],
  ['db://app:p%40ss%2Fword@db', 'db://app:***@db'],
  ['mysql -pabc, abc, abcd', 'mysql -p***, ***, abcd'],
  ['from-a-file commented with-colon say "so"', '*** *** *** ***'],
  ['{"text":"say \\"so\\""} second line', '{"text":"***"} ***'],
  ['me:pw@db', '***'],
  ['https://backend.test:8080/ is backend.test', 'https://backend.test:8080/ is ***'],
  ['redis://hunter22@cache https://hunter22:x@git', 'redis://***@cache https://***:x@git'],
  ['curl -u admin:hunter22 https://me:1.27.3@host', 'curl -u admin:*** https://me:***@host'],
  ['nginx:1.27.3 and ghcr.io/acme/web:1.27.3@sha256:ab'],
  ['shop.test blog.test a.test,b.test https://wiki.test db:5432 nightly true }'],
  ['wordpress_web: run "shoal env set --stack wordpress KEY"'],
] as const satisfies readonly (readonly [string, string?])[])
  test(`a log shows ${text} as ${expected}`, (t) => t.is(masks?.log(text), expected));

test('a setting is masked if it equals a value of any length, unless it is an address', (t) => {
  const entries = [
    'A=true',
    'B=wordpress',
    'C=untrue',
    'D=5432',
    'PGHOST=backend.test',
    'E_HOST=hunter22',
  ];
  t.deepEqual(
    entries
      .map((entry) => entry.split('='))
      .map(([name, value = '']) => masks?.setting(value, name)),
    ['***', '***', 'untrue', '5432', 'backend.test', '***'],
  );
});

test('the history is bounded, and a large file does not displace a password', (t) => {
  let values = StackValues.create();
  for (let atMs = 0; atMs < 300; atMs++) {
    const files = { large: Buffer.alloc(100 << 10, `${atMs}`) };
    const next = { ...values, variables: { KEY: `key ${atMs}` }, files };
    values = { ...next, former: formerValues(values, next, atMs) };
  }
  const variables = values.former.filter(({ isFile }) => !isFile);
  t.true(variables.length > 100 && values.former.length <= 200);
  t.deepEqual([`${variables.at(-1)?.value}`, variables.at(-1)?.untilMs], ['key 298', 299]);
  t.notThrows(() => valuesActions(store, 'wordpress', values));
});
