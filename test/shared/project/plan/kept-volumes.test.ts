import test from 'ava';
import { keptMountOf } from '../../../../shared/model/volume/kept-mounts.ts';
import type { Facts } from '../../../../shared/project/plan/facts.ts';
import { viewOfJson } from '../../../../shared/project/plan/json-view.ts';
import { planChanges } from '../../../../shared/project/plan/plan.ts';
import { refusalText } from '../../../../shared/project/plan/text.ts';
import { stackOf } from '../../../support/compose.ts';

type Services = Readonly<Record<string, object>>;

const OWNER = { serviceId: 's1', serviceName: 'shop_web', serviceLabels: {} };
const { source } = keptMountOf(OWNER, '/data', true);
const keptVolumes = [{ service: 'shop_web', source, target: '/data', isOfImage: true }];

function viewsOf(services: Services) {
  const all = Object.entries(services).map(([key, one]) => [
    key,
    { image: 'web:1', deploy: { replicas: 2 }, ...one },
  ]);
  const file = { services: Object.fromEntries(all), volumes: { rows: {} } };
  return stackOf(file).services.map((spec) => viewOfJson(spec));
}

function codesOf(before: Services, after: Services, keepsData = false): string[] {
  const transition = { before: viewsOf(before), after: viewsOf(after) };
  const codes = planChanges(transition, { keptVolumes, keepsData }).map(({ code }) => code);
  return [...new Set(codes)].filter((code) => /^data-|renamed/.test(code));
}

test('a rename is refused, with the flags that copy the data', (t) => {
  const [web, site] = [viewsOf({ web: {} }), viewsOf({ site: {} })];
  const refusalOf = (after: typeof web, facts: Facts) =>
    refusalText(planChanges({ before: web, after }, { keptVolumes, ...facts })) ?? '';
  const leftOver = ['shop_web'];
  t.regex(refusalOf(site, {}), /add --keep-data --allow-downtime, which/);
  t.regex(refusalOf([...web, ...site], { leftOver }), /add --keep-data --allow-downtime --prune/);
  t.is(refusalOf(site, { keepsData: true }), '');
  const inactiveProfiles = new Map([['shop_web', 'debug']]);
  t.is(refusalOf([...web, ...site], { leftOver, inactiveProfiles }), '');
});

test("a kept volume is no change of someone else's", (t) => {
  const [before, after] = [viewsOf({ web: {} }), viewsOf({ web: { volumes: ['/data'] } })];
  const earlierSpecs = before.map((spec) => ({ spec }));
  const codes = planChanges({ before, after }, { keptVolumes, earlierSpecs }).map(
    ({ code }) => code,
  );
  t.deepEqual(codes, ['service-updated']);
});

test('the plan treats the volumes that nodes have kept like those in the file', (t) => {
  const web = { web: {} };
  const built = (key: string) => ({ [key]: { image: `shop-${key}:0123456789ab` } });
  const cases: [string, Services, Services, string[]][] = [
    ['a variable', web, { web: { environment: { A: '1' } } }, []],
    ['a listed volume', web, { web: { volumes: ['/data'] } }, []],
    ['a named volume', web, { web: { volumes: ['rows:/data'] } }, ['data-replaced']],
    ['a tmpfs', web, { web: { tmpfs: '/data' } }, ['data-replaced']],
    ['a rename', web, { site: {} }, ['service-renamed', 'data-left']],
    ['a rename with a build', built('web'), built('site'), ['service-renamed', 'data-left']],
    ['another service', web, { cache: { image: 'memcached' } }, ['data-left']],
  ];
  for (const [title, before, after, expected] of cases)
    t.deepEqual(codesOf(before, after).sort(), expected.sort(), title);
  t.true(codesOf(web, { site: {} }, true).includes('data-carried'));
});
