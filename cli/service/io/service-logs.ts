import { FrameReader } from '../../../shared/stream-frames.ts';
import type { Engine } from '../../engine/io/engine.ts';

/** Prints the logs of a service's tasks, keeping stdout and stderr separate. */
export async function serviceLogs(
  engine: Engine,
  flags: Readonly<{ follow?: boolean; tail?: string }>,
  name: string,
): Promise<void> {
  const query = new URLSearchParams({
    stdout: '1',
    stderr: '1',
    follow: flags.follow ? '1' : '0',
    tail: flags.tail ?? 'all',
  });
  const frames = new FrameReader();
  for await (const chunk of await engine.stream(
    `/services/${encodeURIComponent(name)}/logs?${query}`,
  )) {
    for (const { stream, data } of frames.push(chunk as Uint8Array)) {
      // Stream 3 carries an error. The daemon uses it to report missing lines after the response has started.
      if (stream === 3) throw new Error(Buffer.from(data).toString().trim());
      (stream === 2 ? process.stderr : process.stdout).write(data);
    }
  }
}
