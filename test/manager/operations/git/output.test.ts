import test from 'ava';
import { appendLog, storedOutcome } from '../../../../manager/operations/git/output.ts';
import { maskOf } from '../../../../shared/text/mask.ts';

const mask = maskOf(['hunter22', 'hunter22-more', 'first line\nsecond line\n']);

test('the log has no stored value, whether it is a variable or a part of a file', (t) => {
  const lines = ['hunter22-more true', 'second line', `${'.'.repeat(996)}hunter22`];
  t.deepEqual(appendLog([], lines, mask), ['*** true', '***', `${'.'.repeat(996)}***`]);
});

test('a plan and its questions have no stored value', (t) => {
  const questions = [{ key: 'k', text: 'hunter22', isDestructive: false }];
  const stored = storedOutcome({ kind: 'waiting', questions, plan: ['host hunter22'] }, mask);
  t.like(stored, { questions: [{ key: 'k', text: '***' }], plan: ['host ***'] });
});

test('the log keeps only its end', (t) => {
  const lines = Array.from({ length: 100 }, (_, index) => `${index}`.padEnd(5_000));
  const log = appendLog(['first'], lines, mask);
  t.true(log.join('\n').length <= 32_000);
  t.regex(log.at(-1) ?? '', /^99 +\.\.\.$/);
});
