import test from 'ava';
import { parseSink } from '../../../../manager/integrations/events/settings.ts';
import { StoreObject } from '../../../../shared/gen/shoal/v1/objects.ts';
import { EVENT_SINK_LABEL } from '../../../../shared/labels/names.ts';
import { controlFixture } from '../../../support/control.ts';

const parse = (value: unknown) => parseSink(Buffer.from(JSON.stringify(value)));

test('parseSink() fills in defaults', (t) => {
  t.deepEqual(parse({ type: 'redis', url: 'redis:6379' }).target, {
    kind: 'redis',
    url: 'redis:6379',
    stream: 'shoal:events',
    maxLength: 100_000,
  });
  const webhook = parse({
    type: 'webhook',
    url: 'https://a/b',
    'signature-secret': 'key',
    events: ['alert'],
  });
  t.deepEqual(webhook.target, { kind: 'webhook', url: 'https://a/b', signatureSecret: 'key' });
  t.deepEqual([webhook.events, webhook.pendingSeconds], [['alert'], 60]);
  t.deepEqual(webhook.filter, { minSeverity: 'warning', previews: false, deployments: false });
});

test('parseSink() names the invalid key', (t) => {
  const nats = { type: 'nats', url: 'nats://n' };
  const email = { type: 'email', url: 'smtp://mail', from: 'a@b', to: ['c@d'] };
  const login = { username: 'a', 'password-secret': 'p' };
  const cases: readonly (readonly [unknown, RegExp])[] = [
    [[], /must be a JSON object/],
    [{}, /type: use "webhook"/],
    [{ type: 'nats' }, /url: is required/],
    [{ type: 'webhook', url: 'ftp://a' }, /"ftp:\/\/a" is not a valid URL/],
    [
      { type: 'webhook', url: 'http://me:hunter2@a/' },
      /^the URL must not contain a user name or password/,
    ],
    [{ ...nats, stream: 'x' }, /stream: unknown key for a nats sink: use type, url/],
    [{ ...nats, subject: 'a.>' }, /subject: must be dot-separated words/],
    [{ ...nats, events: ['task'] }, /events: must be a list of service/],
    [{ ...nats, events: 'alert' }, /events: must be a list of service/],
    [{ ...nats, 'pending-seconds': 0 }, /pending-seconds: must be a positive integer/],
    [{ ...nats, 'min-severity': 'high' }, /min-severity: must be one of critical, warning, info/],
    [{ ...email, deployments: 'yes' }, /deployments: must be true or false/],
    [{ ...email, previews: 'yes' }, /previews: must be true or false/],
    [
      { type: 'heartbeat', 'url-secret': 'https://a/b' },
      /url-secret: must be the name of a secret/,
    ],
    [{ type: 'heartbeat', 'url-secret': 'u', previews: true }, /previews: unknown key/],
    [{ ...nats, username: 5 }, /username: must be a string/],
    [{ type: 'redis', url: 'r', 'max-length': 1.5 }, /max-length: must be a positive integer/],
    [{ type: 'slack', url: 'https://a/b' }, /url: unknown key for a slack sink/],
    [
      { type: 'discord', 'url-secret': 'https://a/b' },
      /url-secret: must be the name of a secret that holds the URL$/,
    ],
    [{ type: 'ntfy', 'url-secret': 'u', ...login, 'token-secret': 't' }, /cannot be combined/],
    [{ ...email, url: 'smtp://mail:465' }, /port 465 .* use smtps:\/\/mail:465$/],
    [{ ...email, url: 'smtp://a:hunter2@mail' }, /^invalid mail server: (?!.*hunter2)/],
    [{ ...email, url: 'smtp+insecure://mail', ...login }, /a password requires TLS/],
    [{ ...email, username: 'a' }, /must be set together with password-secret/],
    [{ ...email, from: 'a@b\r\nBcc: e@f' }, /from: must be an address/],
    [{ ...email, to: ['c@d, e@f'] }, /to: must be a list of 1 to 100 addresses/],
    [{ ...email, to: 'c@d' }, /to: must be a list/],
  ];
  for (const [value, message] of cases)
    t.throws(() => parse(value), { message }, JSON.stringify(value));
  t.throws(() => parseSink(Buffer.from('type: nats')), { message: /not valid JSON/ });
});

test('config data is validated as a sink only if the config has the sink label', async (t) => {
  const { create } = await controlFixture();
  const config = (labels: Record<string, string>, data: string) =>
    create(
      StoreObject.fromPartial({
        kind: { $case: 'config', value: { spec: { name: 'c', labels, data: Buffer.from(data) } } },
      }),
    );
  await t.throwsAsync(config({ [EVENT_SINK_LABEL]: '' }, '{}'), { message: /event sink: type/ });
  await t.notThrowsAsync(config({}, '{}'));
});
