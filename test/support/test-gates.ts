import { RETIRED_FEATURES } from '../../shared/version-gates/retired.ts';
import {
  FEATURES,
  type Feature,
  VERSION_GATES,
  type VersionGate,
} from '../../shared/version-gates/table.ts';

/** Managers must support this feature, and so must the nodes that run its tasks. Its label is `test.managers`. */
export const ON_MANAGERS = featureNamed('test-managers');
/** All nodes must support this feature. Raft entries do not require it. Its label is `test.nodes`. */
export const ON_ALL_NODES = featureNamed('test-nodes');

/** The description of a node that supports neither feature. */
export const PREVIOUS_RELEASE = {
  hostname: 'h2',
  shoalVersion: '0.7.0',
  features: [...RETIRED_FEATURES],
};

function featureNamed(name: string): Feature {
  return name as Feature;
}

function labelGate(label: string, fields: Partial<VersionGate>): VersionGate {
  const detect = ({ labels }: Readonly<{ labels: Record<string, string> }>) => labels[label];
  return {
    title: `the label ${label}`,
    usage: '',
    since: '9.0.0',
    detect: { service: detect, network: detect, secret: detect, config: detect, volume: detect },
    requiredInLog: false,
    ...fields,
  };
}

/** Adds both gates to the table of this process, so that the tests of the mechanism do not depend on the real gates. */
export function addTestGates(): void {
  // Several files can run in one process.
  if (FEATURES.includes(ON_MANAGERS)) return;
  Object.assign(VERSION_GATES, {
    'test-managers': labelGate('test.managers', {
      requiredInLog: true,
      restrictsTask: ({ serviceLabels }) => 'test.managers' in serviceLabels,
    }),
    'test-nodes': labelGate('test.nodes', { requiresAllNodes: true }),
  });
  (FEATURES as string[]).push(ON_MANAGERS, ON_ALL_NODES);
}
