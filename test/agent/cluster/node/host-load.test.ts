import test from 'ava';
import { loadBetween } from '../../../../agent/cluster/node/host-load.ts';

const texts = (user: number, idle: number, availableKib: number) => ({
  stat: `cpu  ${user} 0 0 ${idle} 0 0 0 0 7 0\ncpu0 1 1 1 1\n`,
  memory: `MemTotal:       1000 kB\nMemFree:          10 kB\nMemAvailable:    ${availableKib} kB\n`,
});

test('loadBetween() returns the CPU usage between two readings and the current memory usage', (t) => {
  t.deepEqual(loadBetween(texts(100, 100, 900), texts(150, 150, 250)), { cpu: 0.5, memory: 0.75 });
});

test('loadBetween() returns nothing for identical or empty readings', (t) => {
  t.is(loadBetween(texts(1, 1, 1), texts(1, 1, 1)), undefined);
  t.is(loadBetween({ stat: '', memory: '' }, { stat: '', memory: '' }), undefined);
});
