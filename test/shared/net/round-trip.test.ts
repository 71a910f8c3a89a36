import test from 'ava';
import { RoundTrip, retransmissionMs } from '../../../shared/net/round-trip.ts';

function slowMsAfter(...samples: number[]): number | undefined {
  const roundTrip = new RoundTrip();
  for (const sample of samples) roundTrip.add(sample);
  return roundTrip.slowMs;
}

test('slow responses of a busy peer do not make a local link slow', (t) => {
  t.is(slowMsAfter(), undefined);
  t.is(slowMsAfter(1, 900, 2, 700, 500, 1, 300, 800), undefined);
});

test('the estimate of a slow link ignores retransmissions and stray fast responses', (t) => {
  t.is(slowMsAfter(80, 360, 3, 81, 920, 80), 80);
});

test('old samples expire', (t) => {
  t.is(slowMsAfter(...new Array(50).fill(80), ...new Array(16).fill(1)), undefined);
});

test('the allowance follows the back-off of TCP and is bounded', (t) => {
  t.is(retransmissionMs(undefined, 4), 0);
  t.is(retransmissionMs(80, 4), 4_200);
  t.is(retransmissionMs(4e9, 4), 15_000);
});
