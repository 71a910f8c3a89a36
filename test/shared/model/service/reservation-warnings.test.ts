import test from 'ava';
import { reservationWarnings } from '../../../../shared/model/service/reservation-warnings.ts';

test('reservationWarnings() reports only a reservation above an existing limit', (t) => {
  const reserved = { nanoCpus: 2, memoryBytes: 2 };
  t.deepEqual(reservationWarnings(reserved, { nanoCpus: 0, memoryBytes: 2 }), []);
  t.regex(
    reservationWarnings(reserved, { memoryBytes: 1 }).join(),
    /^the memory reservation exceeds/,
  );
  t.regex(reservationWarnings(reserved, { nanoCpus: 1 }).join(), /^the CPU reservation exceeds/);
});
