import test from 'ava';
import { stackVolumes } from '../../../../manager/operations/releases/stack-volumes.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { type Service, VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import type { HostVolume } from '../../../../shared/volumes/node-report.ts';
import { nodeFixture, serviceFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const INSTANCE = {
  createdAtMs: 1,
  ageMs: 1,
  copyId: '',
  setAsideFrom: '',
  hasStandaloneUser: false,
};
const labelsOf = (stack: string) => (stack === '' ? {} : { [STACK_LABEL]: stack });
const copy = (name: string, stack: string, more: Partial<HostVolume> = {}): HostVolume => ({
  ...{ name, driver: 'local', labels: labelsOf(stack), usedBytes: undefined, problem: '' },
  ...{ instance: INSTANCE, ...more },
});
const user = (stack: string, source: string, declaredBy = stack) => {
  const mounts = [{ type: 'volume', source, volume: { labels: labelsOf(declaredBy) } }];
  const spec = { name: `${stack}_db`, labels: labelsOf(stack), task: { container: { mounts } } };
  return serviceFixture({ id: stack, spec });
};
const identity = (name: string, stack: string) =>
  VolumeLocation.fromPartial({ id: `data:${name}`, identity: { name, stack } });
const OPERATOR: Caller = {
  ...SOCKET_CALLER,
  way: 'token',
  role: 'operator',
  mayUseHosts: false,
  scope: [{ prefixes: ['shop_'], labels: [] }],
};

type Case = Readonly<{
  own: HostVolume[];
  service?: Service[];
  location?: VolumeLocation[];
  caller?: Caller;
}>;

const CASES: Record<string, readonly [Case, ...RegExp[]]> = {
  'the volume of a removed stack': [{ own: [copy('shop_db', 'shop')] }, /^shop_db 1 deleted/],
  'a set-aside copy': [
    {
      own: [
        copy('shop_db', 'shop'),
        copy('old', '', { instance: { ...INSTANCE, setAsideFrom: 'shop_db' } }),
      ],
    },
    /^shop_db 2 deleted/,
  ],
  'a declared volume without a label': [
    { own: [copy('db', '')], service: [user('shop', 'db')] },
    /deleted/,
  ],
  'a volume that was restored from another stack': [
    { own: [copy('shop_db', 'blog')], service: [user('shop', 'shop_db')] },
    /deleted/,
  ],
  'the restored volume of another stack': [
    { own: [copy('blog_db', 'shop')], location: [identity('blog_db', 'blog')] },
  ],
  'a stack with a longer name': [{ own: [copy('shop_eu_db', 'shop_eu')] }],
  'an external volume': [
    { own: [copy('shop_db', 'shop')], service: [user('shop', 'shop_db', '')] },
    /it is external/,
  ],
  'a volume that another stack mounts': [
    { own: [copy('shop_db', 'shop')], service: [user('blog', 'shop_db', '')] },
    /service blog_db uses it/,
  ],
  'a volume that another stack has written since': [
    { own: [copy('db', 'shop')], location: [identity('db', 'blog')] },
    /another stack has used it/,
  ],
  'a name that another stack has created': [
    { own: [copy('db', 'blog')], service: [user('shop', 'db')] },
    /another stack has created it/,
  ],
  'an NFS volume': [{ own: [copy('shop_db', 'shop', { isExternal: true })] }, /file server/],
  'the volume of a standalone container': [
    { own: [copy('shop_db', 'shop', { instance: { ...INSTANCE, hasStandaloneUser: true } })] },
    /standalone/,
  ],
  'volumes inside and outside of a scope': [
    { own: [copy('db', 'shop'), copy('shop_db', 'shop')], caller: OPERATOR },
    /^shop_db 1 deleted/,
  ],
  'a mounted volume outside of the scope': [
    { own: [copy('db', 'shop')], service: [user('shop', 'db')], caller: OPERATOR },
    /outside of the scope/,
  ],
  'a user outside of the scope': [
    { own: [copy('shop_db', 'shop')], service: [user('blog', 'shop_db', '')], caller: OPERATOR },
    /another service uses it/,
  ],
};

for (const [title, [{ own, caller = SOCKET_CALLER, ...tables }, ...expected]] of Object.entries(
  CASES,
)) {
  test(`stackVolumes() classifies ${title}`, async (t) => {
    const { store } = await storeFixture({ node: [nodeFixture({ id: 'h1' })], ...tables });
    const reports = [{ nodeId: 'h1', hostname: 'h1', report: { own, mounted: [], warnings: [] } }];
    const found = stackVolumes(store, caller, 'shop', reports);
    t.is(found.length, expected.length);
    for (const [index, { name, copies, keptBecause }] of found.entries())
      t.regex(`${name} ${copies.length} ${keptBecause ?? 'deleted'}`, expected[index] as RegExp);
  });
}
