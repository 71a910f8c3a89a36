import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { sanitized, sanitizedAddonEnv } from '../support/c-programs.ts';

/** Prints the resident heap size before and after a collection, and the number of major collections. */
const SCRIPT = `
const addon = { exports: {} };
process.dlopen(addon, process.argv[1]);
let garbage = Array.from({ length: 300_000 }, (_, i) => ({ i }));
garbage = undefined;
let collections = 0;
new PerformanceObserver((list) => {
  for (const { detail } of list.getEntries()) if (detail.kind === 4) collections++;
}).observe({ entryTypes: ['gc'] });
const heapBytes = () => require('node:v8').getHeapStatistics().total_physical_size;
const before = heapBytes();
addon.exports.collect();
const after = heapBytes();
setTimeout(() => console.log(before, after, collections), 50);
`;

test("the addon collects a thread's garbage in one pass and releases the memory", async (t) => {
  const addon = await sanitized('shoal-native.node');
  const env = await sanitizedAddonEnv();
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', SCRIPT, addon], { env });
  const [before = 0, after = 0, collections] = stdout.trim().split(' ').map(Number);
  t.true(after < before / 2, `${before} -> ${after} bytes`);
  t.is(collections, 1);
});

/** Prints the resident heap size before an incremental collection and once it has halved. */
const INCREMENTAL_SCRIPT = `
const addon = { exports: {} };
process.dlopen(addon, process.argv[1]);
const heapBytes = () => require('node:v8').getHeapStatistics().total_physical_size;
let garbage = Array.from({ length: 600_000 }, (_, i) => ({ i }));
addon.exports.collect();
garbage = undefined;
const before = heapBytes();
addon.exports.startCollection();
const started = heapBytes();
const timer = setInterval(() => {
  if (heapBytes() > before / 2) return;
  clearInterval(timer);
  console.log(before, started);
}, 50);
`;

test('the addon starts a collection that finishes while the thread is idle', async (t) => {
  const addon = await sanitized('shoal-native.node');
  const options = { env: await sanitizedAddonEnv(), timeout: 60_000 };
  const args = ['--no-memory-reducer', '-e', INCREMENTAL_SCRIPT, addon];
  const { stdout } = await promisify(execFile)(process.execPath, args, options);
  const [before = 0, started = 0] = stdout.trim().split(' ').map(Number);
  t.true(started > before / 2, `${before} -> ${started} bytes`);
});
