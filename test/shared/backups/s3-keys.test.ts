import test from 'ava';
import { s3Keys } from '../../../shared/backups/s3-keys.ts';
import fc from '../../support/properties.ts';

const OWN = 'aws_access_key_id = OWN\naws_secret_access_key = a/b+c=\n';
const WORK = 'aws_access_key_id = WORK\naws_secret_access_key = w\naws_session_token = t==\n';
const own = { id: 'OWN', secret: 'a/b+c=', sessionToken: '' };
const work = { id: 'WORK', secret: 'w', sessionToken: 't==' };

const FILES: readonly [title: string, text: string, profile: string, keys: typeof own][] = [
  ['[default] before another profile', `[default]\n${OWN}\n[work]\n${WORK}`, '', own],
  ['[default] after another profile', `[work]\n${WORK}\n[default]\n${OWN}`, '', own],
  ['a selected profile', `[default]\n${OWN}[work]\n${WORK}`, 'work', work],
  ['a profile of a config file', `[default]\n${OWN}[profile  work]\n${WORK}`, 'work', work],
  ['the only profile', `[work]\n${WORK}`, '', work],
  ['settings without a section', OWN, '', own],
  ['settings before the first section', `${OWN}[work]\n${WORK}`, '', own],
  ['a BOM and CRLF', `\uFEFF[default]\n${OWN}`.replaceAll('\n', '\r\n'), '', own],
  [
    'comments',
    '# keys\n[ default ] ; mine\naws_access_key_id = OWN # new\n;aws_access_key_id = OLD\naws_secret_access_key: #a;b',
    '',
    { ...own, secret: '#a;b' },
  ],
  [
    'shell exports',
    'export AWS_ACCESS_KEY_ID="WORK"\nexport AWS_SECRET_ACCESS_KEY=\'w\'\nexport AWS_SESSION_TOKEN=t==',
    '',
    work,
  ],
  ['a malformed header after [default]', `[default]\n${OWN}[work\n${WORK}`, '', own],
];
for (const [title, text, profile, keys] of FILES) {
  test(`s3Keys() reads ${title}`, (t) => {
    t.deepEqual(s3Keys(Buffer.from(text), profile), keys);
  });
}

test('s3Keys() requires the choice of one of several profiles', (t) => {
  const data = Buffer.from(`[work]\n${WORK}[home]\n${OWN}`);
  t.throws(() => s3Keys(data), { message: /choose a profile with --profile/ });
});

test('s3Keys() never substitutes other keys for a selected profile', (t) => {
  for (const text of ['ID:KEY', `[default]\n${OWN}`, `[default]\n${OWN}[work]\nrole_arn = x`]) {
    t.throws(() => s3Keys(Buffer.from(text), 'work'), { message: /no profile "work"/ });
  }
});

test('s3Keys() finds a profile after any other text', (t) => {
  fc.assert(
    fc.property(fc.array(fc.string()), (noise) => {
      const text = [...noise, '[mine]', OWN, '[next]', WORK].join('\n');
      t.deepEqual(s3Keys(Buffer.from(text), 'mine'), own);
    }),
  );
});
