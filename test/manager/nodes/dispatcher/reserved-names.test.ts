import test from 'ava';
import { AssignmentIndex } from '../../../../manager/nodes/dispatcher/assignments.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction, removeAction, updateAction } from '../../../../manager/store/tables.ts';
import { Release, ReleaseSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { keyOf } from '../../../../shared/topics/keys.ts';
import { networkFixture, serviceFixture } from '../../../support/objects.ts';
import { applyDirect } from '../../../support/store.ts';
import { silent } from './full-assignments.ts';

const WEB = keyOf.vip('shared', 'app_web');

const service = (stack: string, key: string, networkId: string) =>
  serviceFixture({
    id: `${stack}_${key}`,
    spec: {
      name: `${stack}_${key}`,
      labels: { [STACK_LABEL]: stack },
      task: { networks: [{ target: networkId, aliases: [key] }] },
    },
    endpoint: { virtualIps: [{ networkId, address: '' }] },
  });

/** `commit` returns the reserved names of `app_web` that a node has after the commit. */
function start() {
  const store = new Store();
  const read = (from: AssignmentIndex) => {
    const item = from.sharedItem(WEB);
    return item?.$case === 'vip' ? item.value.reservedNames?.names : undefined;
  };
  let received: string[] | undefined;
  const touched = new Set<string>();
  const index = new AssignmentIndex(store, { ...silent, touchTopic: (_, key) => touched.add(key) });
  store.onCommit((batch) => index.apply(batch));
  const commit = (...actions: StoreAction[]) => {
    applyDirect(store, actions);
    if (touched.delete(WEB)) received = read(index);
    return received;
  };
  commit(
    ...['shared', 'private'].map((id) => createAction('network', networkFixture({ id }))),
    createAction('service', service('app', 'web', 'shared')),
  );
  const remove = (id: string) => commit(removeAction('service', id));
  return { store, commit, remove, rebuilt: () => read(new AssignmentIndex(store, silent)) };
}

test("a stack reserves its other networks' aliases only while it shares a network", (t) => {
  const { commit, remove, rebuilt } = start();
  t.is(commit(createAction('service', service('app', 'DB', 'private'))), undefined);
  t.deepEqual(commit(createAction('service', service('other', 'db', 'shared'))), ['db']);
  t.deepEqual(commit(createAction('service', service('app', 'mq', 'private'))), ['db', 'mq']);
  t.deepEqual(rebuilt(), ['db', 'mq']);
  t.deepEqual(remove('app_DB'), ['mq']);
  t.is(remove('other_db'), undefined);
});

test('a stack reserves the aliases of a service that its release has not created yet', (t) => {
  const { store, commit, remove } = start();
  commit(createAction('service', service('other', 'db', 'shared')));
  const db = service('app', 'db', 'shared');
  const entry = { name: 'app_db', action: 'create', specId: 's' };
  const release = Release.fromPartial({ id: 'r', stack: 'app', number: 1, services: [entry] });
  const spec = ReleaseSpec.fromPartial({ id: 's', service: db.spec });
  t.deepEqual(commit(createAction('releaseSpec', spec), createAction('release', release)), ['db']);
  const services = release.services.map((one) => ({ ...one, applied: 1 }));
  const applied = updateAction('release', { ...(store.get('release', 'r') ?? release), services });
  t.is(commit(createAction('service', db), applied), undefined);
  t.is(remove('app_db'), undefined);
});
