/** Checks the queue's figures in the median of three seeds. `npm run sim:queue` runs all cases with more seeds. */
import test from 'ava';
import { sample } from '../../../support/sample.ts';
import { figuresOf, QUEUE_CASES } from './queue-cases.ts';

const CHECKED = [
  ['overload', 'one worker'],
  ['burst', 'one worker'],
  ['slow dependency', 'asynchronous'],
  ['overload', 'file server'],
  ['overload', 'shared CPU'],
  ['overload', 'shared CPU, quick pages'],
  ['overload beside WebSockets', 'one worker, no files'],
  ['overload beside long polls', 'shared CPU, few threads'],
  ['overload after an idle period', 'small'],
  ['overload with a stall', 'one worker'],
  ['gradual overload', 'one worker'],
  ['burst', 'file server'],
  ['burst, slow start', 'one worker, no files'],
  ['burst from zero', 'one worker, no files'],
  ['burst from zero, slow start', 'one worker'],
  ['normal load', 'eight workers'],
  ['clients reconnect at once', 'one worker'],
  ['one client abandons requests', 'one worker'],
  ['burst that one task serves', 'asynchronous'],
  ['burst of slow pages', 'asynchronous'],
  ['slow dependency, visitors in groups', 'asynchronous'],
  ['slow dependency after a quiet time', 'asynchronous'],
  ['slow dependency on a new route, in groups', 'asynchronous'],
  ['dependency in a burst, swings', 'asynchronous'],
  ['dependency in a burst, varies by request', 'asynchronous'],
  ['one endpoint hangs', 'asynchronous'],
] as const;

for (const [title, kind] of sample(CHECKED, 3)) {
  test(`${title}: ${kind}`, (t) => {
    const { run, servers } = QUEUE_CASES[title] ?? {};
    const server = servers?.[kind];
    if (run === undefined || server === undefined) throw new Error('no such case');
    for (const { name, bound, values, median } of figuresOf(run, server, [1, 2, 3]))
      t.true(median >= bound, `${name}: ${values.join(', ')} against a bound of ${bound}`);
  });
}
