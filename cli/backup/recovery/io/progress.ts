import type { NodeReplacementJson, RecoveryJson } from '../../../../shared/docker/api/recovery.ts';
import type { Engine } from '../../../engine/io/engine.ts';
import { follow } from '../../../follow/io/follow.ts';
import { repeat } from '../../../follow/io/repeat.ts';

const PATH = '/cluster/recovery';
const POLL_MS = 500;

export type RecoveryChange = Readonly<{
  Action: 'replace-nodes' | 'recreate-volume' | 'mark' | 'explain' | 'release' | 'finish';
  Name?: string;
  Reason?: string;
  Replacements?: readonly NodeReplacementJson[];
}>;

export function readRecovery(engine: Engine): Promise<RecoveryJson> {
  return engine.get<RecoveryJson>(PATH);
}

/** Performs a step, and repeats it during an outage. Every step is idempotent until the recovery has finished. */
export async function changeRecovery(engine: Engine, change: RecoveryChange): Promise<void> {
  await repeat(async (isRetry) => {
    if (isRetry && change.Action === 'finish' && (await readRecovery(engine)).Finished) return;
    await engine.post(PATH, change);
  });
}

/** Polls until `check` returns a value. */
export function waitFor<T>(
  what: string,
  timeoutMs: number,
  check: () => Promise<T | undefined>,
): Promise<T> {
  const endMs = performance.now() + timeoutMs;
  return follow({ subject: what, check: 'shoal status', intervalMs: POLL_MS }, async () => {
    const found = await check();
    if (found !== undefined) return found;
    if (performance.now() > endMs) throw new Error(`timed out waiting for ${what}`);
    return undefined;
  });
}
