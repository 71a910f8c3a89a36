import type { MaintenanceJson } from '../shared/docker/api/maintenance.ts';

type PlanNotice = Readonly<{ title: string; text: string; isFailure: boolean }>;

const ENDED_STATES = ['completed', 'cancelled'];
const IDLE_PHASES = ['', 'waiting', 'downloaded', 'done', 'skipped', 'cancelled'];
const MAX_LISTED_NODES = 3;

function openPlan(status: MaintenanceJson | undefined) {
  return ENDED_STATES.includes(status?.Plan?.State ?? '') ? undefined : status?.Plan;
}

/** Describes the open upgrade or reboot with its message, or otherwise with the nodes that are in progress. */
export function planNotice(status: MaintenanceJson | undefined): PlanNotice | undefined {
  const plan = openPlan(status);
  if (status === undefined || plan === undefined) return undefined;
  const active = status.Nodes.filter(({ Phase }) => !IDLE_PHASES.includes(Phase))
    .slice(0, MAX_LISTED_NODES)
    .map(({ Hostname, Phase, Note }) => `${Hostname}: ${Phase}${Note && ` (${Note})`}`);
  const subject = plan.Kind === 'upgrade' ? `upgrade to ${plan.Version}` : 'reboot of the nodes';
  return {
    title: `The ${subject} is ${plan.State === 'cancelling' ? 'being cancelled' : plan.State}.`,
    text:
      (plan.Message && `${plan.State === 'running' ? 'Waiting' : 'Reason'}: ${plan.Message}`) ||
      active.join(', '),
    isFailure: plan.State === 'stopped',
  };
}

/** Describes a node's progress in the open upgrade or reboot. Returns an empty string if it has no part in one. */
export function nodeNotice(status: MaintenanceJson | undefined, nodeId: string): string {
  const plan = openPlan(status);
  const node = status?.Nodes.find(({ ID }) => ID === nodeId);
  if (plan === undefined || node === undefined || node.Phase === '') return '';
  const detail = node.Error || node.Note;
  return `${plan.Kind === 'upgrade' ? 'Upgrade' : 'Reboot'}: ${node.Phase}${detail && `: ${detail}`}`;
}
