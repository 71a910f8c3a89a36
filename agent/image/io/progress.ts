import type { Descriptor } from '../manifest.ts';
import type { ImageProgress } from '../types.ts';

const PROGRESS_MS = 100;

/** Returns a callback that reports a blob's progress at most ten times per second, and always at completion. */
export function blobProgress(
  blob: Descriptor,
  status: 'Downloading' | 'Pushing' | 'Compressing',
  onProgress: (line: ImageProgress) => void,
): (bytes: number) => void {
  let reportedAtMs = 0;
  return (current) => {
    const now = performance.now();
    if (now - reportedAtMs < PROGRESS_MS && current < blob.size) return;
    reportedAtMs = now;
    onProgress({ id: shortId(blob.digest), status, current, total: blob.size });
  };
}

/** Returns the first twelve hex digits of a digest, as Docker displays it. */
export function shortId(digest: string): string {
  return digest.replace(/^sha256:/, '').slice(0, 12);
}
