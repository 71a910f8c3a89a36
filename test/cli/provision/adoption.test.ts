import test from 'ava';
import { adoptionProblem } from '../../../cli/provision/adoption.ts';

const OWN = { isProvisioned: true, hasServices: true, hasMesh: true };

for (const [title, change, needsMesh, expected] of [
  ['a repeated command', {}, true, /^$/],
  ['an interrupted command', { isProvisioned: false, hasServices: false }, true, /^$/],
  ['another cluster with services', { isProvisioned: false }, true, /has services/],
  ['a missing mesh', { hasMesh: false }, true, /swarm update --mesh/],
  ['an unwanted mesh', {}, false, /swarm update --no-mesh/],
] as const) {
  test(`adoptionProblem() evaluates ${title}`, (t) => {
    t.regex(adoptionProblem({ ...OWN, ...change }, needsMesh) ?? '', expected);
  });
}
