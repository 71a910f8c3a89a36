import test from 'ava';
import { editedSources } from './client.ts';
import { MUTANTS } from './mutants.ts';

for (const { name, edits } of MUTANTS) {
  test(`the planted bug that ${name} still matches the source`, (t) => {
    t.is(editedSources(edits).size, edits.length);
  });
}
