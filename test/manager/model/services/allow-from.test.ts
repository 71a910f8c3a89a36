import test from 'ava';
import { allowedServices, checkAllowFrom } from '../../../../manager/model/services/allow-from.ts';

const LABEL = 'shoal.allow-from';
const STACK = { 'com.docker.stack.namespace': 'shop' };
for (const [service, network, allowed] of [
  [{}, {}, undefined],
  [{ [LABEL]: 'web, api' }, {}, ['web', 'api']],
  [{ [LABEL]: 'web' }, { [LABEL]: 'api' }, ['web']],
  [{}, { [LABEL]: 'api' }, ['api']],
  [{ ...STACK, [LABEL]: 'web' }, {}, ['web', 'shop_web']],
] as const) {
  test(`${JSON.stringify([service, network])} allows ${allowed?.join() ?? 'all'}`, (t) => {
    t.deepEqual(allowedServices(service, network), allowed && [...allowed]);
  });
}

for (const value of ['', 'web,', 'web;api', '-']) {
  test(`${JSON.stringify(value)} is rejected as a list of services`, (t) => {
    t.throws(() => checkAllowFrom({ [LABEL]: value }), { message: /is not a valid service name/ });
  });
}
