import type { ClusterJson } from '../../shared/docker/api/swarm.ts';
import {
  type RangeSettings,
  withDefaultRanges,
} from '../../shared/model/network/address-ranges.ts';

export type ExistingCluster = Readonly<{
  /** Whether `cluster init` or `node add` has set up the manager. */
  isProvisioned: boolean;
  hasServices: boolean;
  hasMesh: boolean;
  ranges?: RangeSettings;
}>;

/** Returns why `cluster init` cannot continue with the cluster that a server already manages. */
export function adoptionProblem(
  cluster: ExistingCluster,
  needsMesh: boolean,
  ranges: RangeSettings = {},
): string | undefined {
  if (cluster.hasServices && !cluster.isProvisioned) {
    return 'its cluster has services, and "shoal cluster init" did not create it. To manage that cluster, use "shoal context create"';
  }
  const other = differingRange(cluster.ranges, ranges);
  if (other !== undefined) {
    return `its cluster has another address range "${other}", which cannot be changed. Repeat this command without that --address-range, or remove the cluster with "shoal node leave --force" on the server`;
  }
  if (cluster.hasMesh === needsMesh) return undefined;
  return needsMesh
    ? 'its cluster does not use the mesh. Run "shoal cluster update --mesh" on the server, or repeat this command with --no-mesh'
    : 'its cluster uses the mesh. Run "shoal cluster update --no-mesh" on the server, or repeat this command without --no-mesh';
}

export function rangesOf({ Spec, DefaultAddrPool = [] }: ClusterJson): RangeSettings {
  return { ...Spec.AddressRanges, overlays: DefaultAddrPool.join() };
}

function differingRange(
  actual: RangeSettings | undefined,
  wanted: RangeSettings,
): string | undefined {
  const all: RangeSettings = withDefaultRanges(actual);
  return Object.keys(wanted).find((name) => all[name] !== wanted[name]);
}
