import { loadavg } from 'node:os';
import { messageOf } from '../../../shared/errors.ts';

/** Runs a step and prints its result. */
export async function check(name: string, step: () => Promise<string>): Promise<void> {
  const stamp = () => `[${Math.round(process.uptime())} s, load ${loadavg()[0]?.toFixed(1)}]`;
  try {
    const result = await step();
    console.log(`ok    ${stamp()} ${name}: ${result}`);
  } catch (error) {
    console.log(`FAIL  ${stamp()} ${name}: ${messageOf(error)}`);
    throw error;
  }
}
