/**
 * Checks that a rejected write reflects state as current as a read does. The replica lags until a read barrier, as a
 * leader's can after a follower has already shown a commit to its clients.
 */
import test from 'ava';
import { updateAction } from '../../../../manager/store/tables.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { controlFixture } from '../../../support/control.ts';

/** Creates a config, and an update of it that is applied only at the next read barrier. */
async function behind() {
  const fixture = await controlFixture();
  const { consensus, createFile, store, writer } = fixture;
  const id = await createFile('config', 'conf');
  const before = store.get('config', id);
  if (before?.spec === undefined) throw new Error('no config');
  const { spec } = before;
  let isBehind = true;
  consensus.readBarrier = async () => {
    if (isBehind) {
      isBehind = false;
      const changed = { ...before, spec: { ...spec, labels: { x: '1' } } };
      await writer.write([updateAction('config', changed)]);
    }
    return store.index;
  };
  return { ...fixture, id, seenVersion: store.index + 1 };
}

test('an update succeeds when this replica has not yet applied the version that it names', async (t) => {
  const { id, seenVersion, store, updateObject } = await behind();
  await updateObject('config', id, seenVersion, { spec: { name: 'conf', labels: { x: '2' } } });
  t.deepEqual(store.get('config', id)?.spec?.labels, { x: '2' });
});

test('an update of an outdated version is still rejected', async (t) => {
  const { id, seenVersion, store, updateObject } = await behind();
  const update = updateObject('config', id, seenVersion - 2, { spec: { name: 'conf' } });
  const error = await t.throwsAsync(update, { message: 'update out of sequence' });
  t.true(isShoalError(error, 'out-of-sequence'));
  t.deepEqual(store.get('config', id)?.spec?.labels, { x: '1' });
});

test('removing an object succeeds when this replica has not yet applied its creation', async (t) => {
  const { consensus, createFile, remove, store } = await controlFixture();
  let isBehind = true;
  consensus.readBarrier = async () => {
    if (isBehind) {
      isBehind = false;
      await createFile('config', 'new');
    }
    return store.index;
  };
  await remove('config', 'new');
  t.is(store.count('config'), 0);
});

test('a request that is invalid in any state is rejected without a read barrier', async (t) => {
  const { consensus, createFile } = await controlFixture();
  await t.throwsAsync(createFile('config', 'a b'), { message: /^invalid name/ });
  t.is(consensus.barriers, 0);
});
