import test from 'ava';
import { parseWindow } from '../../../shared/maintenance/window.ts';
import { parseCron } from '../../../shared/model/jobs/cron.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

const HOUR_MS = 3_600_000;

test('parseWindow() returns the opening time and the duration', (t) => {
  t.deepEqual(parseWindow('Sun 03:00-05:00'), { cron: '0 3 * * 0', durationMs: 2 * HOUR_MS });
  t.deepEqual(parseWindow('sat,SUN 23:30-1:00'), {
    cron: '30 23 * * 6,0',
    durationMs: 1.5 * HOUR_MS,
  });
  for (const text of [
    '',
    'Sun',
    '03:00-05:00',
    'Sun 03:00-03:00',
    'Sun 24:00-01:00',
    'Sol 03:00-05:00',
    'Sun 3-5',
  ])
    t.is(parseWindow(text), undefined, text);
});

test('parseWindow() rejects a mutated window, or returns a valid schedule', (t) => {
  const random = new SeededRandom(1);
  const pick = (length: number) => Math.floor(random.next() * length);
  const alphabet = '0123456789:-, \nsunmo*';
  for (let i = 0; i < 2_000; i++) {
    const letters = [...'Mon,Sun 21:45-05:00'];
    letters.splice(
      pick(letters.length),
      pick(2),
      ...alphabet.substr(pick(alphabet.length), pick(2)),
    );
    const times = parseWindow(letters.join(''));
    if (times === undefined) continue;
    t.true(
      parseCron(times.cron) !== undefined &&
        times.durationMs > 0 &&
        times.durationMs < 24 * HOUR_MS,
      letters.join(''),
    );
  }
});
