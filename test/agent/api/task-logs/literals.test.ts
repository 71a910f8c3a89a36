import test from 'ava';
import { requiredLiterals } from '../../../../agent/api/task-logs/literals.ts';

test('requiredLiterals() returns only text that every match contains', (t) => {
  for (const [pattern, expected] of [
    ['timeout', ['timeout']],
    ['timeout|refused', ['timeout', 'refused']],
    ['^a (timeout|refused)$', ['timeout', 'refused']],
    ['ab(?:optional)?c', ['ab']],
    ['colou?r', ['colo']],
    ['abc{0,2}d', ['ab']],
    ['id=\\d+ failed\\.', [' failed.']],
    ['a[]|x)]bc', ['bc']],
    ['a\\|b', ['a|b']],
    ['long|.', []],
    ['long|', []],
    ['a(?i)bc', []],
    ['\\x41bc', []],
    ['\\Qa|b\\E', []],
    ['[[:alpha:]]x', []],
    ['a\uFFFDbc', ['bc']],
  ] as const) {
    t.deepEqual(requiredLiterals(pattern, false), [...expected], pattern);
  }
  t.deepEqual(requiredLiterals('größer', true), ['gr']);
});
