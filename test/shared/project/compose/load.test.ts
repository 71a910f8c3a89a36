import test from 'ava';
import { noteText } from '../../../../shared/project/compose/check.ts';
import { parseDotenv } from '../../../../shared/project/compose/dotenv.ts';
import { expanded } from '../../../../shared/project/compose/interpolate.ts';
import { parseYaml } from '../../../../shared/project/compose/io/yaml.ts';
import { plain } from '../../../../shared/project/compose/node.ts';
import { loadFiles } from '../../../support/compose.ts';

const parsed = (text: string) => plain(parseYaml(text, 'a.yaml'));

test('YAML scalars are parsed as the docker client parses them', (t) => {
  t.deepEqual(
    parsed('[22:22, 0440, 0x10, yes, on, true, 1_000, ~, 1.50, "7", 08, 12345678901234567890]'),
    ['22:22', 0o440, 16, 'yes', 'on', true, 1000, null, 1.5, '7', 8, '12345678901234567890'],
  );
});

test('YAML anchors are resolved, and explicit keys override keys merged with <<', (t) => {
  t.deepEqual(parsed('x: &x {a: 1, b: 2}\ny: {b: 3, <<: *x}\nz: {<<: [{a: 9}, *x]}'), {
    x: { a: 1, b: 2 },
    y: { a: 1, b: 3 },
    z: { a: 9, b: 2 },
  });
});

test('a YAML list can close on a later line, at the indentation of its key', (t) => {
  t.deepEqual(parsed('a:\n  test: [\n    x,\n  ]\n  b: {\n    c: 1\n  }\n'), {
    a: { test: ['x'], b: { c: 1 } },
  });
});

for (const [text, message] of [
  ['a: 1\nb: 2\na: 3', 'a.yaml:3: duplicate key "a": first defined on line 1'],
  ['a:\n\tb: 1', 'a.yaml:2: tabs are not allowed in indentation: use spaces'],
  ['```yaml\na: 1\n```', /^a.yaml:1: this line is a Markdown code fence/],
  ['a:\n  b:\u00a0x:1\n  c:\n    d: 1', /^a.yaml:3: not valid YAML: .*Line 2 has a no-break space/],
  ['a: *x', 'a.yaml:1: *x has no anchor &x above it'],
  ['a: 1\n---\nb: 1', /^a.yaml:3: this file must contain a single YAML document/],
  ['a: "1\nb: 2\nc: 3', /^a.yaml:2: not valid YAML: /],
  ['a: [1', /^a.yaml:1: not valid YAML: /],
  [
    Array.from({ length: 9 }, (_, i) => `a${i}: &a${i} [${`*a${i - 1},`.repeat(i && 9)}1]`).join(
      '\n',
    ),
    /^a.yaml:\d: the file is too large after expanding YAML aliases/,
  ],
] as const) {
  test(`parseYaml() reports the line of the error in ${JSON.stringify(text.slice(0, 20))}`, (t) => {
    t.throws(() => parsed(text), { message });
  });
}

const in_ = (name: string) => `\${${name}}`;
for (const [text, result] of [
  [`$A ${in_('A')} $$A $ 5$`, '1 1 $A $ 5$'],
  [`${in_('E:-x')}${in_('E-x')}${in_('N-y')}`, 'xy'],
  [in_(`N:-a${in_(`M:-b${in_('A')}`)}c`), 'ab1c'],
  [`${in_('A:+set')}${in_('E:+set')}${in_('E+set')}`, 'setset'],
] as const) {
  test(`expanded() interpolates ${text}`, (t) => {
    t.is(
      expanded(text, { A: '1', E: '' }, () => '?'),
      result,
    );
  });
}

test('expanded() rejects braces without a valid variable', (t) => {
  const none = () => '';
  t.throws(() => expanded(in_('A/b/c'), {}, none), {
    message: /is not a valid variable reference: use/,
  });
  t.throws(() => expanded('x $' + '{A', {}, none), { message: /no closing brace/ });
});

test('parseDotenv() parses quotes, comments, variables and multi-line values', (t) => {
  const text = `# c\nA=1\nexport B = two words  # note\nC="x\\n$A"\nD='$A'\nE=\nF\nG=a#b\nI="more\nlines" # c\n`;
  t.deepEqual(parseDotenv(text, {}), {
    A: '1',
    B: 'two words',
    C: 'x\n1',
    D: '$A',
    E: '',
    F: undefined,
    G: 'a#b',
    I: 'more\nlines',
  });
  t.throws(() => parseDotenv('A=1\nB="x', {}), { message: /^line 2/ });
});

test('parseDotenv() reads the given variables once, whatever the number of lines', (t) => {
  let reads = 0;
  const variables = {
    get P() {
      reads++;
      return 'p';
    },
  };
  const text = Array.from({ length: 1000 }, (_, at) => `V${at}=$P$UNSET\n`).join('');
  const lines: number[] = [];
  const found = parseDotenv(`M="a\nb"\n${text}`, variables, { onUnset: (_, at) => lines.push(at) });
  t.deepEqual([reads, found.V999, lines[0], lines.at(-1)], [1, 'p', 3, 1002]);
});

test('parseDotenv() refuses values that double in each line', (t) => {
  t.throws(() => parseDotenv(`A=ab\n${'A=$A$A\n'.repeat(40)}`, {}), {
    message: /^line 24: the references to variables add more than 16 MiB/,
  });
});

test('parseDotenv() treats the names of Object.prototype like any other', (t) => {
  t.deepEqual(Object.entries(parseDotenv('__proto__=1\ntoString\nA=$__proto__$valueOf', {})), [
    ['__proto__', '1'],
    ['toString', undefined],
    ['A', '1'],
  ]);
});

