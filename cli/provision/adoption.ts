export type ExistingCluster = Readonly<{
  /** Whether `cluster init` or `node add` has set up the manager. */
  isProvisioned: boolean;
  hasServices: boolean;
  hasMesh: boolean;
}>;

/** Returns why `cluster init` cannot continue with the cluster that a server already manages. */
export function adoptionProblem(cluster: ExistingCluster, needsMesh: boolean): string | undefined {
  if (cluster.hasServices && !cluster.isProvisioned) {
    return 'its cluster has services, and "shoal cluster init" did not create it. To manage that cluster, use "shoal context create"';
  }
  if (cluster.hasMesh === needsMesh) return undefined;
  return needsMesh
    ? 'its cluster does not use the mesh. Run "shoal swarm update --mesh" on the server, or repeat this command with --no-mesh'
    : 'its cluster uses the mesh. Run "shoal swarm update --no-mesh" on the server, or repeat this command without --no-mesh';
}
