import { messageOf } from '../../../../shared/errors.ts';
import { replaceFileSync } from '../../../../shared/io/replace-file.ts';
import type { Log } from '../../../../shared/log.ts';
import { hostUptimeMs, readTextOrEmpty } from '../../../host/process/io/processes.ts';
import type { ContactFile } from '../partition-guard.ts';

/**
 * Stores the last contact as the host's uptime, which advances while shoald is stopped and does not follow steps of the
 * wall clock. A failed write leaves an earlier time, so tasks can stop too early, but not too late.
 */
export function contactFile(
  path: string,
  bootId: string,
  log: Log,
  uptimeMs = hostUptimeMs,
): ContactFile {
  let hasFailed = false;
  return {
    loadAgeMs() {
      const [, boot, atMs] = /^(\S+) (-?\d+)$/.exec(readTextOrEmpty(path)) ?? [];
      return boot === bootId ? Math.max(0, uptimeMs() - Number(atMs)) : undefined;
    },
    save(ageMs) {
      try {
        replaceFileSync(path, `${bootId} ${Math.floor(uptimeMs() - ageMs)}`);
        hasFailed = false;
      } catch (error) {
        if (!hasFailed)
          log.warn('cannot save the time of the last contact with the managers', {
            error: messageOf(error),
          });
        hasFailed = true;
      }
    },
  };
}
