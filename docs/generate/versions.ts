import { CURRENT_FORMAT } from '../../shared/migrations/format.ts';
import { PREVIOUS_RELEASE, SHOAL_VERSION } from '../../shared/version.ts';
import {
  gatedFeatures,
  VERSION_GATES,
  type VersionGate,
} from '../../shared/version-gates/table.ts';
import { fromTemplate, table } from './page.ts';

/** Renders the compatibility policy and the list of version gates. */
export function renderVersions(): string {
  const rows = gatedFeatures().map((feature) => {
    const gate = VERSION_GATES[feature];
    const title = gate.title.replace(/^./, (first) => first.toUpperCase());
    return [title, gate.usage, requiredOn(gate)];
  });
  return fromTemplate('versions.md.in', {
    current: `This page describes Shoal ${SHOAL_VERSION}. The previous release is ${PREVIOUS_RELEASE}, and the data format is ${CURRENT_FORMAT}.`,
    gates: table(['Feature', 'Used by', 'Required on'], rows),
  });
}

function requiredOn({ requiresAllNodes, restrictsTask }: VersionGate): string {
  if (requiresAllNodes) return 'all nodes';
  return restrictsTask ? "managers, the tasks' nodes" : 'managers';
}
