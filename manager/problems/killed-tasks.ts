import type { Service } from '../../shared/gen/shoal/v1/objects.ts';
import { hasClients } from '../../shared/model/replica/task.ts';
import { KILLS_REPORTED_MS, killsText, recentKills } from '../model/services/killed-tasks.ts';
import type { Facts, Finding } from './finding.ts';

/**
 * Detects tasks that were killed during a scale-down. A server that ignores its stop signal is exempt, because its tasks
 * are drained before that signal.
 */
export function tasksKilled({ nowMs }: Facts, service: Service): Finding {
  const kills = recentKills(service, nowMs);
  if (kills === undefined) return {};
  if (kills.isSignalIgnored && hasClients(service.spec?.labels, service.spec?.endpoint?.ports))
    return {};
  return { cause: killsText(kills), recheckAtMs: kills.atMs + KILLS_REPORTED_MS };
}
