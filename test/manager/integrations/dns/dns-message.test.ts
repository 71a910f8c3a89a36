import test from 'ava';
import {
  parseResponse,
  record,
  sign,
  update,
} from '../../../../manager/integrations/dns/io/dns-message.ts';
import { parseTsigKey } from '../../../../manager/model/routes/dns-credentials.ts';
import fc from '../../../support/properties.ts';

const KEY = { name: 'shoal.example.com', algorithm: 'hmac-sha256', secret: 'c2VjcmV0/w==' };

test('a damaged or reflected message never throws, and is never authentic', (t) => {
  const changes = [record('www.example.com', ['A', 'IN'], 60, '192.0.2.1')];
  const { signed, mac } = sign(update(1, 'example.com', [], changes), KEY, 0);
  t.like(parseResponse(signed, KEY, mac), { code: 'NOERROR', isAuthentic: false });
  const edits = fc.array(fc.tuple(fc.nat(signed.length - 1), fc.nat(255)), { maxLength: 4 });
  fc.assert(
    fc.property(edits, fc.option(fc.nat(signed.length), { freq: 2 }), (bytes, length) => {
      const damaged = Buffer.from(signed);
      for (const [at, value] of bytes) damaged[at] = value;
      return !parseResponse(damaged.subarray(0, length ?? undefined), KEY, mac)?.isAuthentic;
    }),
    { numRuns: 3_000 },
  );
});

const { name, algorithm, secret } = KEY;
const KEY_FILES = {
  'nsupdate -y': `${algorithm}:${name}:${secret}`,
  'upper case, a final dot and CRLF': `HMAC-SHA256:${name}.:${secret}\r\n`,
  'tsig-keygen': `key "${name}" {\n\talgorithm ${algorithm};\n\tsecret "${secret}";\n};\n`,
  keymgr: `# ${algorithm}:${name}:${secret}\nkey:\n  - id: ${name}\n    algorithm: ${algorithm}\n    secret: ${secret}\n`,
};
for (const [title, text] of Object.entries(KEY_FILES))
  test(`a TSIG key is read: ${title}`, (t) => t.deepEqual(parseTsigKey(text), KEY));

test('anything else is no key', (t) => {
  for (const text of ['', secret, `hmac-md5:${name}:${secret}`, `${algorithm}:${name}:not base64`])
    t.is(parseTsigKey(text), undefined, text);
  fc.assert(fc.property(fc.string(), (text) => parseTsigKey(text) === undefined));
});
