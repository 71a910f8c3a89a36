import test from 'ava';
import { adoptionProblem } from '../../../cli/provision/adoption.ts';

const OWN = { isProvisioned: true, hasServices: true, hasMesh: true };

for (const [title, change, needsMesh, expected] of [
  ['a repeated command', {}, true, /^$/],
  ['an interrupted command', { isProvisioned: false, hasServices: false }, true, /^$/],
  ['another cluster with services', { isProvisioned: false }, true, /has services/],
  ['a missing mesh', { hasMesh: false }, true, /cluster update --mesh/],
  ['an unwanted mesh', {}, false, /cluster update --no-mesh/],
] as const) {
  test(`adoptionProblem() evaluates ${title}`, (t) => {
    t.regex(adoptionProblem({ ...OWN, ...change }, needsMesh) ?? '', expected);
  });
}

test('adoptionProblem() does not ignore an address range that the cluster lacks', (t) => {
  const cluster = { ...OWN, ranges: { tasks: '10.9.0.0/16' } };
  const problem = (ranges: Record<string, string>) => adoptionProblem(cluster, OWN.hasMesh, ranges);
  t.is(problem({ tasks: '10.9.0.0/16', mesh: '169.254.192.0/18' }), undefined);
  t.regex(problem({ mesh: '10.8.0.0/18' }) ?? '', /another address range "mesh"/);
});
