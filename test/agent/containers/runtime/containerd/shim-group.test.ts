import test from 'ava';
import { shimGroups } from '../../../../../agent/containers/runtime/containerd/shim-group.ts';
import { containerConfig } from '../../../../support/container-config.ts';

const of = (service: string) => containerConfig('true', { labels: { service } });

test('a shim serves at most 16 containers, all from one service', (t) => {
  const group = shimGroups((config) => config.labels.service || undefined, 'x', 8);
  const members = new Map<string, string[]>();
  for (let i = 0; i < 100; i++) {
    for (const service of ['a', 'b']) {
      const name = group(of(service)) ?? '';
      members.set(name, [...(members.get(name) ?? []), service]);
    }
  }
  for (const services of members.values()) {
    t.true(services.length <= 16);
    t.is(new Set(services).size, 1);
  }
  t.true(members.size <= 2 * (100 / 16 + 4));
});

test('consecutive containers use different shims, and those without a service are not grouped', (t) => {
  const group = shimGroups((config) => config.labels.service || undefined, 'x', 8);
  t.is(new Set([1, 2, 3, 4].map(() => group(of('a')))).size, 4);
  t.is(group(of('')), undefined);
});

test('a service that was evicted from the group table does not reuse its old shims', (t) => {
  const group = shimGroups((config) => config.labels.service || undefined, 'x', 8);
  const first = Array.from({ length: 40 }, () => group(of('a')));
  for (let i = 0; i < 2_000; i++) group(of(`other${i}`));
  const later = Array.from({ length: 40 }, () => group(of('a')));
  t.deepEqual(
    later.filter((name) => first.includes(name)),
    [],
  );
});

test('a host with two cores starts a second shim for the fifth container, and then alternates', (t) => {
  const group = shimGroups((config) => config.labels.service, 'x', 2);
  const names = Array.from({ length: 8 }, () => group(of('a')));
  t.deepEqual(
    names.map((name) => [...new Set(names)].indexOf(name)),
    [0, 0, 0, 0, 1, 1, 0, 1],
  );
});

test('no shim serves more than 16 containers, whatever the number of cores', (t) => {
  for (const cores of [1, 2, 3, 4, 64]) {
    const group = shimGroups((config) => config.labels.service, 'x', cores);
    const names = Array.from({ length: 200 }, () => group(of('a')));
    const sizes = [...Map.groupBy(names, (name) => name).values()].map(({ length }) => length);
    t.is(Math.max(...sizes), 16);
    t.true(sizes.length <= 200 / 16 + 4);
  }
});
