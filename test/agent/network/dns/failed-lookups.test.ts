import test from 'ava';
import { FailedLookups } from '../../../../agent/network/dns/failed-lookups.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const WORKER = { serviceId: 'worker', specVersion: 1 };

function watch() {
  const clock = new ManualClock();
  const reports: string[] = [];
  const lookups: FailedLookups = new FailedLookups(clock, () =>
    reports.push(lookups.report.map(({ name }) => name).join()),
  );
  const repeat = async (times: number, pauseMs: number, ask: (round: number) => void) => {
    for (let round = 0; round < times; round++) {
      ask(round);
      await clock.advance(pauseMs);
    }
  };
  return { clock, lookups, reports, repeat };
}

test('a short name that keeps failing is reported once, until it resolves or the lookups stop', async (t) => {
  const { clock, lookups, reports, repeat } = watch();
  await repeat(20, 1_000, () => lookups.add(WORKER, 'Redis.', false));
  t.deepEqual(reports, ['redis']);
  lookups.add(WORKER, 'redis', true);
  await repeat(3, 1_000, () => lookups.add(WORKER, 'db', false));
  await clock.advance(70_000);
  t.deepEqual(reports, ['redis', '', 'db', '']);
});

test('a burst, a name with dots and a name that a search domain completes are not reported', async (t) => {
  const { lookups, reports, repeat } = watch();
  await repeat(10, 10, () => lookups.add(WORKER, 'once', false));
  await repeat(10, 1_000, () => {
    for (const name of ['api.example.com', 'localhost', 'nas', 'a\x1bb'])
      lookups.add(WORKER, name, false);
    lookups.add(WORKER, 'nas.corp.example', true);
  });
  t.deepEqual(reports, []);
});

test('random names do not hide a name that keeps failing', async (t) => {
  const { lookups, reports, repeat } = watch();
  await repeat(500, 100, (round) => lookups.add(WORKER, round % 10 ? `x${round}` : 'redis', false));
  t.deepEqual(reports, ['redis']);
});
