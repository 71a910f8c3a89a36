import test from 'ava';
import { loadBetween } from '../../../../agent/cluster/node/host-load.ts';

const texts = (user: number, idle: number, availableKib: number) => ({
  stat: `cpu  ${user} 0 0 ${idle} 0 0 0 0 7 0\ncpu0 1 1 1 1\n`,
  memory: `MemTotal:       1000 kB\nMemFree:          10 kB\nMemAvailable:    ${availableKib} kB\n`,
});

test('loadBetween() gives what was busy between two readings, and the memory that is taken now', (t) => {
  t.deepEqual(loadBetween(texts(100, 100, 900), texts(150, 150, 250)), { cpu: 0.5, memory: 0.75 });
});

test('loadBetween() says nothing where the kernel does not', (t) => {
  t.is(loadBetween(texts(1, 1, 1), texts(1, 1, 1)), undefined);
  t.is(loadBetween({ stat: '', memory: '' }, { stat: '', memory: '' }), undefined);
});
