import test from 'ava';
import { type Caller, SOCKET_CALLER } from '../../shared/access/caller.ts';
import { changeDeniedReason, serviceDeniedReason } from '../../web/permissions.ts';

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
    t.regex(
      changeDeniedReason(operator, 'service', { name: 'shop_', stack: 'shop' }) ?? '',
      /outside of the scope/,
    );
  });
}
