import test from 'ava';
import { rollbackSpec } from '../../../../manager/model/services/earlier-spec.ts';
import { collectableConfigs } from '../../../../manager/scheduling/orchestrator/superseded-configs.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { secretNamesOf } from '../../../../shared/model/secret/versions.ts';
import { configFixture, secretFixture, serviceFixture } from '../../../support/objects.ts';
import { applyDirect } from '../../../support/store.ts';

type Files = Record<string, Record<string, string>>;
const [V1, V2] = ['key.1111111111', 'key.2222222222'];
const OF_KEY = { 'shoal.version': 'x', 'shoal.version-of': 'key' };

/** Creates objects whose ids are their names with the prefix `id-`. */
function storeWith(secrets: Files, configs: Files = {}): Store {
  const store = new Store();
  const fields = (files: Files) =>
    Object.entries(files).map(([name, labels]) => ({ id: `id-${name}`, spec: { name, labels } }));
  applyDirect(store, [
    ...fields(secrets).map((each) => createAction('secret', secretFixture(each))),
    ...fields(configs).map((each) => createAction('config', configFixture(each))),
  ]);
  return store;
}

const specWith = (secrets: string[], configs: string[] = []) => ({
  task: {
    container: {
      secrets: secrets.map((secretName) => ({ secretName, secretId: `id-${secretName}` })),
      configs: configs.map((configName) => ({ configName, configId: `id-${configName}` })),
    },
  },
});

test('a rollback replaces a deleted secret only with its current version', (t) => {
  const rows: [string, Files, string[], string, string][] = [
    ['the original was rotated', { [V2]: OF_KEY }, [V2], 'key', V2],
    ['a version was rotated', { [V2]: OF_KEY, key: OF_KEY }, [V2], V1, V2],
    ['the version still exists', { [V1]: OF_KEY, [V2]: OF_KEY }, [V2], V1, V1],
    ['the service dropped the secret', { key: { 'shoal.version': 'x' } }, [], V1, 'key'],
    ['an unrelated secret has the name', { key: {} }, [], V1, V1],
    ['the service does not use the other version', { [V2]: OF_KEY }, [], V1, V1],
  ];
  for (const [title, secrets, current, previous, expected] of rows) {
    const service = serviceFixture({ spec: specWith(current), previousSpec: specWith([previous]) });
    const spec = rollbackSpec(storeWith(secrets), service);
    t.deepEqual(spec && secretNamesOf(spec), [expected], title);
  }
});

test("a rollback keeps the current version of a route's secret", (t) => {
  const route = (name: string) => ({
    ...specWith([]),
    labels: { 'shoal.http.host': 'a.test', 'shoal.http.port': '80', 'shoal.http.basic-auth': name },
  });
  const service = serviceFixture({ spec: route(V2), previousSpec: route('key') });
  t.deepEqual(rollbackSpec(storeWith({ [V2]: OF_KEY }), service)?.labels, route(V2).labels);
});

test('a rollback uses the copy of a deleted config only if it is a version of that config', (t) => {
  const service = serviceFixture({ previousSpec: specWith([], ['page']) });
  const configWith = (original: string) => {
    const copy = { 'shoal.superseded': 'id-page', 'shoal.version-of': original };
    return rollbackSpec(storeWith({}, { copy }), service)?.task?.container?.configs[0]?.configId;
  };
  t.deepEqual([configWith('page'), configWith('other')], ['id-copy', 'id-page']);
});

test('a superseded config is collected once no spec names it or its original', (t) => {
  const superseded = (name: string) => ({ 'shoal.superseded': `id-${name}` });
  const store = storeWith(
    {},
    {
      current: superseded('current'),
      previous: superseded('previous'),
      copy: superseded('deleted'),
      unused: superseded('unused'),
      ordinary: {},
    },
  );
  const service = serviceFixture({
    spec: specWith([], ['current']),
    previousSpec: specWith([], ['previous', 'deleted']),
  });
  applyDirect(store, [createAction('service', service)]);
  t.deepEqual(
    collectableConfigs(store).map(({ id }) => id),
    ['id-unused'],
  );
});
