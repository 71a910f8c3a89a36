import type { MaintenancePlan, MaintenanceSpec } from '../gen/shoal/v1/maintenance.ts';
import { type Node, NodeAvailability, NodeState } from '../gen/shoal/v1/objects.ts';
import { compareVersions } from '../upgrade-path.ts';
import { shoalVersionOf } from '../version-gates/support.ts';
import { phaseOf, recordIn } from './plan.ts';

const DEBIAN_ARCHITECTURES: Readonly<Record<string, string>> = {
  x86_64: 'amd64',
  aarch64: 'arm64',
};

/** Returns Debian's name for an architecture that a node reports. */
export function debianArchitecture(reported = ''): string {
  return DEBIAN_ARCHITECTURES[reported] ?? reported;
}

/** Returns the digest of the package for a node's architecture, if the upgrade has one. */
export function packageOf(spec: MaintenanceSpec | undefined, node: Node): string | undefined {
  return spec?.packages[debianArchitecture(node.description?.platform?.architecture)];
}

/** Reports whether a plan has yet to upgrade or reboot a node, and is not doing so now. */
export function isAwaiting(plan: MaintenancePlan, node: Node): boolean {
  const record = recordIn(plan, node);
  if (record !== undefined) return ['waiting', 'downloaded'].includes(phaseOf(record));
  const { kind, force, nodeIds = [], version = '' } = plan.spec ?? {};
  if (nodeIds.length > 0) return nodeIds.includes(node.id);
  if (force) return true;
  if (kind === 'reboot') return node.description?.maintenance?.needsReboot === true;
  return compareVersions(shoalVersionOf(node), version) !== 0;
}

/** Returns why a plan cannot upgrade or reboot a node, or undefined if it can. */
export function skipReason(
  { spec, isScheduled }: MaintenancePlan,
  node: Node,
  hasAutolock: boolean,
): string | undefined {
  const { status, description, managerStatus } = node;
  const version = shoalVersionOf(node);
  if (status?.state !== NodeState.READY) return 'the node is down';
  if (description?.maintenance === undefined) return 'the node has not reported its state yet';
  const refusal = description.maintenance.refusals[spec?.kind ?? ''];
  if (refusal !== undefined) return refusal;
  if (spec?.kind === 'upgrade') {
    if (compareVersions(version, spec.version) > 0) return `the node runs the newer ${version}`;
    if (packageOf(spec, node) !== undefined) return undefined;
    return `there is no package for ${debianArchitecture(description.platform?.architecture)}`;
  }
  if (node.spec?.availability === NodeAvailability.PAUSE)
    return 'the node is paused, so its tasks could not start again';
  if (isScheduled && hasAutolock && managerStatus !== undefined)
    return 'with autolock, a manager has to be unlocked manually after a reboot';
  return undefined;
}
