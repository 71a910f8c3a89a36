// Preloaded into a process's main thread. Every second, it appends the time and the longest event-loop turn to
// $SCALE_PROBE. A turn is measured as the CPU time between two ticks, so it can be up to one tick too long.
// With $SCALE_PROFILE, it also records a CPU profile, which SIGUSR2 writes to the path stored in $SCALE_PROBE.name.
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const TICK_MS = 50;
const file = process.env.SCALE_PROBE;

function cpuMs() {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

if (isMainThread && file) {
  let before = cpuMs();
  let most = 0;
  let writtenAtMs = 0;
  setInterval(() => {
    const now = cpuMs();
    most = Math.max(most, now - before);
    before = now;
    if (Date.now() - writtenAtMs < 1000) return;
    writtenAtMs = Date.now();
    appendFileSync(file, `${writtenAtMs} ${most.toFixed(0)}\n`);
    most = 0;
  }, TICK_MS).unref();
}

if (isMainThread && file && process.env.SCALE_PROFILE) {
  const { Session } = await import('node:inspector/promises');
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.setSamplingInterval', { interval: 5000 });
  await session.post('Profiler.start');
  process.on('SIGUSR2', async () => {
    const { profile } = await session.post('Profiler.stop');
    writeFileSync(readFileSync(`${file}.name`, 'utf8'), JSON.stringify(profile));
    await session.post('Profiler.start');
  });
}
