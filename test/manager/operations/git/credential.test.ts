import test from 'ava';
import { credentialFor } from '../../../../manager/operations/git/credential.ts';
import { GitSource } from '../../../../shared/gen/shoal/v1/objects.ts';

const credential = (name: string, token = name) => ({ privateKey: name, publicKey: name, token });
const source = (id: string, url: string, kind?: string) =>
  GitSource.fromPartial({
    ...{ id, settings: { url }, credential: credential(id) },
    ...(kind && { accessFailure: { kind } }),
  });
const [NEW, GIVEN] = [GitSource.fromPartial({ id: 'new' }), credential('given', '')];

test('credentialFor() copies the credential of another stack of the repository', (t) => {
  const all = [source('other', 'b'), source('revoked', 'a', 'denied'), source('shop', 'a')];
  t.deepEqual(credentialFor(NEW, 'a', GIVEN, all), credential('shop'));
  t.deepEqual(credentialFor(NEW, 'a', credential('given'), all), credential('shop', 'given'));
  t.deepEqual(credentialFor(NEW, 'a', GIVEN, all.slice(0, 2)), GIVEN);
});

test('credentialFor() keeps the key of a stack, and its token only for the same URL', (t) => {
  const own = source('own', 'a', 'denied');
  const all = [source('shop', 'a'), own];
  t.deepEqual(credentialFor(own, 'a', GIVEN, all), credential('own'));
  t.deepEqual(credentialFor(own, 'b', GIVEN, all), credential('own', ''));
});
