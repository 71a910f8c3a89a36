import test from 'ava';
import { retryAfterMs } from '../../../shared/net/retry-after.ts';

test('retryAfterMs() reads seconds and the three HTTP date formats', (t) => {
  const date = 'Sun, 06 Nov 1994 08:49:30 GMT';
  const delay = (value: string) => retryAfterMs({ 'retry-after': value, date }, 0);
  for (const value of [
    '7',
    'Sun, 06 Nov 1994 08:49:37 GMT',
    'Sunday, 06-Nov-94 08:49:37 GMT',
    'Sun Nov  6 08:49:37 1994',
  ]) {
    t.is(delay(value), 7000, value);
  }
  t.is(delay('1.5'), 1500);
  t.is(delay('Sun, 06 Nov 1994 08:00:00 GMT'), 0);
  t.is(retryAfterMs({ 'retry-after': date }, Date.parse(date) - 5), 5);
  for (const value of ['', '-1', '1.', '1e3', 'soon', 'Sun']) t.is(delay(value), undefined, value);
});
