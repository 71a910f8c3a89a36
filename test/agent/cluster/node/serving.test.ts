import test from 'ava';
import { servingProblem } from '../../../../agent/cluster/node/serving.ts';
import { Host } from '../../../../shared/gen/shoal/v1/dispatcher.ts';

type Facts = {
  cutOff?: string;
  listed?: string;
  broken?: string;
  isIsolated?: true;
  hasRoutes?: true;
  hasWaitingRoutes?: true;
  noProxy?: string;
};

// biome-ignore format: a table
const CASES: [string, Facts, RegExp | undefined][] = [
  ['that reaches everything', { hasRoutes: true }, undefined],
  ['whose proxy cannot start', { hasRoutes: true, noProxy: 'port 80 is in use' }, /port 80/],
  ['that has not received its routes', { hasRoutes: true, noProxy: '' }, /no routes yet/],
  ['that has rebooted without its certificates', { hasRoutes: true, hasWaitingRoutes: true }, /wait for a leader/],
  ['without a manager in a cluster without routes', { noProxy: '' }, undefined],
  ['with a broken path to a replica', { broken: 'b' }, undefined],
  ['that is isolated, but has a task of each service', { isIsolated: true, listed: 'a' }, undefined],
  ['that is isolated', { cutOff: 'b', isIsolated: true }, /other nodes/],
  ['that the managers list', { cutOff: 'b', listed: 'a' }, /other nodes/],
  ['with a broken path to the only task of a service', { cutOff: 'b', broken: 'b' }, /cannot reach host b/],
  ['after the only task of a service was lost for all nodes', { cutOff: 'b' }, undefined],
  ['while no node reaches that task', { cutOff: 'b', broken: 'b', listed: 'b' }, undefined],
];

for (const [what, facts, expected] of CASES) {
  test(`a node ${what} is ${expected ? 'not ' : ''}ready`, (t) => {
    const { cutOff = '', listed = '', broken = '', noProxy } = facts;
    const targetOf = (nodeId: string) => ({
      host: Host.fromPartial({ nodeId, hostname: `host ${nodeId}` }),
      isEncrypted: false,
      isIngress: true,
      networkIds: [],
    });
    const problem = servingProblem({
      nodeId: 'a',
      tasks: {
        hasRoutes: () => facts.hasRoutes ?? false,
        hasWaitingRoutes: facts.hasWaitingRoutes ?? false,
        reach: { cutOffNodes: () => new Set(cutOff), isListed: (id) => listed.includes(id) },
      },
      proxy: { isMissing: noProxy !== undefined, problem: noProxy || undefined },
      paths: { isIsolated: facts.isIsolated ?? false, brokenFor: () => [...broken].map(targetOf) },
    });
    t.regex(problem ?? 'ready', expected ?? /^ready$/);
  });
}
