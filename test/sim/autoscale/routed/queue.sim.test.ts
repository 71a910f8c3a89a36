/** Checks that every pair of case and server meets its bounds with two of three seeds. `npm run sim:queue` prints the figures. */
import test from 'ava';
import { sample } from '../../../support/sample.ts';
import { QUEUE_CASES } from './queue-cases.ts';

/** The rows of "Limits of the automatic queue" in docs/reference/http-routes.md, and the pairs that they explain. */
const KNOWN_LIMITS = [
  // The server queues requests internally.
  /^(?!burst, slow start: internal)(burst|overload|gradual overload).*: (internal pool|shared CPU)$/,
  // The requests that the tasks have already read take longer than visitors wait.
  /^overload by slower pages: shared CPU, few threads$/,
  // One request from each proxy takes longer than visitors wait.
  /^overload by slower pages: one worker, slow pages$/,
  /^overload of a database: two workers$/,
];

const pairs = Object.entries(QUEUE_CASES).flatMap(([name, { run, servers }]) =>
  Object.entries(servers).map(([kind, server]) => ({ title: `${name}: ${kind}`, run, server })),
);

for (const { title, run, server } of sample(pairs, 3)) {
  const isKnownLimit = KNOWN_LIMITS.some((pattern) => pattern.test(title));
  test(`${title}${isKnownLimit ? ' is a known limit' : ''}`, (t) => {
    const missesOf = (seed: number) =>
      Object.entries(run(server, seed))
        .filter(([, { value, bound }]) => !(value >= bound))
        .map(([name, { value, bound }]) => `seed ${seed}, ${name}: ${value} is below ${bound}`)
        .join('; ');
    const misses = [1, 2].map(missesOf).filter(Boolean);
    // The third seed matters only if the first two disagree.
    if (misses.length === 1) misses.push(...[missesOf(3)].filter(Boolean));
    t.is(misses.length >= 2, isKnownLimit, misses.join('\n') || 'the pair meets its bounds');
  });
}
