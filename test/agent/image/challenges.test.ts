import test from 'ava';
import { isForRegistry, supportedChallenges } from '../../../agent/image/auth.ts';
import { parseChallenges } from '../../../agent/image/challenges.ts';
import fc from '../../support/properties.ts';

const RUNS = { seed: 7, numRuns: 500 };

test('supportedChallenges() finds Bearer and Basic among other schemes, in any order', (t) => {
  const bearer = { scheme: 'bearer', realm: 'https://a/t', service: 's', scope: 'r:x:pull,push' };
  const offer = 'Bearer realm="https://a/t",service=s, scope = "r:x:pull,push"';
  for (const header of [
    `${offer}, Basic realm="Registry"`,
    `Basic realm="a, Bearer realm=\\"https://b\\"", ${offer}`,
    `Negotiate, NTLM abc==, BASIC,, ${offer}`,
  ]) {
    t.deepEqual(supportedChallenges(header), [bearer, { scheme: 'basic' }], header);
  }
  t.like(supportedChallenges('bearer REALM=https://a/t?b=c')[0], { realm: 'https://a/t?b=c' });
  t.deepEqual(supportedChallenges('Bearer realm="no URL", Digest realm="https://a"'), []);
  t.deepEqual(supportedChallenges(undefined), []);
});

test('parseChallenges() round-trips any list of challenges', (t) => {
  const token = fc.stringMatching(/^[a-z][a-z0-9_-]{0,8}$/);
  const parameters = fc.uniqueArray(fc.tuple(token, fc.string()), { selector: ([name]) => name });
  const challenge = fc.record({ scheme: token, parameters });
  const quote = (value: string) => `"${value.replace(/["\\]/g, '\\$&')}"`;
  fc.assert(
    fc.property(fc.array(challenge), fc.constantFrom(',', ', ', ' ,\t'), (all, comma) => {
      const texts = all.map((each) => {
        const pairs = each.parameters.map(([name, value]) => `${name}=${quote(value)}`);
        return `${each.scheme} ${pairs.join(comma)}`;
      });
      const parsed = parseChallenges(texts.join(comma));
      t.deepEqual(
        parsed.map((each) => ({ scheme: each.scheme, parameters: [...each.parameters] })),
        all.map((each) => ({ ...each })),
      );
    }),
    RUNS,
  );
});

test('supportedChallenges() accepts malformed headers and returns only valid realms', (t) => {
  const part = fc.constantFrom(
    'Bearer ',
    'Basic',
    'realm',
    '=',
    '"',
    '\\',
    ',',
    ' ',
    'http://a',
    'é',
  );
  fc.assert(
    fc.property(fc.array(part, { maxLength: 40, size: 'max' }), (parts) => {
      const found = supportedChallenges(parts.join(''));
      t.true(found.every((each) => each.scheme === 'basic' || URL.canParse(each.realm)));
    }),
    RUNS,
  );
});

test('isForRegistry() compares the address of a login with the registry', (t) => {
  const matches = (serverAddress: string, domain: string) =>
    isForRegistry({ username: 'u', password: 'p', identityToken: '', serverAddress }, domain);
  t.true(matches('https://index.docker.io/v1/', 'docker.io'));
  t.true(matches('registry.hub.docker.com', 'docker.io'));
  t.true(matches('https://Registry.example:443/v2/', 'registry.example'));
  t.false(matches('registry.example:5000', 'registry.example:5001'));
  t.false(matches('registry.example', 'docker.io'));
});
