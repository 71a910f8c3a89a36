import test from 'ava';
import { AssignmentAssembler } from '../../../../agent/cluster/session/assignment-assembler.ts';
import { Assignments } from '../../../../shared/gen/shoal/v1/dispatcher.ts';

const chunk = (index: number, more: boolean) =>
  Assignments.fromPartial({
    appliesTo: index,
    resultsIn: index + 1,
    more,
    changes: [{ key: `task/${index}` }],
  });

test('an update with the maximum number of chunks is joined in order', (t) => {
  const assembler = new AssignmentAssembler();
  for (let index = 0; index < 1023; index++) t.is(assembler.take(chunk(index, true)), undefined);
  t.deepEqual(
    assembler.take(chunk(1023, false))?.changes.map(({ key }) => key),
    Array.from({ length: 1024 }, (_, index) => `task/${index}`),
  );
});

test('an update that never ends is rejected', (t) => {
  const assembler = new AssignmentAssembler();
  for (let index = 0; index < 1024; index++) assembler.take(chunk(index, true));
  t.throws(() => assembler.take(chunk(1024, true)), { code: 'resource-exhausted' });
});
