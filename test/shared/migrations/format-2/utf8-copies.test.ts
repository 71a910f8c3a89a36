// Checks that secrets and configs whose encoding 0.7.0 guessed keep their meaning, and that their copies stay private.

import test from 'ava';
import { parseProvider } from '../../../../manager/api/access/provider.ts';
import { redact } from '../../../../manager/api/control/reads/redact.ts';
import { secretUses } from '../../../../manager/api/control/secret-uses.ts';
import { credentialsOf } from '../../../../manager/integrations/outbound/credentials.ts';
import { apiTokenOf } from '../../../../manager/model/routes/dns-credentials.ts';
import { secretData, textData } from '../../../../manager/model/secret-data.ts';
import { utf8FilesOf, valuesActions } from '../../../../manager/model/services/stack-values.ts';
import { valueMasksOf } from '../../../../manager/model/services/value-masks.ts';
import { itemOf } from '../../../../manager/nodes/dispatcher/item-of.ts';
import { toStoreObject } from '../../../../manager/store/tables.ts';
import { backupPassphrase } from '../../../../shared/backups/backup-target.ts';
import { s3Keys } from '../../../../shared/backups/s3-keys.ts';
import { SourceAuth } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { DnsSettings } from '../../../../shared/gen/shoal/v1/dns.ts';
import { Config, Secret } from '../../../../shared/gen/shoal/v1/objects.ts';
import { StackValues } from '../../../../shared/gen/shoal/v1/releases.ts';
import { EVENT_SINK_LABEL, STACK_VALUES_LABEL } from '../../../../shared/labels/names.ts';
import { guessedText } from '../../../../shared/migrations/format-2/guessed-text.ts';
import {
  CONFIG_COPIES,
  SECRET_COPIES,
} from '../../../../shared/migrations/format-2/utf8-copies.ts';
import type { StoredObjects } from '../../../../shared/migrations/types.ts';
import { isAlertSink } from '../../../../shared/model/cluster/alert-sink.ts';
import { parseHtpasswd } from '../../../../shared/model/http/htpasswd.ts';
import { NO_VALUES, storedFile, storedText } from '../../../../shared/project/values/stored.ts';
import { GUESSED_FORMS, SUPPORTED_FORMS } from '../../../support/encodings.ts';
import { storeFixture } from '../../../support/store.ts';

const NOTHING: StoredObjects = { get: () => undefined, all: () => [], tasksOfService: () => [] };
const BCRYPT = `$2y$05$${'a'.repeat(53)}`;

const secretOf = (name: string, data: Buffer, labels = {}) =>
  Secret.fromPartial({ id: name, spec: { name, data, labels } });
const migratedSecret = (...args: Parameters<typeof secretOf>) =>
  SECRET_COPIES.convert(secretOf(...args), NOTHING);
const migratedConfig = (name: string, data: Buffer, labels = {}) =>
  CONFIG_COPIES.convert(Config.fromPartial({ id: name, spec: { name, data, labels } }), NOTHING);

for (const [form, encode] of Object.entries(GUESSED_FORMS)) {
  test(`secrets and configs in ${form} keep working`, async (t) => {
    const sink = migratedConfig(
      'chat',
      encode('{"type": "ntfy", "url-secret": "url", "username": "zoë", "password-secret": "pass"}'),
      { [EVENT_SINK_LABEL]: '' },
    );
    const { store } = await storeFixture({
      secret: [
        migratedSecret('pass', encode('café crème\n')),
        migratedSecret(
          's3',
          encode('# Zoë\n[default]\naws_access_key_id=a\naws_secret_access_key=b'),
        ),
        migratedSecret('users', encode(`# Zoë\nann:${BCRYPT}\n`)),
        migratedSecret('dns', encode('token\u00a0\n')),
      ],
      config: [sink],
    });
    const data = (name: string) => secretData(store, name) ?? new Uint8Array();
    t.is(backupPassphrase(data('pass')), 'café crème');
    t.like(s3Keys(data('s3')), { id: 'a', secret: 'b' });
    t.deepEqual(parseHtpasswd(data('users')), { ann: BCRYPT });
    t.is(apiTokenOf(store, DnsSettings.fromPartial({ secret: 'dns' })), 'token');
    const auth = SourceAuth.fromPartial({ passwordSecret: 'pass' });
    t.is(credentialsOf(auth, data).password, 'café crème');
    t.true(isAlertSink(sink));
    t.like(secretUses(store, 'url'), [{ purpose: 'an alert sink' }]);
    const provider = encode('{"issuer": "https://login.example", "client-id": "zoë"}');
    t.is(parseProvider(textData(migratedConfig('login', provider))).clientId, 'zoë');
  });
}

