import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { followsLoad } from '../../../shared/model/autoscale/labels.ts';
import { replicasOf, withReplicas } from '../../../shared/model/service/replicas.ts';
import { messageFields } from '../../../shared/reasons/write.ts';
import { awaitingStatus } from '../../model/services/canary.ts';
import type { Verdict } from './canary-verdict.ts';

/** Returns the service after a verdict. If there is no spec to roll back to, the update pauses instead. */
export function applyVerdict(service: Service, verdict: Verdict, nowMs: number): Service {
  const { action, reason: canaryResult } = verdict;
  const restarted = { startedAtMs: nowMs, completedAtMs: 0, canaryResult };
  if (action === 'promote') {
    const fields = messageFields({ code: 'update-running', canaryResult });
    return {
      ...service,
      updateStatus: { ...restarted, state: 'updating', ...fields, promoted: true },
    };
  }
  const { spec, previousSpec } = service;
  if (action === 'pause' || spec === undefined || previousSpec === undefined) {
    const status = awaitingStatus(
      service,
      service.updateStatus?.startedAtMs ?? nowMs,
      canaryResult,
    );
    return { ...service, updateStatus: { ...status, canaryResult } };
  }
  // The previous spec has the replica count from before the update, which may not suffice for the current load.
  const replicas = followsLoad(spec) && followsLoad(previousSpec) ? replicasOf(spec) : undefined;
  const fields = messageFields({ code: 'canary-rolled-back', canaryResult });
  return {
    ...service,
    spec: replicas === undefined ? previousSpec : withReplicas(previousSpec, replicas),
    previousSpec: undefined,
    specVersion: service.specVersion + 1,
    updateStatus: { ...restarted, state: 'rollback_started', ...fields },
  };
}
