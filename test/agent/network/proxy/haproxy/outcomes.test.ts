import test from 'ava';
import { matchEvents, outcomesOf } from '../../../../../agent/network/proxy/haproxy/outcomes.ts';

const VERSION = { text: '3.0.11', major: 3, minor: 0 };
const ZERO = {
  current: 0,
  begun: 0,
  queued: 0,
  shed: 0,
  responses: 0,
  redirects: 0,
  clientErrors: 0,
  serverErrors: 0,
  unanswered: 0,
  taskAborts: 0,
  responseErrors: 0,
};

test('outcomesOf() counts a body that breaks between the two parts of a reading once', (t) => {
  const now = { ...ZERO, responses: 1, taskAborts: 1, responseErrors: 1 };
  const first = outcomesOf(VERSION, ZERO, now, { count: 1, broken: 0 });
  t.is(first.errors, 0);
  t.deepEqual(outcomesOf(VERSION, now, now, { count: 0, broken: 1 }, first.spareFaults), {
    requests: 1,
    errors: 1,
    spareFaults: 0,
  });
});

test('outcomesOf() estimates broken bodies at high rates, up to the number of faults', (t) => {
  const now = { ...ZERO, responses: 10_000, taskAborts: 520 };
  t.like(outcomesOf(VERSION, ZERO, now, { count: 200, broken: 10 }), {
    requests: 10_000,
    errors: 500,
  });
  t.like(outcomesOf(VERSION, ZERO, now, { count: 200, broken: 20 }), { errors: 520 });
});

test('outcomesOf() does not estimate from responses that end during a reading', (t) => {
  // HAProxy 3.2 counts two response errors for one malformed HTTP/2 body.
  const now = { ...ZERO, responses: 3, responseErrors: 2 };
  t.like(outcomesOf(VERSION, ZERO, now, { count: 1, broken: 1 }), { requests: 3, errors: 1 });
});

test('outcomesOf() counts each failure once with HAProxy 2.6', (t) => {
  const version = { text: '2.6.12', major: 2, minor: 6 };
  for (const [failure, counters, broken] of [
    ['a reset in an upload', { unanswered: 1, taskAborts: 1, responseErrors: 1 }, 0],
    ['a reset that is counted twice', { unanswered: 1, taskAborts: 2, responseErrors: 1 }, 0],
    ['a body that is marked as broken', { taskAborts: 1 }, 1],
    ['a body that stalls', { taskAborts: 1 }, 0],
    ['a broken body without a mark', { taskAborts: 1, responseErrors: 1 }, 0],
  ] as const) {
    const now = { ...ZERO, responses: 3, ...counters };
    t.like(outcomesOf(version, ZERO, now, { count: 3, broken }), { errors: 1 }, failure);
  }
});

test('matchEvents() keeps an event that precedes its response for one reading', (t) => {
  t.deepEqual(matchEvents(2, 3), { matched: 2, spare: 1 });
  t.deepEqual(matchEvents(5, 0, 1), { matched: 1, spare: 0 });
  t.deepEqual(matchEvents(0, 0, 1), { matched: 0, spare: 0 });
});
