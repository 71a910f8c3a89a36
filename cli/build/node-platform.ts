import type { NodeJson } from '../../shared/docker/api/swarm.ts';

/** Nodes report their architecture as the kernel names it. */
const ARCHITECTURES: Readonly<Record<string, string>> = { x86_64: 'amd64', aarch64: 'arm64' };

/** Returns the platforms of the nodes, with the most common one first. Drained nodes count only if all are drained. */
export function nodePlatforms(nodes: readonly NodeJson[]): string[] {
  const usable = nodes.filter(({ Spec }) => Spec.Availability !== 'drain');
  const all = (usable.length > 0 ? usable : nodes).flatMap(({ Description }) => {
    const machine = Description?.Platform?.Architecture;
    return machine ? [`linux/${ARCHITECTURES[machine] ?? machine}`] : [];
  });
  const count = (platform: string) => all.filter((each) => each === platform).length;
  return [...new Set(all)].sort().sort((a, b) => count(b) - count(a));
}
