import test from 'ava';
import type { Difference, Finding } from '../../../../shared/project/plan/findings.ts';
import { imageText } from '../../../../shared/project/plan/terms.ts';
import { planLines } from '../../../../shared/project/plan/text.ts';

const update = (service: string, difference: Difference): Finding => ({
  code: 'service-updated',
  service,
  differences: [difference],
});
const image = (from: string, to: string): Difference => ({
  kind: 'changed',
  setting: 'image',
  from: `${from}@sha256:111111111111`,
  to: `${to}@sha256:222222222222`,
});
const VOLUME = 'volume s_anon-db-data-0a1b2c3d-{{.Task.Slot}}';

test('a brief plan has no digests or new generated names, and one line for equal updates', (t) => {
  const findings = [
    update('a', image('nginx:1', 'nginx:2')),
    update('b', image('nginx:1', 'nginx:1')),
    update('web', image('s-web:0123456789ab', 's-web:ba9876543210')),
    update('worker', image('s-worker:0123456789ab', 's-worker:ba9876543210')),
    update('c', { kind: 'added', setting: 'mount', item: '/data', to: VOLUME }),
    update('d', { kind: 'removed', setting: 'mount', item: '/data', from: VOLUME }),
    update('e', { kind: 'removed', setting: 'label', item: 'shoal.may-finish' }),
  ];
  t.deepEqual(planLines({ cluster: 'c', isBrief: true }, findings).slice(1), [
    'Update a: image nginx:1 -> nginx:2',
    'Update b: image nginx:1 (another build)',
    'Update web, worker: image (another build)',
    'Update c: new mount /data = a volume',
    `Update d: no more mount /data = ${VOLUME}`,
    'Update e: restart',
  ]);
  t.is(planLines({ cluster: 'c' }, findings).filter((line) => line.includes('@sha256')).length, 4);
});

test("a plan names an operator's image as the file does", (t) => {
  t.is(imageText('scope.invalid/3f2a9c1b7d10/shop-web:5e8d'), 'shop-web:5e8d');
  t.is(imageText('registry.example/team/web:1'), 'registry.example/team/web:1');
});
