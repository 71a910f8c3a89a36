// Records in the services what a release means for their last working versions.

import type { Release, Service } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { followsLoad } from '../../../shared/model/autoscale/labels.ts';
import { other } from '../../../shared/reasons/codes.ts';
import { messageFields } from '../../../shared/reasons/write.ts';
import { isLateToListen } from '../../model/routes/route-readiness.ts';
import { kindOf } from '../../model/services/releases.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { isUpdating } from '../../model/services/service-policy.ts';
import { isUpToDate } from '../../model/services/spec-change.ts';
import {
  describeFallback,
  fallbackVersion,
  isPausedByFailure,
  isWorking,
  restoresFailedReplicas,
  withFailedVersion,
  withObstacle,
} from '../../safety/working-version.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * Extends the writes of a change, so that they mark the services for which the release has run a migration. A migration
 * is a service whose completion they wait for, directly or through another service.
 */
export function withMigrationMarks(
  view: ReadView,
  release: Release,
  actions: readonly StoreAction[],
): readonly StoreAction[] {
  if (kindOf(release) !== 'deploy') return actions;
  const hasRun = (name: string) => release.services.some((one) => one.name === name && one.applied);
  const migrated = new Set(
    release.needs.flatMap(({ service, on, until }) =>
      until === 'completed' && hasRun(on) ? service : [],
    ),
  );
  // The iteration also visits the names that it adds.
  for (const name of migrated)
    for (const { service, on } of release.needs) if (on === name) migrated.add(service);
  const changed = actions.map((one) => {
    const object = one.action?.$case === 'update' ? one.action.value.kind : undefined;
    if (object?.$case !== 'service' || !migrated.delete(object.value.spec?.name ?? '')) return one;
    return updateAction('service', withObstacle(object.value, 'migrated'));
  });
  const others = [...migrated].flatMap((name) => {
    const service = view.byName('service', name);
    const marked = service && withObstacle(service, 'migrated');
    return marked && marked !== service ? updateAction('service', marked) : [];
  });
  return [...others, ...changed];
}

/**
 * Returns the writes that mark the unproven versions of a failed release, and the warnings for its client. A task that
 * hangs or listens on the wrong port fails only the release, and not the update.
 */
export function failedVersions(
  view: ReadView,
  release: Release,
): Readonly<{ actions: StoreAction[]; warnings: string[] }> {
  const result = { actions: [] as StoreAction[], warnings: [] as string[] };
  for (const { serviceId, applied } of release.services) {
    const stored = applied ? view.get('service', serviceId) : undefined;
    if (stored?.spec === undefined || stored.workingVersion === undefined) continue;
    const service = afterFailure(view, stored, release);
    if (service !== stored) result.actions.push(updateAction('service', service));
    const { text, remedy } = describeFallback(view, service) ?? {};
    if (remedy !== undefined) result.warnings.push(`${text}: ${remedy}`);
    else if (text !== undefined && restoresFailedReplicas(view, stored)) result.warnings.push(text);
  }
  return result;
}

function afterFailure(view: ReadView, service: Service, release: Release): Service {
  const { spec, updateStatus, preStart } = service;
  const isFailed = spec?.name === release.failedService;
  if (!isFailed || isPausedByFailure(service) || preStart !== undefined) return service;
  const tasks = replicaTasks(view, service.id);
  const working = tasks.filter(isWorking);
  if (working.some((task) => isUpToDate(task, service))) return service;
  const marked = withFailedVersion(service);
  const isStuck = working.length === 0 || tasks.some(isLateToListen);
  const pauses = isStuck && followsLoad(spec) && isUpdating(service);
  if (!pauses || fallbackVersion(view, service)?.version === undefined) return marked;
  // Only a paused update gives up its slots, and lets the service scale down.
  const isRollback = updateStatus?.state === 'rollback_started';
  const cause = other(`the failure of release ${release.number}`);
  return {
    ...marked,
    updateStatus: {
      state: isRollback ? 'rollback_paused' : 'paused',
      startedAtMs: updateStatus?.startedAtMs ?? 0,
      completedAtMs: 0,
      ...messageFields({ code: 'update-failed', isRollback, cause }),
    },
  };
}
