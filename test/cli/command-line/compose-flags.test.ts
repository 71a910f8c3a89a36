// Checks the flags that `docker compose --help` and `docker compose COMMAND --help` list, for each project command.
import test from 'ava';
import { UsageError } from '../../../cli/command-line/arguments.ts';
import { readCommandLine } from '../../../cli/command-line/io/command-line.ts';
import { namedCommands } from '../../../cli/command-line/lookup.ts';
import { COMMANDS } from '../../../cli/commands/all.ts';

const PROJECT_COMMANDS = namedCommands(COMMANDS).filter(
  ({ command }) => command.flags?.environment !== undefined,
);

function read(line: string) {
  const request = readCommandLine(line.split(' '), COMMANDS);
  if (request.kind !== 'run') throw new Error(`"${line}" printed ${request.text}`);
  return { flags: { ...request.flags }, rest: request.rest.join(' ') };
}

/** Spellings separated by commas, and either the flags that they set or a part of the advice. */
type Row = readonly [spellings: string, expected: object | string];

const UP: readonly Row[] = [
  ['--build', { build: true }],
  ['--wait,--quiet-pull,--wait-timeout 0', {}],
  ['--no-color', { 'no-color': true }],
  ['-d,--detach', { detach: true }],
  ['-d --wait,--wait --detach', {}],
  ['-y,--yes', { yes: true }],
  ['--remove-orphans', { prune: true }],
  ['--pull always', { pull: 'always' }],
  ['--wait-timeout 90,--wait-timeout=90', { timeout: '90s' }],
  ['-t 5', 'stop_grace_period'],
  ['--scale web=3', 'shoal scale'],
  ['--force-recreate,--always-recreate-deps', 'shoal restart'],
  ['--dry-run,--no-recreate,--no-start', 'shoal stack diff'],
  ['--abort-on-container-exit,--abort-on-container-failure,--exit-code-from web', 'shoal run'],
  ['--attach web,--no-attach web,--attach-dependencies,--menu', 'shoal logs'],
  ['--no-log-prefix,--timestamps', 'shoal logs'],
  ['--no-build', '!reset'],
  ['--quiet-build', 'redirect'],
  ['--no-deps', 'only the services that have changed'],
  ['-V,--renew-anon-volumes', 'tmpfs'],
  ['-w,--watch', 'shoal deploy'],
];

const TABLE: Readonly<Record<string, readonly Row[]>> = {
  deploy: UP,
  'stack deploy': UP,
  'stack diff': [
    ['-q,--quiet', 'exit code'],
    ['-o f,--output f,--hash web,--images,--models,--networks,--profiles', 'docker compose config'],
    ['--services,--variables,--volumes,--lock-image-digests', 'docker compose config'],
    ['--resolve-image-digests,--no-consistency,--no-env-resolution', 'docker compose config'],
    ['--no-interpolate,--no-normalize,--no-path-resolution', 'docker compose config'],
  ],
  status: [
    ['-a,--all', { all: true }],
    ['--orphans', {}],
    ['-q,--quiet,--no-trunc,--filter status=running,--status running', 'shoal stack ps'],
    ['--services', 'shoal stack services'],
  ],
  logs: [
    ['-f,--follow', { follow: true }],
    ['--index 2', { index: '2' }],
    ['--no-color --no-log-prefix', { 'no-color': true, 'no-log-prefix': true }],
    ['--since 2d --until 1h', { since: '2d', until: '1h' }],
    ['-tn5,--timestamps --tail 5', { timestamps: true, tail: '5' }],
    ['-v health', { exclude: 'health' }],
    ['--invert-match', '--exclude PATTERN'],
  ],
  exec: [
    ['-T,--no-tty,--no-TTY', { 'no-tty': true }],
    [
      '-dT -e A=b -uroot -w /',
      { detach: true, 'no-tty': true, env: ['A=b'], user: 'root', workdir: '/' },
    ],
    ['--index 2', { index: '2' }],
    ['--privileged', 'Compose file'],
  ],
  run: [
    ['--no-deps,--quiet-pull,--quiet-build', {}],
    ['--rm -iT --entrypoint=', { rm: true, interactive: true, 'no-tty': true, entrypoint: '' }],
    ['-e A=b -u root -w /', { env: ['A=b'], user: 'root', workdir: '/' }],
    ['--env-from-file f', { 'env-from-file': ['f'] }],
    ['--build,--pull always', 'run "shoal deploy" first'],
    ['--remove-orphans', '--prune'],
    ['-d,--detach', 'shoal exec -d'],
    ['-q,--quiet', 'redirect'],
    ['--name one,--use-aliases', 'omit it'],
    ['-p 80:80,--publish 80:80,-P,--service-ports', 'shoal port-forward'],
    ['-v a:/a,--volume a:/a,-l a=b,--label a=b,--cap-add KILL,--cap-drop ALL', 'Compose file'],
  ],
  restart: [
    ['--no-deps', {}],
    ['-t 5,--timeout 5', 'stop_grace_period'],
  ],
  scale: [['--no-deps', {}]],
  cp: [
    ['--index 2', { index: '2' }],
    ['--all', 'SERVICE.N'],
    ['-a,--archive', 'tar archive'],
    ['-L,--follow-link', 'target of the link'],
  ],
  attach: [
    ['--index 2 --no-stdin --detach-keys q', { index: '2', 'no-stdin': true, 'detach-keys': 'q' }],
    ['--sig-proxy', 'shoal restart'],
  ],
};

