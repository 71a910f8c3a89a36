import test from 'ava';
import { fluentdEncoder } from '../../../../agent/containers/log-drivers/fluentd.ts';
import { gelfEncoder } from '../../../../agent/containers/log-drivers/gelf.ts';
import { journaldEncoder } from '../../../../agent/containers/log-drivers/journald.ts';
import { LineParts } from '../../../../agent/containers/log-drivers/line-parts.ts';
import { detailsOf, originOf } from '../../../../agent/containers/log-drivers/origin.ts';
import { syslogEncoder } from '../../../../agent/containers/log-drivers/syslog.ts';
import type { LogLine } from '../../../../agent/containers/runtime/types.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const ID = 'ab'.repeat(32);
const config = containerConfig('serve', {
  id: ID,
  name: 'web',
  image: 'web:1',
  labels: { team: 'a', 'com.example.zone': 'z', other: 'no' },
  env: ['STAGE=prod', 'SECRET=no'],
  logOptions: {
    tag: '{{.ImageName}}/{{.Name}}/{{.ID}}',
    labels: 'team',
    'labels-regex': '^com\\.',
    env: 'STAGE',
  },
});
const origin = originOf(config, 'h1');
const line = (text: string, fields: Partial<LogLine> = {}): LogLine => ({
  stream: 1,
  at: '2026-12-02T01:02:03.123456789Z',
  data: Buffer.from(text),
  partial: false,
  ...fields,
});
const texts = (packets: readonly Uint8Array[]) =>
  packets.map((each) => Buffer.from(each).toString());

test("a log's origin includes its tag, labels and environment variables", (t) => {
  t.is(origin.tag, 'web:1/web/abababababab');
  t.deepEqual(origin.extra, { team: 'a', 'com.example.zone': 'z', STAGE: 'prod' });
  t.is(originOf({ ...config, logOptions: {} }, 'h1').tag, ID.slice(0, 12));
  t.is(
    detailsOf(config, 'h1'),
    'STAGE=prod,com.example.zone=z,tag=web%3A1%2Fweb%2Fabababababab,team=a',
  );
  t.is(detailsOf({ ...config, logOptions: {} }, 'h1'), '');
  t.throws(() => originOf({ ...config, logOptions: { tag: '{{.Nothing}}' } }, 'h1'));
});

test('the syslog encoder supports each format and frames messages for the transport', (t) => {
  const plain = { ...origin, tag: 'web' };
  const encode = (format: string, framing: 'packet' | 'line' | 'length', stream: 1 | 2 = 1) =>
    texts(
      syslogEncoder(plain, { facility: '', format, framing, pid: 7 })(line('hi', { stream })),
    )[0];
  t.is(encode('rfc5424', 'packet'), '<30>1 2026-12-02T01:02:03Z h1 web 7 web - hi');
  t.is(encode('rfc5424micro', 'line', 2), '<27>1 2026-12-02T01:02:03.123456Z h1 web 7 web - hi\n');
  t.regex(encode('rfc3164', 'packet') ?? '', /^<30>Dec {2}\d \d\d:\d\d:03 h1 web\[7\]: hi$/);
  t.regex(encode('', 'packet') ?? '', /^<30>Dec {2}\d \d\d:\d\d:03 web\[7\]: hi$/);
  t.deepEqual(
    syslogEncoder(plain, { facility: '', format: '', framing: 'line', pid: 7 })(line('')),
    [],
  );
  t.is(encode('rfc5424', 'length'), '45 <30>1 2026-12-02T01:02:03Z h1 web 7 web - hi\n');
});

