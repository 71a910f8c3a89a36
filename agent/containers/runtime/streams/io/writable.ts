import type { Writable } from 'node:stream';

/**
 * Resolves when the stream drains or closes. Removes both listeners, because this can be called millions of times per
 * stream.
 */
export function waitForDrain(stream: Writable): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      stream.off('drain', done);
      stream.off('close', done);
      resolve();
    };
    stream.on('drain', done);
    stream.on('close', done);
  });
}
