import { readFileSync } from 'node:fs';

/**
 * Reports whether a process is known to neither catch nor block a signal. The kernel discards such a signal if the
 * process is the first one of its container. An init process blocks the signals that it forwards, or waits for them.
 */
export function ignoresSignal(pid: number, signal: number): boolean {
  const [status, waitsIn] = [read(pid, 'status'), read(pid, 'wchan')];
  const masks = [...status.matchAll(/^Sig(?:Cgt|Blk):\s+([0-9a-f]+)$/gm)];
  // While a process waits for signals, the kernel shows them as not blocked.
  if (masks.length === 0 || waitsIn.includes('sigtimedwait')) return false;
  return masks.every(([, mask]) => ((BigInt(`0x${mask}`) >> BigInt(signal - 1)) & 1n) === 0n);
}

function read(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'latin1');
  } catch {
    return ''; // The process has exited.
  }
}
