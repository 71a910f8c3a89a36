import test from 'ava';
import {
  composeMessage,
  type Notice,
} from '../../../../../manager/integrations/events/messages/message.ts';
import {
  MAX_BODY_BYTES,
  parseServiceUrl,
  requestOf,
  secretPartsOf,
} from '../../../../../manager/integrations/events/messages/services.ts';
import { Alert } from '../../../../../shared/gen/shoal/v1/objects.ts';
import fc from '../../../../support/properties.ts';
import { discordText, slackText } from '../support/chat-rules.ts';
import { hostileReport, ORIGIN } from '../support/hostile-text.ts';

function notice(
  change: Notice['change'],
  kind: string,
  name: string,
  message = 'it failed',
): Notice {
  const meta = { createdAtMs: Date.UTC(2026, 4, 4, 10) };
  const details = { severity: kind === 'node-down' ? 'critical' : 'warning', remedy: 'repair it' };
  const alert = {
    id: `${kind}/${name}`,
    kind,
    subjectId: name,
    subjectName: name,
    message,
    meta,
    details,
  };
  return { change, alert: Alert.fromPartial(alert), atMs: meta.createdAtMs + 90_000 };
}

const compose = (notices: readonly Notice[], hasGap = false) =>
  composeMessage({ notices, hasGap }, ORIGIN, MAX_BODY_BYTES.discord);

test('composeMessage() describes the beginning and the end of an alert of any kind', (t) => {
  t.deepEqual(compose([notice('begin', 'release-failed', 'shop', 'step 1:\n  exit code 3')]), {
    status: 'alert',
    title: 'Release failed: shop',
    body: 'ALERT Release failed: shop\nProblem: step 1: exit code 3\nSince 2026-05-04 10:00:00 UTC\nSeverity: warning\nWhat to do: repair it\n\nShoal cluster c1, sink ops',
  });
  t.deepEqual(compose([notice('end', 'quorum-at-risk', ORIGIN.clusterId)]), {
    status: 'resolved',
    title: 'Resolved: Quorum at risk',
    body: 'RESOLVED Quorum at risk\nProblem was: it failed\nFrom 2026-05-04 10:00:00 UTC to 2026-05-04 10:01:30 UTC\n\nShoal cluster c1, sink ops',
  });
});

test('composeMessage() reports a flapping alert once, with its latest state', (t) => {
  const changes = ['begin', 'end', 'begin', 'end', 'begin'] as const;
  const { title, body } = compose(changes.map((change) => notice(change, 'node-down', 'h2')));
  t.is(title, 'Node down: h2');
  t.regex(body, /^ALERT Node down: h2\n.*\nSince .* \(began 3 times\)\nSeverity: critical\n/);
});

test('composeMessage() lists a storm by kind, with the critical alerts first', (t) => {
  const { title, body } = compose([
    notice('end', 'crash-loop', 'api'),
    ...Array.from({ length: 500 }, (_, i) => notice('begin', 'task-pending', `web${i}`)),
    notice('begin', 'node-down', 'h2', 'heartbeat failure'),
  ]);
  t.is(title, '501 alerts, 1 resolved');
  const [, names = '', more] =
    /\nALERT Task pending \(500\): (.*), and (\d+) more\n/.exec(body) ?? [];
  t.is(names.split(', ').length + Number(more), 500);
  t.regex(
    body,
    /^ALERT Node down \(1\): h2\nFirst problem: heartbeat failure\n.*\nRESOLVED Crash loop \(1\): api\n/,
  );
});

test('composeMessage() reports a gap even if no alert is active', (t) => {
  t.like(compose([], true), { status: 'info', title: 'Alerts may have been missed' });
  t.regex(
    compose([notice('active', 'node-down', 'h2')], true).body,
    /^Alerts may have .*\n\nALERT Node down/,
  );
});

test("composeMessage() keeps its size limit, and users' text cannot start a line or change the title's syntax", (t) => {
  const ownLine =
    /^(ALERT |RESOLVED |MUTED |Severity: |What to do: |The problem continues|Problem|First problem: |Since |From |Alerts may |Shoal cluster |and \d+ more$|$)/;
  fc.assert(
    fc.property(
      hostileReport,
      fc.constantFrom(...Object.values(MAX_BODY_BYTES)),
      (report, maxBytes) => {
        const { title, body } = composeMessage(report, ORIGIN, maxBytes);
        t.regex(title, /^[\w .,:-]{1,150}$/);
        t.true(Buffer.byteLength(body) <= maxBytes);
        t.notRegex(body, /(?!\n)[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/u);
        const lines = body.split('\n');
        t.deepEqual(
          // The size limit can end the text within one of Shoal's own labels.
          lines.filter(
            (line, at) =>
              !ownLine.test(line) && !(at === lines.length - 3 && /^[A-Za-z :]{0,21}…$/.test(line)),
          ),
          [],
        );
        if (report.notices.length === 1)
          t.is(lines.filter((line) => /^(ALERT|RESOLVED|MUTED)/.test(line)).length, 1);
      },
    ),
  );
});

for (const [service, textOf] of [
  ['slack', slackText],
  ['discord', discordText],
] as const) {
  test(`users' text never becomes a mention, markup or a link preview in ${service}`, (t) => {
    fc.assert(
      fc.property(hostileReport, (report) => {
        const message = composeMessage(report, ORIGIN, MAX_BODY_BYTES[service]);
        const { json } = requestOf(service, new URL('https://chat.test/hook'), message);
        const expected = service === 'discord' ? message.body.replaceAll('`', "'") : message.body;
        t.true(textOf(JSON.stringify(json)).endsWith(`${message.title}\n${expected}`));
      }),
    );
  });
}

test("requestOf() keeps Discord's thread, and the path prefix and the query of ntfy", (t) => {
  const message = compose([], true);
  const discord = requestOf(
    'discord',
    new URL('https://chat.test/api/webhooks/1/t?thread_id=2&wait=false'),
    message,
  );
  t.is(discord.path, '/api/webhooks/1/t?thread_id=2&wait=true');
  const url = parseServiceUrl('ntfy', 'http://ntfy.test/push/my-topic/?auth=abc\n');
  t.like(requestOf('ntfy', url, message), { path: '/push/?auth=abc', json: { topic: 'my-topic' } });
  t.true(['my-topic', 'abc'].every((part) => secretPartsOf(url).includes(part)));
});

test('parseServiceUrl() rejects a URL without repeating it, and has no default server', (t) => {
  for (const [service, url] of [
    ['slack', 'http://chat.test/SECRET'],
    ['slack', 'chat.test/SECRET'],
    ['discord', 'https://ann:SECRET@chat.test/a'],
    ['discord', 'https://chat.test/SECRET\nsecond-line'],
    ['ntfy', 'SECRET'],
    ['ntfy', 'https://SECRET.test/'],
    ['ntfy', 'ftp://ntfy.test/SECRET'],
  ] as const) {
    const error = t.throws(() => parseServiceUrl(service, url), { code: 'invalid-argument' });
    t.notRegex(error?.message ?? '', /secret/i);
  }
});
