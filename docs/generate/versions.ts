import { SHOAL_VERSION } from '../../shared/version.ts';
import { FEATURES, VERSION_GATES, type VersionGate } from '../../shared/version-gates/table.ts';
import { fromTemplate, table } from './page.ts';

/** Renders the compatibility policy and the list of version gates. */
export function renderVersions(): string {
  const rows = FEATURES.map((feature) => {
    const gate = VERSION_GATES[feature];
    const title = gate.title.replace(/^./, (first) => first.toUpperCase());
    return [title, gate.usage, requiredOn(gate), gate.since, `\`${feature}\``];
  });
  return fromTemplate('versions.md.in', {
    current: `This page describes Shoal ${SHOAL_VERSION}.`,
    gates: table(['Feature', 'Used by', 'Required on', 'Version', 'Announced as'], rows),
  });
}

function requiredOn({ requiresAllNodes, restrictsTask, network }: VersionGate): string {
  if (requiresAllNodes) return 'all nodes';
  return restrictsTask || network ? "managers, the tasks' nodes" : 'managers';
}