test('the GELF encoder writes one JSON object per line and chunks oversized packets', (t) => {
  const options = { compress: (data: Uint8Array) => data, random: new SeededRandom(1) };
  const [message = ''] = texts(gelfEncoder(origin, { ...options, transport: 'tcp' })(line('hi')));
  t.is(message.at(-1), '\0');
  t.like(JSON.parse(message.slice(0, -1)), {
    version: '1.1',
    host: 'h1',
    short_message: 'hi',
    level: 6,
    timestamp: Date.parse('2026-12-02T01:02:03.123Z') / 1_000,
    _container_id: ID,
    _container_name: 'web',
    _tag: origin.tag,
    _team: 'a',
  });
  const udp = gelfEncoder(origin, { ...options, transport: 'udp' });
  t.deepEqual(udp(line('')), []);
  const chunks = udp(line('x'.repeat(4_000)));
  t.is(chunks.length, 4);
  const ids = chunks.map((chunk) => Buffer.from(chunk.subarray(0, 10)).toString('hex'));
  t.is(new Set(ids).size, 1);
  t.deepEqual(
    chunks.map((chunk) => [...chunk.subarray(10, 12)]),
    [
      [0, 4],
      [1, 4],
      [2, 4],
      [3, 4],
    ],
  );
  const whole = Buffer.concat(chunks.map((chunk) => chunk.subarray(12)));
  t.is(JSON.parse(String(whole)).short_message.length, 4_000);
});

test('the Fluentd encoder writes a tag, a time and a record in MessagePack', (t) => {
  const plain = { ...origin, containerId: 'id', name: 'web', tag: 'tag', extra: {} };
  const [packet = new Uint8Array()] = fluentdEncoder(plain, { subSecond: true })(line('hi'));
  const seconds = Date.parse('2026-12-02T01:02:03Z') / 1_000;
  const time = Buffer.alloc(10);
  time.writeUInt16BE(0xd700);
  time.writeUInt32BE(seconds, 2);
  time.writeUInt32BE(123_456_789, 6);
  const word = (text: string) => [0xa0 | text.length, ...Buffer.from(text)];
  const record = ['container_id', 'id', 'container_name', '/web', 'source', 'stdout', 'log', 'hi'];
  t.deepEqual([...packet], [0x93, ...word('tag'), ...time, 0x84, ...record.flatMap(word)]);
  const [long = new Uint8Array()] = fluentdEncoder(plain, { subSecond: false })(
    line('x'.repeat(300), { partial: true }),
  );
  t.is(long[5], 0xce);
  t.deepEqual([...long.subarray(-303, -300)], [0xda, 1, 44]);
});

test('the journald encoder adds a length prefix to fields that contain newlines', (t) => {
  const text = texts(journaldEncoder(origin)(line('a\nb', { stream: 2 })))[0] ?? '';
  for (const field of [
    'CONTAINER_NAME=web',
    'COM_EXAMPLE_ZONE=z',
    'PRIORITY=3',
    `CONTAINER_ID_FULL=${ID}`,
  ]) {
    t.true(text.includes(`${field}\n`), field);
  }
  t.true(text.endsWith('MESSAGE\n\x03\0\0\0\0\0\0\0a\nb\n'));
});

const tagOf = (tag: string) =>
  originOf({ ...config, entrypoint: ['run'], cmd: ['-a', 'b'], logOptions: { tag } }, 'h1').tag;

for (const [tag, expected] of [
  ['{{join (split .ImageName ":") "_"}}', 'web_1'],
  ['{{join "-" .Name .DaemonName}}', 'web-docker'],
  ['{{index (split .ImageName ":") 1}} {{len (split "äb" "")}}', '1 2'],
  ['{{slice (split "a.b.c" ".") 1}}', '[b c]'],
  ['{{.Name | upper}} {{lower "AÄ"}} {{upper "ßä"}}', 'WEB aä ßÄ'],
  ['{{title "my-web_app v2.x é"}}', 'My-Web_app V2.X É'],
  ['[{{pad .Name 1 2}}{{pad "" 1 2}}]', '[ web  ]'],
  ['{{truncate .FullID 3}} {{truncate .Name 9}}', 'aba web'],
  ['{{json .ContainerArgs}} {{json "<"}}', '["-a","b"] "<"'],
  ['{{json .ContainerLabels}}', '{"com.example.zone":"z","other":"no","team":"a"}'],
  ['{{.ContainerLabels.no}} {{or .ContainerLabels.no "x"}}', '<no value> x'],
  ['{{.Hostname}}: {{.Command}}, {{.ContainerEntrypoint}}', 'h1: run -a b, run'],
  [
    '{{range .ContainerEnv}}{{with split . "="}}{{if eq (index . 0) "STAGE"}}{{index . 1}}{{end}}{{end}}{{end}}',
    'prod',
  ],
] as const) {
  test(`the log tag ${tag} expands to ${expected}`, (t) => t.is(tagOf(tag), expected));
}

