import { ProblemDetails } from '../../gen/shoal/v1/objects.ts';
import type { Conversion } from '../types.ts';

/** The kinds of the releases before 0.4.0, with the subject and the severity that 0.7.0 assumed for them. */
const KINDS: ReadonlyMap<string, readonly [subjectType: string, severity: string]> = new Map([
  ['task-pending', ['service', 'warning']],
  ['crash-loop', ['service', 'warning']],
  ['metric-unreadable', ['service', 'warning']],
  ['data-unavailable', ['service', 'critical']],
  ['data-left-behind', ['service', 'critical']],
  ['release-failed', ['stack', 'warning']],
  ['node-down', ['node', 'critical']],
  ['disk-pressure', ['node', 'critical']],
  ['certificate-failed', ['certificate', 'warning']],
  ['certificate-expiring', ['certificate', 'warning']],
  ['quorum-at-risk', ['cluster', 'warning']],
  ['upgrade-stopped', ['cluster', 'warning']],
  ['reboot-stopped', ['cluster', 'warning']],
  ['heartbeat-extended', ['cluster', 'warning']],
  ['backup-suspended', ['cluster', 'warning']],
  ['backup-shrunk', ['cluster', 'warning']],
  ['backup-unreadable', ['cluster', 'critical']],
  ['volume-backup-failed', ['cluster', 'critical']],
  ['volume-degraded', ['volume', 'warning']],
  ['volume-waiting', ['volume', 'critical']],
  ['volume-nearly-full', ['volume', 'warning']],
]);

/**
 * Managers before 0.4.0 stored alerts without details, and dropped the details of later kinds. Such a kind gets an empty
 * subject and severity, which select those of its definition.
 */
export const ALERT_DETAILS: Conversion<'alert'> = {
  table: 'alert',
  convert(alert) {
    if (alert.details !== undefined) return alert;
    const [subjectType = '', severity = ''] = KINDS.get(alert.kind) ?? [];
    const stack = subjectType === 'stack' ? alert.subjectName : '';
    const sinceMs = alert.meta?.createdAtMs ?? 0;
    const details = ProblemDetails.fromPartial({ subjectType, severity, stack, sinceMs });
    return { ...alert, details };
  },
};
