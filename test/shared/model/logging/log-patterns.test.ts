import test from 'ava';
import { checkLogPatterns } from '../../../../shared/model/logging/log-patterns.ts';

for (const name of [
  'env-regex',
  'labels-regex',
  'awslogs-multiline-pattern',
  'awslogs-datetime-format',
]) {
  test(`checkLogPatterns() accepts JavaScript syntax in ${name} only if the value is stored`, (t) => {
    const lookahead = { [name]: '^(?!SECRET)' };
    const error = { code: 'invalid-argument', message: /Go's syntax: .*\(\?!/ };
    t.notThrows(() => checkLogPatterns('TaskSpec', { [name]: '(?i)^(?P<word>\\pL+)' }));
    t.throws(() => checkLogPatterns('TaskSpec', lookahead), error);
    t.throws(() => checkLogPatterns('TaskSpec', lookahead, { [name]: '^(?!OTHER)' }), error);
    t.notThrows(() => checkLogPatterns('TaskSpec', lookahead, undefined, lookahead));
  });
}

test('checkLogPatterns() rejects an expression that compiles to a huge program', (t) => {
  for (const count of [30, 3_000]) {
    const options = { 'env-regex': '(a{1000})'.repeat(count) };
    t.throws(() => checkLogPatterns('LogConfig', options), { message: /expression too large/ });
  }
});