for (const [line, value] of [
  ['A=#1', '#1'],
  ['A=x\t#1 # note', 'x\t#1'],
  [String.raw`A="\$P"`, '$P'],
  ['A="$P"', String.raw`C:\new`],
  [String.raw`A="C:\work\\new \"x\""`, String.raw`C:\work\new "x"`],
  [String.raw`A='it\'s \n'`, String.raw`it's \n`],
] as const) {
  test(`parseDotenv() parses ${JSON.stringify(line)} as Compose does`, (t) => {
    t.is(parseDotenv(line, { P: String.raw`C:\new` }).A, value);
  });
}

const services = (files: Readonly<Record<string, string>>, options = {}) =>
  loadFiles(files, options).tree.services;

test('multiple files are merged according to the Compose Specification', (t) => {
  const base = `services:
  web:
    image: web:1
    command: [a, b]
    environment: [A=1, B=2]
    ports: ["8080:80", "9000:90"]
    volumes: ["old:/data", "/x:/x"]
    dns: 1.1.1.1
    labels: {a: 1}
    depends_on: [db]
    logging: {driver: local, options: {max-size: 1m}}
  db: {image: db, healthcheck: {test: [CMD, a], retries: 3}}
volumes: {old: , new: }`;
  const over = `services:
  web:
    command: c
    environment: {B: 3}
    ports: ["8080:80", "70:7"]
    volumes: ["new:/data:ro"]
    dns: [8.8.8.8]
    labels: !reset {}
    depends_on: {db: {condition: service_healthy}}
    logging: {driver: journald}
  db: {image: !override db:2, healthcheck: {test: [CMD, b]}}`;
  t.deepEqual(services({ 'a.yaml': base, 'b.yaml': over }, { roots: ['a.yaml', 'b.yaml'] }), {
    web: {
      image: 'web:1',
      command: ['c'],
      environment: { A: '1', B: 3 },
      ports: ['8080:80', '9000:90', '70:7'],
      volumes: ['new:/data:ro', '/x:/x'],
      dns: ['1.1.1.1', '8.8.8.8'],
      depends_on: { db: { condition: 'service_healthy' } },
      logging: { driver: 'journald' },
    },
    db: { image: 'db:2', healthcheck: { test: ['CMD', 'b'], retries: 3 } },
  });
});

test('extends and include load other files and resolve paths relative to those files', (t) => {
  const files = {
    'a.yaml': `include: [sub/inc.yaml]
services:
  web: {extends: {service: base, file: sub/b.yaml}, environment: {A: 2}}
  api: {extends: web, image: api}`,
    'sub/b.yaml':
      'services: {base: {image: web, volumes: ["./d:/d"], environment: {A: 1, B: $HOST}}}',
    'sub/inc.yaml': `services: {db: {image: "db:${in_('TAG')}"}}\nvolumes: {d: }`,
    'sub/.env': 'TAG=7',
  };
  const web = { image: 'web', volumes: ['/srv/sub/d:/d'], environment: { A: 2, B: 'h' } };
  const loaded = loadFiles(files, { variables: { HOST: 'h' } });
  t.deepEqual(loaded.tree, {
    services: { web, api: { ...web, image: 'api' }, db: { image: 'db:7' } },
    volumes: { d: null },
  });
  t.throws(() => services({ 'a.yaml': 'services: {a: {extends: b}, b: {extends: a}}' }), {
    message: /^a.yaml:1: services extend each other in a cycle/,
  });
  t.throws(() => services({ 'a.yaml': 'include: [a.yaml]\nservices: {a: {image: x}}' }), {
    message: /include each other in a cycle/,
  });
  t.throws(() => services({ 'a.yaml': 'services: {a: {extends: {service: b, file: no.yaml}}}' }), {
    message: 'a.yaml:1: /srv/no.yaml does not exist',
  });
});

test('services in inactive profiles are omitted', (t) => {
  const file = `services:
  web: {image: w, depends_on: {tool: {condition: service_started, required: false}}}
  tool: {image: t, profiles: [debug]}`;
  t.deepEqual(services({ 'a.yaml': file }), { web: { image: 'w', depends_on: {} } });
  t.deepEqual(Object.keys(services({ 'a.yaml': file }, { profiles: ['debug'] }) as object), [
    'web',
    'tool',
  ]);
  const needed =
    'services:\n  web: {image: w, depends_on: [tool]}\n  tool: {image: t, profiles: [debug]}';
  t.throws(() => services({ 'a.yaml': needed }), {
    message: 'a.yaml:2: service web depends on tool, which is only enabled with --profile debug',
  });
});

test('with the Swarm meaning, only the long form of env_file is parsed like Compose', (t) => {
  const files = {
    'a.yaml': `services:
  a: {image: x, env_file: app.env, environment: [B=own, C]}
  b: {image: x, env_file: [{path: app.env}, {path: none.env, required: false}]}`,
    'app.env': 'A="1"\nB=2\n',
  };
  t.deepEqual(services(files, { variables: { C: 'c' }, meaningOf: () => 'swarm' }), {
    a: { image: 'x', environment: { A: '"1"', B: 'own', C: 'c' } },
    b: { image: 'x', environment: { A: '1', B: '2' } },
  });
  t.throws(() => services({ 'a.yaml': 'services: {a: {image: x, env_file: no}}' }), {
    message: 'a.yaml:1: /srv/no does not exist',
  });
});

test('a missing required variable is reported with its line number', (t) => {
  t.throws(() => services({ 'a.yaml': `services:\n  a: {image: "${in_('T:?which tag')}"}` }), {
    message: 'a.yaml:2: variable T is not set: which tag',
  });
  t.deepEqual(
    loadFiles({ 'a.yaml': 'services: {a: {image: x, external_links: [b]}}' }).notes.map(noteText)
      .length,
    1,
  );
});