for (const [path, rows] of Object.entries(TABLE)) {
  test(`${path} accepts the flags of Compose, or names the alternative`, (t) => {
    for (const [spellings, expected] of rows) {
      for (const line of spellings.split(',').map((flags) => `${path} ${flags}`)) {
        if (typeof expected !== 'string')
          t.deepEqual(read(line), { flags: expected, rest: '' }, line);
        else {
          const { message } = t.throws(() => read(line), { instanceOf: UsageError }, line);
          t.true(message.includes(expected), `${line}: ${message}`);
        }
      }
    }
  });
}

test("every project command accepts Compose's global flags before and after its name", (t) => {
  const expected = {
    'compose-file': ['a.yaml', 'b.yaml', '-'],
    stack: 'logs',
    'project-directory': 'app',
    'env-file': ['ci.env'],
  };
  const others = '--profile debug --project-directory app --env-file ci.env';
  for (const { path } of PROJECT_COMMANDS) {
    t.like(read(`-f a.yaml -c b.yaml -f - -p logs ${others} ${path}`).flags, expected, path);
    const long = '--file a.yaml -c b.yaml --file=- --project-name logs';
    t.like(read(`${path} ${long} ${others}`).flags, expected, path);
    for (const flag of ['--ansi never', '--progress plain', '--parallel 1', '--compatibility'])
      t.throws(() => read(`${flag} ${path}`), { message: /does not support --/ }, path);
    t.throws(() => read(`${path} --all-resources`), { message: /does not support --/ }, path);
  }
  t.like(read('deploy -f a.yaml -pshop --profile debug').flags, {
    'compose-file': ['a.yaml'],
    stack: 'shop',
    profile: ['debug'],
  });
  t.throws(() => read('deploy -f --prune'), { message: /--file needs a value/ });
});

test('a short flag keeps the meaning that it has in its position', (t) => {
  t.deepEqual(read('-f a.yaml logs -f web'), {
    flags: { 'compose-file': ['a.yaml'], follow: true },
    rest: 'web',
  });
  for (const line of ['-f logs web', '-f service logs web', '-f --tls logs web'])
    t.like(read(line), { flags: { follow: true }, rest: 'web' }, line);
  t.deepEqual(read('-p 80 service create web').flags, { publish: ['80'] });
  for (const line of ['-v', '-v logs', 'logs --version', 'deploy -v'])
    t.is(readCommandLine(line.split(' '), COMMANDS).kind, 'print', line);
});

test("the words after the service of run and exec are never read as Compose's flags", (t) => {
  t.deepEqual(read('run --no-deps web tool -f x --build'), {
    flags: {},
    rest: 'web tool -f x --build',
  });
  t.throws(() => read('run tool --profile x'), { message: /^unknown flag --profile/ });
});
