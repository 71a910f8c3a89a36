// Compares the loader with `docker compose config`: a file and compose's normalized form of it must give the same stack.

import { execFile, execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { readProject } from '../../../../cli/project/io/read-project.ts';
import { noteText } from '../../../../shared/project/compose/check.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { loadFiles, stackOf } from '../../../support/compose.ts';
import { TEST_CACHE } from '../../../support/programs.ts';

const COMPOSE = `${TEST_CACHE}/docker-clients/current/plugins/docker-compose`;

const FILES = {
  'compose.yaml': `
services:
  web:
    image: web:1
    platform: \${UNSET_PLATFORM:-}
    command: serve --motto "all is well" '$$HOME'
    env_file: app.env
    links: ["db:store"]
    depends_on: {debug: {condition: service_started, required: false}}
    ports: ["6005-6007:80", "53:53/udp", "90"]
    volumes: ["data:/data/", "./site:/site:ro"]
    secrets: [key]
    configs: [{source: site, target: /site.conf, mode: "\${UNSET_MODE:-0440}"}]
    networks: [back]
    healthcheck: {test: curl -f localhost, interval: 90s}
    deploy: {resources: {limits: {cpus: "0.5", memory: 1.5g}}}
  db: {image: "db:1", networks: [back]}
  debug: {image: "debug:1", profiles: [debug]}
networks: {back: {name: "\${UNSET_NETWORK:-}"}}
volumes: {data: {driver: local, driver_opts: {type: none, o: bind, device: ./data}}}
secrets: {key: {file: ./app.env}}
configs: {site: {content: text}}
`,
  'override.yaml': `
services:
  web:
    volumes: ["data:/data:ro"]
    secrets: [{source: key, target: /run/secrets/key, mode: 0400}]
`,
  'app.env': 'PORT = 80 # a comment\nexport MOTTO="a b"\n',
};

test('a Compose file and its docker compose config output produce the same stack', async (t) => {
  const cwd = await mkdtemp(join(tmpdir(), 'shoal-compose-'));
  t.teardown(() => rm(cwd, { recursive: true }));
  for (const [name, text] of Object.entries(FILES)) await writeFile(join(cwd, name), text);
  const args = '-p shop -f compose.yaml -f override.yaml config -o normalized.yaml'.split(' ');
  await promisify(execFile)(COMPOSE, args, { cwd });
  // Compose 2 spells out this default of the short syntax, and Compose 5 omits it.
  const output = await readFile(join(cwd, 'normalized.yaml'), 'utf8');
  await writeFile(
    join(cwd, 'normalized.yaml'),
    output.replace(/^ *bind:\n *create_host_path: true\n/m, ''),
  );
  const read = async (...names: readonly string[]) => {
    const project = await readProject(
      names.map((name) => join(cwd, name)),
      [],
    );
    const stack = readStack(project.load().tree, 'shop');
    return {
      ...stack,
      uncounted: [...stack.uncounted].sort(),
      services: Object.fromEntries(stack.services.map((one) => [one.Name, one])),
    };
  };
  const own = await read('compose.yaml', 'override.yaml');
  t.deepEqual(await read('normalized.yaml'), own);
  t.like(own.services.shop_web?.TaskTemplate.ContainerSpec, {
    Env: ['MOTTO=a b', 'PORT=80'],
    Secrets: [{ File: { Mode: 0o400 } }],
    Configs: [{ File: { Mode: 0o440 } }],
  });
  t.deepEqual(own.needs, [{ service: 'shop_web', on: 'shop_db', until: 'started' }]);
});

/** Forms that Compose rewrites. The file also has YAML that only lenient parsers accept. */
const LENIENT_FILES = {
  '.env': 'JSON=set\n',
  'db.yaml': `
services:
  db: {image: "db:1", environment: {TZ: CET, LANG: C}, ports: ["5432"], user: db}
volumes: {data: {labels: {a: included}}}
`,
  'compose.yaml': `
include: [db.yaml]
services:
  db: {environment: {TZ: UTC}, ports: !override ["5433"], user: !reset null}
  replica: {extends: db}
  web:
    image: "web:1"# a comment
    entrypoint: [wget, -O, -,
    "it\\'s"]
    command: a "b\\nc" 'd\\e' "f\\g" h\\ i $$(j k) "" 2>/dev/null && rest
    working_dir: "/two
    lines"
    environment: {GONE: !reset null, SET: '\${JSON:-{"a":1}}', UNSET: '\${NONE:-{"a":1}}'}
    extra_hosts: ["a=192.0.2.1,192.0.2.2"]
    healthcheck: {test: check, interval: 1w2d3h}
    ports: ["::1:8080:80", "8081:81/"]
    volumes: ["/old:/data", "data:/data"]
volumes: {data: {labels: {b: own}}}
---
services: {web: {user: web}}
`,
};

// Debian's Compose 2, which the set-up uses without micromamba, rejects several of these forms.
const version = Number.parseInt(String(execFileSync(COMPOSE, ['version', '--short'])), 10);
const testCompose5 = version >= 5 ? test : test.skip;

testCompose5(
  'the forms that Compose 5 rewrites produce the same stack as its output',
  async (t) => {
    const cwd = await mkdtemp(join(tmpdir(), 'shoal-compose-'));
    t.teardown(() => rm(cwd, { recursive: true }));
    for (const [name, text] of Object.entries(LENIENT_FILES))
      await writeFile(join(cwd, name), text);
    await promisify(execFile)(COMPOSE, '-p shop config -o normalized.yaml'.split(' '), { cwd });
    const load = async (name: string) => (await readProject([join(cwd, name)], [])).load();
    const [own, normalized] = [await load('compose.yaml'), await load('normalized.yaml')];
    t.deepEqual(readStack(own.tree, 'shop').services, readStack(normalized.tree, 'shop').services);
    t.regex(own.notes.map(noteText).join(), /services.web.command ends at the first ">"/);
  },
);

test('a service of Shoal 0.3 keeps its command and its variables', (t) => {
  const file = `services: {web: {image: web, command: 'a "b\\c"; d', user: '\${SET:-{x}}'}}`;
  const options = { variables: { SET: 'set' }, meaningOf: () => 'compose-0.3' as const };
  const [web] = readStack(loadFiles({ 'compose.yaml': file }, options).tree, 'shop').services;
  t.like(web?.TaskTemplate.ContainerSpec, { Args: ['a', 'b\\c;', 'd'], User: 'set}' });
});

for (const [given, same] of [
  ['restart: none', 'restart: "no"'],
  [
    'deploy: {restart_policy: {condition: unless-stopped}}',
    'deploy: {restart_policy: {condition: any}}',
  ],
  ['deploy: {mode: "", resources: {limits: {pids: -1}}}, mem_swappiness: -1', ''],
  ['dns: "", tmpfs: "", cap_add: [""], environment: [""]', ''],
  ['ports: [{target: 53, protocol: UDP, mode: ""}]', 'ports: [53/udp]'],
  [
    'volumes: [{type: volume, source: "", target: /a, bind: {create_host_path: true}}]',
    'volumes: [/a]',
  ],
  ['env_file: [{path: none, required: "no"}], gpus: [{count: ALL}]', 'gpus: all'],
] as const) {
  test(`a service can have ${given}`, (t) => {
    const read = (keys: string) => {
      const file = `services: {web: {image: web, ${keys}}}`;
      return readStack(loadFiles({ 'compose.yaml': file }).tree, 'shop');
    };
    t.deepEqual(read(given), read(same));
  });
}

test('an IPv6 subnet is ignored without enable_ipv6', (t) => {
  const read = (enabled: boolean) => {
    const ipam = '{config: [{subnet: 172.29.7.0/24}, {subnet: "fd00:7::/64"}]}';
    const file = `services: {web: {image: web}}\nnetworks: {default: {enable_ipv6: ${enabled}, ipam: ${ipam}}}`;
    const { tree, notes } = loadFiles({ 'compose.yaml': file });
    return [readStack(tree, 'shop').networks[0]?.IPAM?.Config.length, ...notes.map(noteText)];
  };
  t.deepEqual(read(true), [2]);
  t.deepEqual(read(false), [
    1,
    'compose.yaml:2: networks.default.ipam.config[1] has no effect, because enable_ipv6 is not true',
  ]);
});

test('a service whose name is no DNS label is renamed, and keeps its name as an alias', (t) => {
  const { services, needs } = stackOf(`services:
  laravel.test: {image: app}
  _vpn: {image: vpn, networks: [back], depends_on: [laravel.test]}
  client: {image: client, network_mode: "service:_vpn"}
networks: {back: }`);
  t.deepEqual(
    services.map(({ Name, TaskTemplate }) => [Name, TaskTemplate.Networks?.[0]?.Aliases]),
    [
      ['shop_laravel-test', ['laravel.test', 'laravel-test']],
      ['shop_vpn', ['_vpn', 'vpn']],
      ['shop_client', undefined],
    ],
  );
  t.deepEqual(
    needs.map(({ on }) => on),
    ['shop_laravel-test', 'shop_vpn'],
  );
  t.throws(() => stackOf('services: {a.b: {image: a}, a-b: {image: a}}'), { message: /is taken/ });
});

test('cyclic links impose no order, and a mode must be octal', (t) => {
  const linked = 'services: {a: {image: a, links: [b]}, b: {image: b, links: [a]}}';
  t.deepEqual(stackOf(linked, 'shop').needs, []);
  const mode = 'services: {a: {image: a, secrets: [{source: key, mode: "0999"}]}}';
  t.throws(() => stackOf(mode, 'shop'), { message: /expected a mode/ });
});

const VARIABLE_FILES = {
  '.env': `FROM_DOTENV=dotenv
EMPTIED=for-another-service
BOTH=dotenv
YAML_STYLE: colon
COMPOSE_PROJECT_NAME=named
ESCAPES="a\\tb\\vc\\0101\\q\\$HOME"
`,
  'first.env': `# a comment
EARLIER=first
BOTH=first
QUOTED="a b" # a comment
SINGLE='$EARLIER\\n'
MULTI="one
two"
FROM_LINE=\${EARLIER}/\${BOTH}/\${INLINE}/\${NOWHERE:-default}
FROM_DOTENV
NOWHERE
EMPTIED_IN_FILE=
DOLLARS=a$$b$
HASH=a#b #c
CRLF=windows\r
list[0].name=spring
OVERRIDDEN=file
UNSET_INLINE=file
`,
  'second.env': 'FROM_FILE=$EARLIER\nEARLIER=second\nQUOTED\n',
  'raw.env': 'RAW="$EARLIER" # kept\n',
  'compose.yaml': `
services:
  app:
    image: app
    env_file: [first.env, second.env, {path: raw.env, format: raw}, {path: none.env, required: false}]
    environment:
      INLINE: inline
      EMPTIED: ""
      OVERRIDDEN: ""
      UNSET_INLINE:
      YAML_STYLE:
      ESCAPES:
      PROJECT: $COMPOSE_PROJECT_NAME
      NUMBER: 80
      FLAG: true
      NESTED: \${NOWHERE:-\${BOTH:+set}}
  list:
    image: app
    environment: [EMPTIED=, BOTH, NOWHERE, A=b=c]
`,
};

test('services get the variables that docker compose gives them', async (t) => {
  const cwd = await mkdtemp(join(tmpdir(), 'shoal-compose-'));
  t.teardown(() => rm(cwd, { recursive: true }));
  for (const [name, text] of Object.entries(VARIABLE_FILES)) await writeFile(join(cwd, name), text);
  const { stdout } = await promisify(execFile)(COMPOSE, ['config', '--format', 'json'], { cwd });
  const expected: {
    name: string;
    services: Record<string, { environment: Record<string, string | null> }>;
  } = JSON.parse(stdout.replaceAll('$$', '$'));
  const project = await readProject([join(cwd, 'compose.yaml')], []);
  t.is(project.name, expected.name);
  t.deepEqual(
    readStack(project.load().tree, 'shop').services.map(
      ({ TaskTemplate }) => TaskTemplate.ContainerSpec?.Env,
    ),
    Object.values(expected.services).map(({ environment }) =>
      Object.entries(environment)
        .map(([name, value]) => (value === null ? name : `${name}=${value}`))
        .sort(),
    ),
  );
});
