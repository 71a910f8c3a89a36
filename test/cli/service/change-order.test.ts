import test from 'ava';
import { nextChanges } from '../../../cli/service/change-order.ts';
import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { AVAILABILITY_GROUP_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';

const words = (text: string) => text.split(' ').filter(Boolean);

/** Parses services that are written as `NAME`, `NAME:GROUP` or `NAME:GROUP:STACK`. */
const servicesOf = (text: string) =>
  words(text).map((word) => {
    const [Name, group, stack = 'shop'] = word.split(':');
    const Labels = { [STACK_LABEL]: stack, ...(group && { [AVAILABILITY_GROUP_LABEL]: group }) };
    return { Spec: { Name, Labels } } as unknown as ServiceJson;
  });

// biome-ignore format: one case per line
const CASES = [
  // The title, the waiting services, the active services, the dependencies, and the result.
  ['begins independent services together', 'a b c', '', '', 'a b c'],
  ['begins a dependency first', 'web db cache', '', 'web>db', 'db cache'],
  ['waits for an active dependency', 'web worker', 'db', 'web>db', 'worker'],
  ['ignores a dependency that is not changed', 'web', 'cache', 'web>db', 'web'],
  ['follows a dependency through an unchanged service', 'proxy db', '', 'proxy>web web>db', 'db'],
  ['begins one member of each group', 'a:kv b:kv c:sql d:kv:blog e', '', '', 'a c d e'],
  ['waits for the active member of a group', 'b:kv e', 'a:kv', '', 'e'],
  ['orders the members of a group by their dependencies', 'a:kv b:kv', '', 'a>b', 'b'],
  ['breaks a cycle', 'a b', '', 'a>b b>a', 'a'],
] as const;

for (const [title, waiting, active, given, expected] of CASES) {
  test(`nextChanges() ${title}`, (t) => {
    const dependencies = words(given).map((word) => {
      const [service = '', on = ''] = word.split('>');
      return { service, on };
    });
    const next = nextChanges(servicesOf(waiting), servicesOf(active), dependencies);
    t.is(next.map(({ Spec }) => Spec.Name).join(' '), expected);
  });
}

test('nextChanges() limits the number of active services', (t) => {
  const all = servicesOf(Array.from({ length: 80 }, (_, index) => `app${index}`).join(' '));
  t.is(nextChanges(all.slice(10), all.slice(0, 10), []).length, 40);
});
