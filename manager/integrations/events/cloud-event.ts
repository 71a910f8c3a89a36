import type { Alert } from '../../../shared/gen/shoal/v1/objects.ts';
import { type SwarmEvent, swarmEvents } from '../../../shared/model/cluster/swarm-events.ts';
import { problemOf } from '../../../shared/problems/problem.ts';
import { hasNewRecord } from '../../store/scale-log.ts';
import { toStoreObject } from '../../store/tables.ts';
import type { Change, ChangeBatch } from '../../store/types.ts';
import {
  type AlertChange,
  type AlertFilter,
  alertChangeOf,
  DEFAULT_FILTER,
  matches,
} from './alert-changes.ts';
import { type Deployment, deploymentOf } from './deployments.ts';
import type { SinkSettings } from './settings.ts';

/** A CloudEvents 1.0 event in JSON format. `data` is the event as `docker events` prints it. */
export type CloudEvent = Readonly<{
  specversion: '1.0';
  /** The same on every manager and for every delivery, so consumers can use it to deduplicate. */
  id: string;
  source: string;
  type: string;
  subject: string;
  time: string;
  datacontenttype: 'application/json';
  data: Readonly<{
    Type: string;
    Action: string;
    Actor: Readonly<{ ID: string; Attributes: Readonly<Record<string, string>> }>;
    scope: 'swarm';
    time: number;
  }>;
}>;

/**
 * Returns the events of one Raft entry. `source` identifies the cluster. `types` filters the events unless it is empty.
 */
export function eventsOf(
  { index, changes, atMs, positions }: ChangeBatch,
  source: string,
  types: readonly string[],
  filter: AlertFilter = DEFAULT_FILTER,
): CloudEvent[] {
  return changes.flatMap((change, at) => {
    const position = positions?.[at] ?? at;
    const deployment = deploymentOf(change, filter);
    const when = atMs ?? change.object.meta?.updatedAtMs ?? 0;
    // The filter alone selects these events, so that `types` cannot contradict it.
    if (deployment !== undefined)
      return [cloudEvent(deploymentEvent(deployment), `${index}-${position}`, source, when)];
    const events = change.table === 'alert' ? alertEvents(change, filter) : changeEvents(change);
    return events.flatMap((event, part) => {
      if (!isSelected(event.type, types)) return [];
      const id = part === 0 ? `${index}-${position}` : `${index}-${position}-${part}`;
      return [cloudEvent(event, id, source, when)];
    });
  });
}

/** Returns the `begin` events of alerts that began before a sink was added. */
export function earlierAlertEvents(
  alerts: readonly Alert[],
  source: string,
  { events, filter }: Pick<SinkSettings, 'events' | 'filter'>,
): CloudEvent[] {
  if (!isSelected('alert', events)) return [];
  return alerts
    .filter((alert) => matches(alert, filter))
    .map((alert) => {
      const atMs = alert.meta?.createdAtMs ?? 0;
      return cloudEvent(alertEvent('begin', alert), `active-${atMs}-${alert.id}`, source, atMs);
    });
}

/** Returns an event that reports the loss of the events after index `after`, up to and including `through`. */
export function gapEvent(
  source: string,
  { after, through, atMs }: Readonly<{ after: number; through: number; atMs: number }>,
): CloudEvent {
  const attributes = { after: String(after), through: String(through) };
  const event = { type: 'events', action: 'gap', actorId: source, attributes };
  return cloudEvent(event, `gap-${after}-${through}`, source, atMs);
}

function isSelected(type: string, types: readonly string[]): boolean {
  return types.length === 0 || types.includes(type);
}

function changeEvents(change: Change): readonly SwarmEvent[] {
  const { action, table, object, previous } = change;
  if (table === 'task') return []; // most changes are task changes, so avoid allocating for them
  if (table === 'autoscaling' && action !== 'remove' && !hasNewRecord(object, previous)) return [];
  return swarmEvents({
    action,
    object: toStoreObject(table, object),
    previous: previous && toStoreObject(table, previous),
  });
}

function alertEvents(
  change: Extract<Change, { table: 'alert' }>,
  filter: AlertFilter,
): SwarmEvent[] {
  const action = alertChangeOf(change, filter);
  return action === undefined ? [] : [alertEvent(action, change.object)];
}

function alertEvent(action: AlertChange, alert: Alert): SwarmEvent {
  const { kind, subjectId, subjectName } = alert;
  const { cause: message, severity, remedy } = problemOf(alert);
  const attributes = { alert: kind, name: subjectName, message, severity, remedy };
  return { type: 'alert', action, actorId: subjectId, attributes };
}

function deploymentEvent({
  stack,
  release,
  isRollback,
  user,
  note,
  commit,
}: Deployment): SwarmEvent {
  const kind = isRollback ? 'rollback' : 'deploy';
  const attributes = { name: stack, release: String(release), kind, user, note, commit };
  return { type: 'deployment', action: 'succeed', actorId: stack, attributes };
}

function cloudEvent(event: SwarmEvent, id: string, source: string, atMs: number): CloudEvent {
  const { type, action, actorId, attributes } = event;
  return {
    specversion: '1.0',
    id,
    source,
    type: `shoal.${type}.${action}`,
    subject: actorId,
    time: new Date(atMs).toISOString(),
    datacontenttype: 'application/json',
    data: {
      Type: type,
      Action: action,
      Actor: { ID: actorId, Attributes: attributes },
      scope: 'swarm',
      time: Math.floor(atMs / 1000),
    },
  };
}