for (const [tag, message] of [
  ['{{truncate .Name -1}}', /not between 0 and/],
  ['{{pad .Name 999999999 0}}', /not between 0 and/],
  ['{{pad .Name "1" 0}}', /expected an int/],
  ['{{split .Name}}', /expected a string/],
  ['{{index .ContainerArgs 2}}', /out of range/],
  ['{{$s := pad "x" 9999 0}}{{join (split $s "") $s}}', /too long/],
] as const) {
  test(`the log tag ${tag} is rejected`, (t) => void t.throws(() => tagOf(tag), { message }));
}

test('the parts of a line share an ID and a timestamp, separately for each stream', (t) => {
  const parts = new LineParts(new SeededRandom(1));
  const marked = [
    line('a', { partial: true, at: '1' }),
    line('b', { stream: 2, at: '2' }),
    line('c', { partial: true, at: '3' }),
    line('d', { at: '4' }),
    line('e', { isOpen: true, at: '5' }),
    line('f', { at: '6' }),
  ].map((each) => parts.mark(each));
  const ids = [...new Set(marked.flatMap(({ part }) => part?.id ?? []))];
  t.deepEqual(
    marked.map(({ at, part }) =>
      part ? [at, ids.indexOf(part.id), part.ordinal, part.isLast] : at,
    ),
    [['1', 0, 1, false], '2', ['1', 0, 2, false], ['1', 0, 3, true], ['5', 1, 1, false], '6'],
  );
});

test('Fluentd and the journal get the fields for reassembling a line', (t) => {
  for (const isLast of [false, true]) {
    const message = { ...line('x'), part: { id: 'p1', ordinal: 2, isLast } };
    const [record = ''] = texts(fluentdEncoder(origin, { subSecond: false })(message));
    const fields = `partial_message.true.partial_id.p1.partial_ordinal.2.partial_last.${isLast}`;
    t.regex(record, new RegExp(fields));
    const [entry = ''] = texts(journaldEncoder(origin)(message));
    t.deepEqual(entry.match(/(?<=CONTAINER_PARTIAL_).*/g), [
      'ID=p1',
      'ORDINAL=2',
      `LAST=${isLast}`,
      ...(isLast ? [] : ['MESSAGE=true']),
    ]);
  }
});

test("env-regex has Go's syntax, and a stored JavaScript pattern works within a time limit", (t) => {
  const selected = (pattern: string, ...env: string[]) =>
    Object.keys(originOf({ ...config, env, logOptions: { 'env-regex': pattern } }, 'h1').extra);
  const nearMatch = `${'A'.repeat(80)}2=x`;
  t.deepEqual(selected('(?i)^stage\\z', 'STAGE=1', 'STAGES=2'), ['STAGE']);
  t.deepEqual(selected('^([A-Z]+_?)+$', nearMatch, 'STAGE=1'), ['STAGE']);
  t.deepEqual(selected('^(?!SECRET)', 'SECRET=1', 'STAGE=1'), ['STAGE']);
  t.deepEqual(selected('^(?!SECRET)([A-Z]+_?)+$', nearMatch), []);
  t.deepEqual(selected('(', 'STAGE=1'), []);
});
