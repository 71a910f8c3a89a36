import type {
  InterruptionJson,
  MaintenanceJson,
  MaintenanceNodeJson,
  MaintenancePlanJson,
  NodePreviewJson,
  RebootWindowJson,
} from '../../shared/docker/api/maintenance.ts';
import { printable } from '../../shared/text/text.ts';
import { table } from '../terminal/table.ts';

const NEXT_STEPS = 'run "shoal cluster maintenance resume" or "shoal cluster maintenance cancel"';

/** Returns the current line of each node that a plan has reached, and of the plan itself, by a stable key. */
export function progressLines({ Plan, Nodes }: MaintenanceJson): Map<string, string> {
  const lines = new Map<string, string>();
  for (const node of sorted(Nodes)) {
    const detail = node.Error || node.Note;
    if (node.Phase === '' || (node.Phase === 'waiting' && detail === '')) continue;
    lines.set(node.ID, printable(`[${node.Hostname}] ${node.Phase}${detail && `: ${detail}`}`));
  }
  if (Plan?.State === 'running' && Plan.Message !== '')
    lines.set('', printable(`waiting: ${Plan.Message}`));
  return lines;
}

/** Returns the result of a plan that needs no further waiting, or undefined while it or one of its nodes is still working. */
export function outcomeOf(
  { Kind, State, Message, Version }: MaintenancePlanJson,
  nodes: readonly MaintenanceNodeJson[],
): Readonly<{ isSuccess: boolean; text: string }> | undefined {
  const inPhase = (...phases: string[]) =>
    sorted(nodes).filter(({ Phase }) => phases.includes(Phase));
  const count = countText(inPhase('done').length);
  const done = Kind === 'upgrade' ? `upgraded ${count} to ${Version}` : `rebooted ${count}`;
  const skipped = inPhase('skipped').map(
    ({ Hostname, Note }) => `\nskipped ${Hostname}: ${printable(Note)}`,
  );
  const failure = (text: string) => ({ isSuccess: false, text });
  switch (State) {
    case 'completed':
      return { isSuccess: inPhase('done').length > 0, text: done + skipped.join('') };
    case 'cancelled':
      return failure(`the ${Kind} was cancelled after ${count}`);
    case 'stopped':
      return failure(
        `the ${Kind} has stopped: ${printable(Message)}\nfix the cause, and ${NEXT_STEPS}`,
      );
    case 'paused':
      if (inPhase('installing', 'moving', 'stopping', 'rebooting', 'verifying').length > 0)
        return undefined;
      return failure(`the ${Kind} is paused after ${count}: ${NEXT_STEPS}`);
    default:
      return undefined;
  }
}

export function statusText({ Plan, Window, Nodes }: MaintenanceJson): string {
  const title = Plan && (Plan.Kind === 'upgrade' ? `upgrade to ${Plan.Version}` : 'reboot');
  const plan =
    Plan &&
    `${title}, started at ${Plan.StartedAt}${Plan.AllowDowntime ? ' (downtime allowed)' : ''}: ${Plan.State}${Plan.Message && `: ${Plan.Message}`}`;
  const window = Window && windowText(Window);
  const rows = sorted(Nodes).map((node) => [
    node.Hostname,
    node.Manager ? 'manager' : 'worker',
    node.Version,
    node.NeedsReboot ? 'yes' : 'no',
    node.Phase,
    node.Error || node.Note,
  ]);
  const nodes = table(['HOSTNAME', 'ROLE', 'VERSION', 'NEEDS REBOOT', 'PHASE', 'NOTE'], rows);
  return `Plan: ${printable(plan ?? 'none')}\nReboot window: ${printable(window ?? 'none')}\n\n${nodes}`;
}

export function windowText({ Times, TimeZone, TimeoutMs, LBDelayMs }: RebootWindowJson): string {
  const settings = [
    ...(TimeoutMs === undefined ? [] : [`timeout ${TimeoutMs / 1000}s`]),
    ...(LBDelayMs === undefined ? [] : [`load balancer delay ${LBDelayMs / 1000}s`]),
  ];
  return `${Times} ${TimeZone || 'UTC'}${settings.length > 0 ? ` (${settings.join(', ')})` : ''}`;
}

/** Formats the result of `cluster reboot --dry-run`. */
export function previewText(previews: readonly NodePreviewJson[]): string {
  const lines = previews.flatMap(({ Hostname, SkipReason, Obstacle, Interruptions, Warning }) => {
    if (SkipReason !== '') return [`${Hostname}: skipped: ${SkipReason}`];
    return [
      `${Hostname}:${Interruptions.length === 0 ? ' no service is interrupted' : ''}`,
      ...Interruptions.map((one) => `  ${interruptionText(one)}`),
      ...(Obstacle === '' ? [] : [`  would wait: ${Obstacle}`]),
      ...(Warning ? [`  warning: ${Warning}`] : []),
    ];
  });
  return [...lines, 'dry run: no node was rebooted'].map((line) => `${printable(line)}\n`).join('');
}

function interruptionText(interruption: InterruptionJson): string {
  const { Service, StoppedTasks, Replicas, RemainingReplicas, WaitsForNode } = interruption;
  const effect =
    RemainingReplicas === 0
      ? 'is unavailable'
      : `runs ${RemainingReplicas} of ${Replicas} replicas`;
  const moves = StoppedTasks === 1 ? 'its task moves' : 'its tasks move';
  return `${Service} ${effect} ${WaitsForNode ? 'until the node is back' : `while ${moves}`}`;
}

export function countText(nodes: number): string {
  return `${nodes} node${nodes === 1 ? '' : 's'}`;
}

function sorted(nodes: readonly MaintenanceNodeJson[]): MaintenanceNodeJson[] {
  return nodes.toSorted((a, b) => a.Hostname.localeCompare(b.Hostname, 'en', { numeric: true }));
}