test('the conversion keeps the data, is idempotent, and can be reverted', (t) => {
  const before = secretOf('pass', GUESSED_FORMS['windows-1252']('café'));
  const after = SECRET_COPIES.convert(before, NOTHING);
  t.is(after.spec, before.spec);
  t.is(SECRET_COPIES.convert(after, NOTHING), after);
  t.deepEqual(Secret.decode(Secret.encode(after).finish()), after);
  t.deepEqual(SECRET_COPIES.revert?.(after), before);
});

test('data that needs no guess, or that 0.7.0 rejected, gets no copy', (t) => {
  for (const data of [
    Buffer.from('café'),
    ...Object.values(SUPPORTED_FORMS).map((encode) => encode('café')),
    Buffer.from('efe0f0eeebfc', 'hex'),
    Buffer.from('1f8b0800000000000003', 'hex'),
    Buffer.from('fffe000061000000', 'hex'),
    Buffer.alloc(0),
  ]) {
    for (const labels of [{}, { [STACK_VALUES_LABEL]: 'shop' }]) {
      const secret = secretOf('a', data, labels);
      t.is(SECRET_COPIES.convert(secret, NOTHING), secret, data.toString('hex'));
    }
  }
});

test('guessedText() reads what 0.7.0 read', (t) => {
  t.is(guessedText(Buffer.from('caf\xe9 \x80 l\x92\xe9t\xe9\r\n', 'latin1')), 'café € l’été\n');
  t.is(guessedText(Buffer.from('a: 一\n', 'utf16le')), 'a: 一\n');
  t.is(guessedText(Buffer.from('a: 一\n', 'utf16le').swap16()), 'a: 一\n');
});

test('a certificate and its key are found in any mix of encodings', (t) => {
  const [certificate, key] = ['-----BEGIN CERTIFICATE-----\n', '-----BEGIN PRIVATE KEY-----\n'];
  const data = Buffer.concat([Buffer.from(certificate), Buffer.from(`\uFEFF${key}`, 'utf16le')]);
  t.is(textData(migratedSecret('tls', data)).toString(), certificate + key);
});

test('neither clients nor nodes receive a copy', async (t) => {
  const data = GUESSED_FORMS['windows-1252']('café');
  const [secret, config] = [migratedSecret('a', data), migratedConfig('b', data)];
  const { store } = await storeFixture({ secret: [secret], config: [config] });
  for (const [kind, file] of [['secret', secret] as const, ['config', config] as const]) {
    t.truthy(store.get(kind, file.id)?.utf8Copy);
    t.like(redact(toStoreObject(kind, file)).kind, { value: { utf8Copy: undefined } });
    const item = itemOf(store, { kind, first: file.id, second: '' });
    t.like(item, { value: { utf8Copy: undefined, spec: { data } } });
  }
});

test('a stored env file keeps its copy until it is replaced, and its values are masked', async (t) => {
  const old = GUESSED_FORMS['UTF-16LE without a mark']('PASSWORD=crème\n');
  const values = StackValues.fromPartial({ files: { 'a.env': old, 'b.env': Buffer.from('B=1') } });
  const data = Buffer.from(StackValues.encode(values).finish());
  const { store, writer } = await storeFixture({
    secret: [migratedSecret('shop_shoal.values', data, { [STACK_VALUES_LABEL]: 'shop' })],
  });
  await writer.write(valuesActions(store, 'shop', { ...values, variables: { A: '1' } }));
  const copies = utf8FilesOf(store, 'shop');
  t.deepEqual(copies, { 'a.env': Buffer.from('PASSWORD=crème\n') });
  t.is(valueMasksOf(store, 'shop')?.log('with crème'), 'with ***');

  const fromOldLeader = { ...NO_VALUES, Files: { 'a.env': old.toString('base64') } };
  const Utf8Files = { 'a.env': copies['a.env']?.toString('base64') ?? '' };
  for (const stored of [fromOldLeader, { ...fromOldLeader, Utf8Files }]) {
    t.is(storedText(stored, '/shop', '/shop/a.env'), 'PASSWORD=crème\n');
    t.deepEqual(storedFile(stored, '/shop', '/shop/a.env'), new Uint8Array(old));
  }
  t.throws(() => storedText({ ...fromOldLeader, Utf8Files: {} }, '/shop', '/shop/a.env'), {
    message: 'the stored file a.env is not UTF-8 text: save it as UTF-8',
  });

  await writer.write(
    valuesActions(store, 'shop', { ...values, files: { 'a.env': Buffer.from('PASSWORD=new') } }),
  );
  t.deepEqual(utf8FilesOf(store, 'shop'), {});
});
