/** Checks how Engine API responses are classified into call outcomes, using responses as managers send them. */
import test from 'ava';
import { hotKey, outcomeOf, rareKey, seenInList, tellsByLosing } from './registers.ts';

const KEY = hotKey(2, 1);
const READ = { kind: 'get', key: KEY } as const;
const CREATE = { kind: 'cas', key: KEY, expected: 0, value: 9 } as const;
const UPDATE = { kind: 'cas', key: KEY, expected: 7, value: 9 } as const;
const OBJECT = { ID: 'abc', Version: { Index: 12 }, Spec: { Labels: { key: '17', value: '7' } } };

const answer = (status: number, text = '') => ({ kind: 'answer', status, text }) as const;

test("a read returns the label's value, or 0 if the object does not exist", (t) => {
  const seen = { id: 'abc', version: 12, value: 7 };
  t.deepEqual(outcomeOf(READ, answer(200, JSON.stringify(OBJECT))), {
    kind: 'done',
    output: 7,
    seen,
  });
  t.deepEqual(outcomeOf(READ, answer(404)), { kind: 'done', output: 0 });
  t.deepEqual([...seenInList(JSON.stringify([OBJECT]))], [[17, seen]]);
});

test('a compare-and-swap either succeeds or fails because of another value', (t) => {
  t.deepEqual(outcomeOf(CREATE, answer(201, '{}')), { kind: 'done', output: 1 });
  t.deepEqual(outcomeOf(CREATE, answer(409)), { kind: 'done', output: 0 });
  t.deepEqual(outcomeOf(UPDATE, answer(200)), { kind: 'done', output: 1 });
  const late = answer(500, 'rpc error: code = Unknown desc = update out of sequence');
  t.deepEqual(outcomeOf(UPDATE, late), { kind: 'done', output: 0 });
});

test('an operation counts as refused if the server rejects it or it was never sent', (t) => {
  t.is(outcomeOf(UPDATE, { kind: 'unsent', why: 'ECONNREFUSED' }).kind, 'refused');
  t.is(outcomeOf(UPDATE, answer(503, 'rpc error: code = Unavailable')).kind, 'refused');
  t.is(outcomeOf(UPDATE, answer(500, 'rpc error: code = ResourceExhausted')).kind, 'refused');
});

test('the outcome is unknown after a lost response or an ambiguous error', (t) => {
  t.is(outcomeOf(UPDATE, { kind: 'lost', why: 'ECONNRESET' }).kind, 'unknown');
  t.is(outcomeOf(CREATE, answer(500, 'rpc error: code = Unknown')).kind, 'unknown');
});

test('"not found" for a known object and rejection of a valid request are unexpected outcomes', (t) => {
  t.is(outcomeOf(UPDATE, answer(404)).kind, 'absurd');
  t.is(outcomeOf(CREATE, answer(400)).kind, 'absurd');
});

test('a failed swap on a service reveals nothing, because other writers also change services', (t) => {
  t.false(tellsByLosing(hotKey(0, 7)));
  t.true(tellsByLosing(hotKey(3, 0)));
  t.true(tellsByLosing(rareKey(7)));
});
