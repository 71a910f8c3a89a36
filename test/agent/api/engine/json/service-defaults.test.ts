// Checks that the default update order of a service with a route survives what clients read and send back.

import test from 'ava';
import { serviceJson, serviceSpec } from '../../../../../agent/api/engine/json/service.ts';
import { withStoredParts } from '../../../../../agent/api/engine/json/service-defaults.ts';
import type { ServiceSpecJson } from '../../../../../shared/docker/api/service-spec.ts';
import type { Service } from '../../../../../shared/gen/shoal/v1/objects.ts';
import {
  lacksOrder,
  type UpdateOrder,
  updateOrderOf,
} from '../../../../../shared/model/http/update-order.ts';
import { writeStack } from '../../../../../shared/project/compose/write-stack.ts';
import { stepsBetween } from '../../../../../shared/project/steps/steps.ts';
import { stackOf } from '../../../../support/compose.ts';
import { serviceFixture } from '../../../../support/objects.ts';

const fileOf = (config?: object, http: string | null = 'shop.test') =>
  stackOf({
    services: {
      web: { image: 'web:1', 'x-http': http ?? undefined, deploy: { update_config: config } },
    },
  });
const created = (stack = fileOf()): Service => ({
  ...serviceFixture({ automaticOrder: true }),
  spec: serviceSpec.decode(stack.services[0], ''),
});
const shown = (service: Service, insertDefaults = false) =>
  serviceJson(service, insertDefaults).Spec as ServiceSpecJson;
const updated = (service: Service, body: ServiceSpecJson): Service => ({
  ...service,
  spec: withStoredParts(serviceSpec.decode(body, ''), service),
});
const ordersOf = (service: Service) => [false, true].map((each) => updateOrderOf(service, each));

test('inspect shows the order that is in effect', (t) => {
  const orderOf = (service: Service) => shown(service, true).UpdateConfig?.Order;
  t.is(orderOf(created()), 'start-first');
  t.is(orderOf({ ...created(), automaticOrder: undefined }), 'stop-first');
  t.is(orderOf(created(fileOf({ order: 'stop-first' }))), 'stop-first');
});

test('inspect shows start-first for a stateless service without a route once it listens', (t) => {
  const specOf = (service: Service, isListening: boolean) =>
    serviceJson(service, true, isListening).Spec as ServiceSpecJson;
  const inner = created(fileOf(undefined, null));
  const others = [
    fileOf({ order: 'stop-first' }, null),
    stackOf({ services: { web: { image: 'web:1', volumes: ['/data:/data'] } } }),
  ].map((file) => specOf(created(file), true));
  t.deepEqual(
    [specOf(inner, true), specOf(inner, false), ...others].map((one) => one.UpdateConfig?.Order),
    ['start-first', 'stop-first', 'stop-first', 'stop-first'],
  );
  const { update, rollback } = updated(inner, specOf(inner, true)).spec ?? {};
  t.deepEqual([update, rollback], [undefined, undefined]);
});

for (const insertDefaults of [false, true]) {
  test(`a spec that is sent back sets no order (insertDefaults: ${insertDefaults})`, (t) => {
    for (const service of [created(), created(fileOf({ delay: '1s' }))]) {
      const next = updated(service, shown(service, insertDefaults));
      t.deepEqual(ordersOf(next), ['automatic', 'automatic']);
      if (!insertDefaults) t.deepEqual(next.spec?.update, service.spec?.update);
    }
  });
}

test('docker service update changes the order only with --update-order', (t) => {
  const service = created();
  const spec = shown(service);
  // Without a config to edit, the client would create one with the order stop-first.
  t.truthy(spec.UpdateConfig && spec.RollbackConfig);
  for (const [change, expected] of [
    [{ Parallelism: 2 }, 'automatic'],
    [{ Order: 'stop-first' }, 'stop-first'],
    [{ Order: 'start-first' }, 'start-first'],
  ] as const) {
    const body = { ...spec, UpdateConfig: { ...spec.UpdateConfig, ...change } };
    t.is(updateOrderOf(updated(service, body), false), expected);
  }
});

test('one deployment reaches the order of any file from any other', (t) => {
  const configs = [undefined, { delay: '1s' }, { order: 'stop-first' }, { order: 'start-first' }];
  const stepsOf = (service: Service, file: ReturnType<typeof fileOf>) => {
    const before = stackOf(writeStack([shown(service)], 'shop', (id) => id));
    return stepsBetween(before, file, new Set(['shop_default']));
  };
  for (const first of configs.flatMap((config) => [fileOf(config), fileOf(config, null)])) {
    for (const [config, http] of configs.flatMap(
      (one) =>
        [
          [one, 'shop.test'],
          [one, null],
        ] as const,
    )) {
      const [service, file] = [created(first), fileOf(config, http)];
      const [step] = stepsOf(service, file);
      const next =
        step?.kind === 'update' ? updated(service, step.change(shown(service))) : service;
      const unset = http ? 'automatic' : 'stop-first';
      t.is(updateOrderOf(next, false), (config?.order ?? unset) as UpdateOrder);
      t.is(lacksOrder(next, 'update'), config?.order === undefined);
      t.deepEqual(stepsOf(next, file), []);
    }
  }
});
