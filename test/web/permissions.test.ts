import test from 'ava';
import { type Caller, SOCKET_CALLER } from '../../shared/access/caller.ts';
import {
  allServicesDeniedReason,
  changeDeniedReason,
  serviceDeniedReason,
  stackDeniedReason,
} from '../../web/permissions.ts';

for (const [title, limit] of [
  ['one service of a stack', { prefixes: ['shop_web'], labels: [] }],
  ['a label', { prefixes: [], labels: ['team=a'] }],
] as const) {
  test(`an operator whose scope is ${title} can change a listed service, and a viewer cannot`, (t) => {
    const operator: Caller = { ...SOCKET_CALLER, role: 'operator', scope: [limit] };
    t.is(serviceDeniedReason(operator, 'shop_web'), undefined);
    t.regex(
      serviceDeniedReason({ ...operator, role: 'viewer' }, 'shop_web') ?? '',
      /service "shop_web": this requires the operator role/,
    );
    t.regex(stackDeniedReason(operator, 'shop') ?? '', /outside of the scope/);
  });
}

test('a scope that is defined by a label disables only the actions on objects without that label', (t) => {
  const scoped = (prefixes: string[], labels: string[]): Caller => ({
    ...SOCKET_CALLER,
    role: 'operator',
    scope: [{ prefixes, labels }],
  });
  const operator = scoped([], ['team=a']);
  for (const kind of ['network', 'volume', 'secret', 'config'] as const) {
    t.is(changeDeniedReason(operator, kind, { name: 'x', labels: { team: 'a' } }), undefined);
    t.truthy(changeDeniedReason(operator, kind, { name: 'x', labels: { team: 'b' } }));
  }
  t.is(allServicesDeniedReason(operator, 'shop'), undefined);
  t.truthy(allServicesDeniedReason({ ...operator, role: 'viewer' }, 'shop'));
  t.truthy(allServicesDeniedReason(scoped(['shop_web'], []), 'shop'));
});
