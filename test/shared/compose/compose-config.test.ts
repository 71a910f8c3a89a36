// Compares the loader with `docker compose config`: a file and compose's normalized form of it must give the same stack.
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { readProject } from '../../../cli/stack/io/compose-files.ts';
import { readStack } from '../../../shared/compose/stack.ts';
import { stackOf } from '../../support/compose.ts';
import { TEST_CACHE } from '../../support/docker-clients.ts';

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
