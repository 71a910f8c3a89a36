// Preloaded into a process's main thread. Every second, it appends the time and the longest event-loop turn to
// $SCALE_PROBE. A turn is measured as the CPU time between two ticks, so it can be up to one tick too long.
// SIGURG switches between the normal tick and a tick of 1 ms, which is exact but uses CPU.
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
  const tick = () => {
    const now = cpuMs();
    most = Math.max(most, now - before);
    before = now;
    if (Date.now() - writtenAtMs < 1000) return;
    writtenAtMs = Date.now();
    appendFileSync(file, `${writtenAtMs} ${most.toFixed(0)}\n`);
    most = 0;
  };
  let tickMs = TICK_MS;
  let timer = setInterval(tick, tickMs).unref();
  process.on('SIGURG', () => {
    clearInterval(timer);
    tickMs = tickMs === TICK_MS ? 1 : TICK_MS;
    timer = setInterval(tick, tickMs).unref();
  });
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
