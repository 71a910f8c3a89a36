import test from 'ava';
import {
  placementErrors,
  placementOf,
} from '../../../../manager/model/services/placement-labels.ts';

const label = (key: string, value: string) => ({ [`shoal.place-${key}`]: value });

const WRONG: readonly (readonly [Readonly<Record<string, string>>, RegExp])[] = [
  [label('near', ''), /shoal.place-near "" is not valid: use service names/],
  [label('near', 'db by zone'), /"db by zone" is not valid/],
  [label('apart', 'db, '), /shoal.place-apart "db, " is not valid/],
  [label('order', 'random'), /shoal.place-order "random" is not valid: use spread or pack/],
  [label('priority', '1.5'), /use a whole number from -1000 to 1000/],
  [label('priority', '1001'), /shoal.place-priority "1001" is not valid/],
  [label('displaces', '-1'), /use a number of tasks from 0 to 100/],
  [label('volume', 'yes'), /use follow, prefer, require or ignore/],
  [label('group', 'a b'), /use a name of at most 128/],
  [label('group-reserve', 'cpus=1,disk=2'), /such as cpus=1.5,memory=/],
  [label('priorty', '1'), /did you mean shoal.place-priority\?/],
  [label('colour', '1'), /shoal.place-colour is unknown/],
];
for (const [labels, message] of WRONG) {
  test(`placementErrors() reports ${JSON.stringify(labels)}`, (t) => {
    t.is(placementErrors(labels).length, 1);
    t.regex(placementErrors(labels)[0] ?? '', message);
  });
}

test('placementOf() parses placement labels and returns undefined without them', (t) => {
  t.is(placementOf({ other: 'label', 'shoal.update-canary': '1' }), undefined);
  const labels = { ...label('near', 'db, web.1 by node.labels.Zone'), ...label('priority', '-5') };
  t.deepEqual(placementErrors(labels), []);
  t.deepEqual(placementOf(labels), {
    near: [
      { service: 'db', subject: { kind: 'node.id' } },
      { service: 'web.1', subject: { kind: 'node.labels', label: 'Zone' } },
    ],
    apart: [],
    order: 'spread',
    priority: -5,
    displaces: 3,
    group: '',
    'group-reserve': { nanoCpus: 0, memoryBytes: 0 },
    volume: 'follow',
    copies: '',
  });
});
