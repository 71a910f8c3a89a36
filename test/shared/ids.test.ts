import test from 'ava';
import { isId, newId } from '../../shared/ids.ts';
import { SeededRandom } from '../support/seeded-random.ts';

test('newId() encodes 16 random bytes in base 36', (t) => {
  const [random, sameRandom] = [new SeededRandom(1), new SeededRandom(1)];
  for (let i = 0; i < 200; i++) {
    const value = BigInt(`0x${Buffer.from(sameRandom.bytes(16)).toString('hex')}`);
    const id = newId(random);
    t.is(id, value.toString(36).padStart(25, '0'));
    t.true(isId(id));
  }
});
