import test from 'ava';
import { noteOf, noteProblem } from '../../../../shared/project/steps/release-limits.ts';

test('noteOf() converts a commit message to a note that the managers accept', (t) => {
  for (const [text, note] of [
    ['3f9c2ab', '3f9c2ab'],
    ['\nFix the cart\r\n\r\nIt was empty.\r\n', 'Fix the cart'],
    ['3f9c2ab\tAñadir 日本語 🚀', '3f9c2ab Añadir 日本語 🚀'],
    [`${'a'.repeat(499)}🚀`, 'a'.repeat(499)],
  ] as const) {
    t.is(noteOf(text), note);
    t.is(noteProblem(note), undefined);
  }
});
