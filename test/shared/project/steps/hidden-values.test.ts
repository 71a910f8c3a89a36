import test from 'ava';
import { variableUses } from '../../../../shared/project/edit/variable-uses.ts';
import { differenceOf } from '../../../../shared/project/steps/io/difference.ts';
import { stackOf } from '../../../support/compose.ts';

const fileWith = (fields: string) => `{services: {a: {image: a, ${fields}}}}`;

/** Returns the diff between two versions of a file. `known` are the versions whose variables the diff receives. */
function diff(files: [string, string], values: [string, string], known = [0, 1]): string {
  const stackAt = (at: 0 | 1) => stackOf(files[at], 'shop', { V: values[at] });
  const uses = known.flatMap((at) => variableUses({ file: files[at] ?? '' }, { V: values[at] }));
  return differenceOf(stackAt(0), stackAt(1), 'shop', uses)
    .map(({ text }) => text)
    .join('\n');
}

const FILES = [
  ...[
    'command: "serve --pass $V"',
    'command: "mysql -p$V"',
    'entrypoint: [run, "--url=db://app:$V@db"]',
    'healthcheck: {test: "cli -a $V ping"}',
    'labels: {token: $V}',
    'labels: ["token.$V=1"]',
    'deploy: {labels: ["auth=user:$V"]}',
    'logging: {driver: splunk, options: {splunk-token: $V}}',
    'hostname: $V',
    'user: $V',
    'working_dir: /srv/$V',
    'volumes: ["/srv/$V:/data"]',
    'tmpfs: [/run/$V]',
    'dns_search: [$V]',
    'pre_start: [{command: "migrate $V"}]',
    'pre_stop: [{command: "drain $V"}]',
    'pre_stop: [{command: drain, environment: {A: $V}}]',
    'environment: {A: $V}',
    'x-http: {host: a.test, port: 80, request-headers: {X-Token: $V}}',
  ].map(fileWith),
  '{services: {a: {image: a, volumes: ["v:/v"]}}, volumes: {v: {driver_opts: {type: cifs, device: //nas/a, o: "user=a,pass=$V"}}}}',
];

for (const file of FILES) {
  test(`a diff hides a variable's value, and shows that it has changed: ${file}`, (t) => {
    for (const values of [
      ['zq1', 'zq2'],
      ['zq-long-password-1', 'zq-long-password-2'],
    ] as [string, string][]) {
      const text = diff([file, file], values);
      t.notRegex(text, /zq/);
      t.regex(text, /old value.*new value/s);
      t.is(diff([file, file], [values[0], values[0]]), '');
      t.notRegex(diff([fileWith('init: true'), file], values), /zq/);
      t.notRegex(diff([file, fileWith('init: true')], values), /zq/);
      if (!file.includes('token.$V')) t.notRegex(diff([file, file], values, [1]), /zq/);
    }
  });
}

test('a diff hides a value that has dollar signs, or that a command splits into arguments', (t) => {
  const file = fileWith('command: "serve $V", labels: {token: $V}');
  for (const value of ['zq$zq', 'zqa zqb', 'zqa "zq b"'])
    t.notRegex(diff([file, file], ['other', value]), /zq/, value);
});

test('a diff hides a value from which a command removes quotes, backslashes or an operator', (t) => {
  const values = [
    'zq&zq',
    'zq;a',
    'zq|a',
    'zq<a',
    'zq\\a',
    'zq\\nzq',
    'zq"a"b',
    "zq'a'b",
    'zq\\a&b',
  ];
  for (const command of ['serve $V', 'serve -p$V', 'serve \\"$V\\"', "serve '$V'"])
    for (const value of values) {
      const file = fileWith(`command: "${command}"`);
      t.notRegex(diff([file, file], ['other', value]), /zq/, `${command} with ${value}`);
    }
});

test('a diff hides a value that a label stores trimmed, split or as JSON', (t) => {
  for (const fields of [
    'pre_stop: [{command: "drain $V"}]',
    'pre_stop: [{command: drain, environment: {A: $V}}]',
    'x-http: {host: a.test, port: 80, request-headers: {X-Token: $V}}',
  ])
    for (const value of ['zq"a"zq', "zq'a'zq", 'zq\\azq', 'zqa zqb', 'zq&zq', ' zq-token ']) {
      const file = fileWith(fields);
      t.notRegex(diff([file, file], ['other', value]), /zq/, `${fields} with ${value}`);
    }
});

test('the error for an unclosed quote in a command does not show the value', (t) => {
  t.throws(() => stackOf(fileWith('command: "serve $V"'), 'shop', { V: "zq'zq" }), {
    message: /expected a command with a closing '$/,
  });
});

test('a diff shows a text that only equals a short value, and the images and ports', (t) => {
  const fileOf = (more: string) =>
    `{services: {a: {image: "a:$V", ports: ["$V:80"], command: "serve -w $V --port 8081", ${more}}}}`;
  const text = diff([fileOf('init: true'), fileOf('labels: {size: "81"}')], ['80', '81']);
  t.regex(text, /image: a:81.*\(new value of V\).*"8081".*size: "81".*81:80/s);
});
