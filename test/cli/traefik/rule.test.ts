import test from 'ava';
import { parseRule } from '../../../cli/traefik/rule.ts';
import fc from '../../support/properties.ts';

const summary = (rule: string) =>
  parseRule(rule)
    .map(({ host = '', path, unsupported }) => `${host}${path}${unsupported ? '?' : ''}`)
    .join(' ');

test('parseRule() returns the alternatives of a rule', (t) => {
  for (const [rule, expected] of [
    ['Host(`A.test.`)', 'a.test/'],
    ['Host(`a.test`, "b.test") && PathPrefix(`/x`,`/y`)', 'a.test/x a.test/y b.test/x b.test/y'],
    ['Host(`a.test`) || Host(`b.test`) && PathPrefix(`/x`)', 'a.test/ b.test/x'],
    ['(host(`a.test`)||host(`b.test`))\n&& pathprefix(`/x`)', 'a.test/x b.test/x'],
    ['Host(`a.test`) && Host(`b.test`)', ''],
    ['Host(`a.test`) && Path(`/x`)', 'a.test/x?'],
    ['Host(`a.test`) && !PathPrefix(`/x`)', 'a.test/?'],
    ['Host(`a.test`) && PathPrefix(`/{id:[0-9]+}`)', 'a.test/?'],
    ['HostRegexp(`.+`) && PathPrefix(`/x`)', '/x?'],
    ['Host(`a.test`) Host(`b.test`)', '/?'],
    ['Host:a.test', '/?'],
    ['', '/?'],
    [`${'('.repeat(100_000)}Host("a")`, '/?'],
    [Array(40).fill('(Host(`a`) || Method(`GET`))').join('&&'), '/?'],
  ] as const) {
    t.is(summary(rule), expected, rule.slice(0, 80));
  }
});

test('parseRule() accepts any text', (t) => {
  const token = fc.constantFrom(
    'Host',
    'PathPrefix',
    '(',
    ')',
    '`/a`',
    '"',
    '`',
    '\\',
    '&&',
    '||',
    '!',
    ',',
  );
  const text = fc.array(fc.oneof(token, token, fc.string()), { maxLength: 30 });
  fc.assert(
    fc.property(text, (parts) => {
      t.true(parseRule(parts.join('')).every(({ path }) => path.startsWith('/')));
    }),
  );
});

type Request = Readonly<{ host: string; path: string; isGet: boolean }>;
type Rule = Readonly<{ text: string; matches(request: Request): boolean }>;

const HOSTS = ['a.test', 'b.test'];
const PATHS = ['/', '/x', '/xy', '/x/y', '/z'];
const matcher = (
  name: string,
  values: string[],
  test: (value: string, request: Request) => boolean,
) =>
  fc.constantFrom(...values).map(
    (value): Rule => ({
      text: `${name}(\`${value}\`)`,
      matches: (request) => test(value, request),
    }),
  );

const { rule } = fc.letrec<{ rule: Rule }>((tie) => ({
  rule: fc.oneof(
    { maxDepth: 3 },
    matcher('Host', HOSTS, (value, { host }) => host === value),
    matcher('PathPrefix', PATHS, (value, { path }) => path.startsWith(value)),
    matcher('Path', PATHS, (value, { path }) => path === value),
    matcher('Method', ['GET'], (_, { isGet }) => isGet),
    tie('rule').map(
      (inner): Rule => ({ text: `!${inner.text}`, matches: (r) => !inner.matches(r) }),
    ),
    ...['&&', '&&', '||'].map((operator) =>
      fc.tuple(tie('rule'), tie('rule')).map(
        ([a, b]): Rule => ({
          text: `(${a.text} ${operator} ${b.text})`,
          matches: (r) =>
            operator === '&&' ? a.matches(r) && b.matches(r) : a.matches(r) || b.matches(r),
        }),
      ),
    ),
  ),
}));

test('the alternatives cover a rule, and the supported ones match nothing else', (t) => {
  const requests = HOSTS.flatMap((host) =>
    PATHS.flatMap((path) => [true, false].map((isGet) => ({ host, path, isGet }))),
  );
  fc.assert(
    fc.property(rule, ({ text, matches }) => {
      const alternatives = parseRule(text);
      return requests.every((request) => {
        const found = alternatives.filter(
          ({ host = request.host, path }) => host === request.host && request.path.startsWith(path),
        );
        return matches(request) ? found.length > 0 : found.every(({ unsupported }) => unsupported);
      });
    }),
  );
  t.pass();
});
