import { mkdirSync, writeFileSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { join } from 'node:path';

const directory = process.env.SCALE_PROFILE;
const only = new RegExp(process.env.SCALE_PROFILE_STEPS ?? '');

/**
 * Starts a CPU profile if $SCALE_PROFILE names a directory and the title matches $SCALE_PROFILE_STEPS. Returns a
 * function that stops and writes the profile.
 */
export async function startProfile(title: string): Promise<() => Promise<void>> {
  if (!directory || !only.test(title)) return async () => undefined;
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.setSamplingInterval', { interval: 4000 });
  await session.post('Profiler.start');
  return async () => {
    const { profile } = await session.post('Profiler.stop');
    session.disconnect();
    mkdirSync(directory, { recursive: true });
    const name = `${title.trim().replaceAll(/\W+/g, '-')}.cpuprofile`;
    writeFileSync(join(directory, name), JSON.stringify(profile));
  };
}
