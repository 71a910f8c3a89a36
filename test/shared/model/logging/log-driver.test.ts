import test from 'ava';
import type { LogDriverName } from '../../../../shared/model/logging/log-driver.ts';
import { checkLogDriver, logRetention } from '../../../../shared/model/logging/log-driver.ts';
import { eventPattern } from '../../../../shared/model/logging/log-event-pattern.ts';
import { logNumber } from '../../../../shared/model/logging/log-number.ts';
import type { Pattern } from '../../../../shared/text/pattern.ts';
import fc from '../../../support/properties.ts';

const refusal = (name: string, options: Record<string, string> = {}) => {
  try {
    checkLogDriver('TaskSpec', { name, options });
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
};

test('the json-file, local and none drivers are accepted with their options', (t) => {
  for (const name of ['', 'json-file', 'local', 'none']) t.is(refusal(name), undefined);
  t.is(refusal('local', { 'max-size': '5m', 'max-file': '2', compress: 'false' }), undefined);
  t.is(refusal('none', { anything: 'goes' }), undefined);
});

test('unknown drivers and unsupported options of the local driver are rejected by name', (t) => {
  t.is(
    refusal('etwlogs'),
    'TaskSpec: log driver "etwlogs" is not supported yet: use json-file, local, none, journald, syslog, gelf, fluentd, splunk, awslogs or gcplogs',
  );
  t.is(
    refusal('local', { 'syslog-address': 'x' }),
    "TaskSpec: unknown log opt 'syslog-address' for log driver local",
  );
  t.is(
    refusal('local', { 'max-size': 'big' }),
    'TaskSpec: invalid value for max-size: "big": use for example 10m',
  );
});

test('every log driver supports compression and non-blocking mode, as in Docker', (t) => {
  const kept = (driver: LogDriverName, options = {}) => {
    const { logCompress, logBufferBytes } = logRetention(driver, options);
    return [logCompress, logBufferBytes];
  };
  t.deepEqual(kept('json-file'), [undefined, undefined]);
  t.deepEqual(kept('syslog', { 'cache-compress': 'true' }), [true, undefined]);
  t.deepEqual(kept('local'), [true, undefined]);
  t.deepEqual(kept('json-file', { compress: 'true' }), [true, undefined]);
  t.deepEqual(kept('local', { compress: 'false' }), [undefined, undefined]);
  t.deepEqual(kept('json-file', { mode: 'non-blocking' }), [undefined, 1024 ** 2]);
  const options = { mode: 'non-blocking', 'max-buffer-size': '4m' };
  t.deepEqual(kept('journald', options), [undefined, 4 * 1024 ** 2]);
  t.deepEqual(kept('none', options), [undefined, undefined]);
  for (const name of ['', 'json-file', 'local']) {
    t.is(refusal(name, options), undefined);
    t.regex(refusal(name, { mode: 'fast' }) ?? '', /logging mode not supported: fast/);
    t.regex(refusal(name, { 'max-buffer-size': '4m' }) ?? '', /only supported with 'mode=non-bl/);
    t.regex(refusal(name, { compress: 'yes' }) ?? '', /invalid value for compress: "yes"/);
  }
});

test('logNumber() parses sizes with units', (t) => {
  t.deepEqual(
    ['10', '1k', '2M', '3gb', '4t', '-1', ''].map((value) => logNumber('max-size', value)),
    [10, 1024, 2 * 1024 ** 2, 3 * 1024 ** 3, 4 * 1024 ** 4, undefined, undefined],
  );
});

test("remote log drivers accept their own options and reject invalid ones with Docker's messages", (t) => {
  const taken: [string, Record<string, string>][] = [
    [
      'journald',
      { tag: '{{.Name}}', labels: 'a,b', mode: 'non-blocking', 'max-buffer-size': '4m' },
    ],
    ['syslog', {}],
    ['splunk', { 'splunk-index': 'main', 'splunk-verify-connection': 'false' }],
    ['awslogs', { 'awslogs-region': 'us-gov-west-1', 'awslogs-endpoint': 'localhost:1' }],
    ['syslog', { 'syslog-address': 'tcp+tls://logs:6514', 'syslog-facility': 'local3' }],
    ['syslog', { 'syslog-address': 'unixgram:///dev/log', 'syslog-format': 'rfc5424' }],
    ['gelf', { 'gelf-address': 'udp://10.0.0.1:12201', 'gelf-compression-type': 'zlib' }],
    ['fluentd', { 'fluentd-address': 'logs:24224', 'fluentd-async': 'true' }],
    ['fluentd', { 'fluentd-retry-wait': '1s', 'cache-max-size': '5m' }],
  ];
  for (const [name, options] of taken) t.is(refusal(name, options), undefined, name);
  const refused: [string, Record<string, string>, RegExp][] = [
    ['syslog', { 'gelf-address': 'x' }, /unknown log opt 'gelf-address' for syslog log driver/],
    ['syslog', { 'syslog-address': 'logs' }, /should be in form proto:\/\/address, got logs/],
    ['syslog', { 'syslog-address': 'http://logs' }, /unsupported scheme: 'http'/],
    ['syslog', { 'syslog-facility': 'mine' }, /invalid syslog facility/],
    ['syslog', { 'syslog-format': 'json' }, /invalid syslog format/],
    ['splunk', { 'splunk-url': 'https://me:word@localhost' }, /for splunk-url: use https/],
    ['splunk', { 'splunk-token': 'word\r' }, /for splunk-token: remove line breaks/],
    ['splunk', { 'splunk-format': 'xml' }, /use inline, json or raw/],
    ['awslogs', { 'awslogs-region': 'localhost/' }, /for example eu-west-1/],
    ['awslogs', { 'awslogs-credentials-endpoint': 'localhost' }, /use a path/],
    [
      'awslogs',
      { 'awslogs-datetime-format': '%Y', 'awslogs-multiline-pattern': 'a' },
      /are mutually exclusive/,
    ],
    ['awslogs', { 'awslogs-datetime-format': '%q' }, /%q is not supported/],
    ['awslogs', { 'awslogs-multiline-pattern': '(' }, /not a regular expression/],
    ['gcplogs', { 'gcp-zone': 'a' }, /unknown log opt 'gcp-zone'/],
    ['gelf', {}, /gelf-address is a required parameter/],
    ['gelf', { 'gelf-address': 'udp://logs' }, /as proto:\/\/host:port/],
    [
      'fluentd',
      { 'cache-disabled': 'true' },
      /'cache-disabled' is not supported: .*cache-max-size/,
    ],
    ['journald', { mode: 'fast' }, /logging mode not supported: fast/],
    ['journald', { 'max-buffer-size': '1m' }, /only supported with 'mode=non-blocking'/],
  ];
  for (const [name, options, message] of refused) t.regex(refusal(name, options) ?? '', message);
});

test('eventPattern() parses strftime formats and Go patterns, and never throws', (t) => {
  for (const [name, given, first] of [
    ['datetime-format', '\\[%b %d, %Y %H:%M:%S%L\\]', '[May 01, 2017 19:00:01.123] a'],
    ['multiline-pattern', '(?i)\\A(?P<level>info)', 'INFO a'],
    ['multiline-pattern', '^[^[:space:]]', 'Error'],
    ['multiline-pattern', '^\\p{Lu}', 'Über'],
    // Only JavaScript has lookahead. Earlier versions stored such patterns.
    ['multiline-pattern', '(?i)\\A(?![[:space:]])', 'Error'],
  ] as const) {
    const pattern = eventPattern({ [`awslogs-${name}`]: given }) as Pattern;
    t.deepEqual(pattern([first, '  at info']), [true, false]);
  }
  const texts = fc.string({ unit: fc.constantFrom(...'%Yq\\()?i[]:*P<') });
  fc.assert(fc.property(texts, (text) => void eventPattern({ 'awslogs-datetime-format': text })));
});

test('a log size can have a fraction and a binary unit, but a file count cannot', (t) => {
  t.is(logNumber('max-size', '1.5MiB'), 1.5 * 1024 ** 2);
  t.is(logNumber('max-file', '3'), 3);
  t.is(logNumber('max-file', '1k'), 1024);
  t.is(logNumber('max-file', '1.5'), undefined);
  t.is(logNumber('cache-max-file', '1.5'), undefined);
});
