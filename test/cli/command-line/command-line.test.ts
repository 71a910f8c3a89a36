import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { loadCommandLine, readCommandLine } from '../../../cli/command-line/io/command-line.ts';
import { lookUp, namedCommands } from '../../../cli/command-line/lookup.ts';
import { COMMANDS } from '../../../cli/commands/all.ts';
import { LOADERS } from '../../../cli/commands/by-name.ts';
import { CLI } from '../../support/cli.ts';

const NAMED = namedCommands(COMMANDS);

/** Command lines with their positional arguments after `|`. `released-commands.test.ts` checks the complete list of the last release. */
const LINES = `
info
doctor
cluster create --advertise-addr=A --listen-addr=A --data-path-port=1 --mesh
cluster update --mesh
node join --token=T --token-file=F --advertise-addr=A --listen-addr=A | h:2377
cluster join-token | worker
cluster unlock-key
node unlock --key-file=F
node leave --force
node ls --stale
node add --manager --checksums=F --advertise-addr=A | server
node rm --force --deadline=D | h1
service create --name=N --replicas=1 --mode=M --max-concurrent=1 --limit-memory=1 --limit-cpu=1 --detach -d | web:1 sh
service create --network=N --publish=1 -p=1 --env=A=b -e=A=b --env-file=F --label=a=b -l=a=b --constraint=C | web:1
service ls --stale
service ps --stale | web
service scale --detach -d | web=1 api=2
service update --image=I --detach -d | web
service update --build=F --file=F --build-arg=A=b --target=S --no-cache --pull | web
service run-now --detach -d | batch
service rm | web api
stack deploy --compose-file=F -c=F --profile=P --prune --resolve-image=never --timeout=1m --detach -d | shop
stack diff --compose-file=F -c=F --profile=P --prune --resolve-image=never | shop
stack deploy --with-registry-auth | shop
stack diff --with-registry-auth | shop
stack ls
stack services | shop
stack ps | shop
stack rm | shop other
secret rotate --timeout=1m | key key.txt
config rotate --timeout=1m | site site.conf
service logs --follow -f --tail=5 | web
service explain | web
service recommend | web db
service autoscale --min=1 --max=2 --mode=M --cpu=1 --memory=1 --pids=1 --requests=1 --connections=1 --tolerance=1 | web
service autoscale --warmup=1 --up-stabilize=1 --up-policies=1 --up-select=1 --down-stabilize=1 --down-policies=1 | web
service autoscale --down-select=1 --fast-window=1 --fast-threshold=1 --cooldown-to-zero=1 --network=N --file=F | web
service autoscale --redis-list=a=b --redis-stream=a=b --nats=a=b --prometheus=a=b --http=a=b --set=a=b --unset=a | web
service autoscale --bullmq=a=b --celery=a=b --sidekiq=a=b | web
service autoscale --off --replay | web
network ls --stale
network create | net
network rm | a b
top --no-stream
ps --all -a
compose autoscale | compose.yaml
compose build --project-name=P | compose.yaml
image ls
image load | web.tar
image build --tag=T -t=T --file=F --build-arg=A=b --target=S --no-cache --pull | .
image sbom | web:1
image scan --db=F --severity=high | web:1
image generate-key --output=P --passphrase-file=F
image sign --key=F --passphrase-file=F | web:1
image verify --key=F | web:1
cluster init --acme-email=E --accept-terms --acme-directory=U --acme-ca-root=F --name=N --no-mesh | server
backup create cluster --passphrase-file=F | backup
backup restore cluster --passphrase-file=F --advertise-addr=A | backup
image policy --signed-by=F --for=R --off
backup schedule --to=T --passphrase-secret=S --endpoint=U --region=R --credentials-secret=S --ca-secret=S | @daily
backup schedule --time-zone=Z --keep=1 --keep-days=1 | @daily
backup now
backup status
backup accept | name
backup verify --all --passphrase-file=F
backup resume
backup off
node autoscale --max=1 --min=1 --adding=1 --pending=1s --join-within=1m --idle=1m --cool-down=1m --pack=yes
cluster upgrade --checksums=F --backup-file=F --passphrase-file=F --no-backup --batch=1 --timeout=D --force --ssh=S --detach -d | package
cluster reboot --force --timeout=D --lb-delay=D --allow-downtime --dry-run --window=W --time-zone=Z --detach -d | h1
cluster maintenance --allow-downtime --detach -d | pause
rollout pause | web
rollout resume --allow-downtime | web
rollout promote | web
rollout abort --detach -d | web
service plan --file=F
service plan | create
service rebalance --budget=1 --detach -d | web
node df | h2
stack prune --keep=3 | shop
volume rm --node=h2 | data
node drain --deadline=1m --allow-downtime --wait | h2
user add --role=R --prefix=P --label=a=b -l=a=b --use-hosts --password-file=F | ann
user ls
user rm | ann ben
user role --prefix=P --label=a=b --use-hosts | ann viewer
user password --password-file=F | ann
user link | ann
token create --user=U --role=R --prefix=P --label=a=b --expires=1h | deploy
token ls
token rm | deploy
audit --since=1h --user=U --limit=5
backup create volume --pause | data data.tar.gz
backup restore volume | data data.tar.gz
volume move --to=H2 --from=H1 --remove-source --allow-downtime | data
migrate --from=A --plan --yes -y --service=S --stop-old --no-stop-old --live --volumes-copied
migrate --from=A --rollback
attach --no-stdin --detach-keys=K | web.1
cp | web.1:/etc .
port-forward --address=A | web 8080:80
`;
const SHORT: Readonly<Record<string, string>> = {
  H: 'host',
  p: 'publish',
  e: 'env',
  l: 'label',
  d: 'detach',
  f: 'follow',
  a: 'all',
  t: 'tag',
  c: 'compose-file',
  y: 'yes',
};
const MANY = [
  ...[
    'ssh',
    'network',
    'publish',
    'env',
    'env-file',
    'label',
    'prefix',
    'constraint',
    'set',
    'unset',
    'tag',
    'build-arg',
    'signed-by',
    'for',
    'compose-file',
    'profile',
    'service',
  ],
  ...['bullmq', 'celery', 'sidekiq', 'redis-list', 'redis-stream', 'nats', 'prometheus', 'http'],
];

for (const line of LINES.trim().split('\n')) {
  const [before = '', after = ''] = line.split(' | ');
  const words = before.split(' ').filter((word) => !word.startsWith('-'));
  const typed = before.split(' ').filter((word) => word.startsWith('-'));
  const rest = after.split(' ').filter(Boolean);

  test(`flags are accepted before, between and after positional arguments: ${line}`, (t) => {
    for (const flag of [...typed, '--host=unix:///x', '-H=unix:///x', '--format=json']) {
      const [, name = '', value] = /^--?([^=]+)=?(.*)$/.exec(flag) ?? [];
      const long = flag.startsWith('--') ? name : (SHORT[name] ?? '');
      const given = value ? [flag.slice(0, flag.indexOf('=')), value] : [flag];
      const expected = { [long]: value ? (MANY.includes(long) ? [value] : value) : true };
      const [first = '', ...others] = words;
      for (const args of [
        [...words, ...given, ...rest],
        [...words, ...rest, ...given],
        [...given, ...words, ...rest],
        [first, ...given, ...others, ...rest],
        ...(flag.startsWith('--') ? [[...words, flag, ...rest]] : []),
      ]) {
        const request = readCommandLine(args, COMMANDS);
        if (request.kind !== 'run') return t.fail(`printed a text for ${args.join(' ')}`);
        t.is<unknown, unknown>(request.command, lookUp(words, NAMED).command, args.join(' '));
        t.deepEqual({ ...request.flags }, expected, args.join(' '));
        t.deepEqual(request.rest, rest, args.join(' '));
      }
    }
    return undefined;
  });
}

const read = (line: string) => readCommandLine(line.split(' ').filter(Boolean), COMMANDS);

test('short flags can be combined, flags can repeat, and arguments after -- are not parsed', (t) => {
  t.like(read('service create -dp 80 -p81 --name a --name b web:1 -- sh --name -d'), {
    flags: { detach: true, publish: ['80', '81'], name: 'b' },
    rest: ['web:1', 'sh', '--name', '-d'],
  });
  t.like(read('node join --token-file - h:2377'), { flags: { 'token-file': '-' } });
});

test('the command that exec runs keeps its own flags', (t) => {
  for (const [line, flags, rest] of [
    ['exec -it web sh', { interactive: true, tty: true }, 'web sh'],
    [
      'exec web.1 -it -e A=b -e C=d -u www -w /tmp ls -la --host x',
      { user: 'www' },
      'web.1 ls -la --host x',
    ],
    ['-H unix:///x exec web ls --help -t', { host: 'unix:///x' }, 'web ls --help -t'],
    ['exec -d web -- ls -t', { detach: true }, 'web ls -t'],
  ] as const) {
    const request = read(line);
    if (request.kind !== 'run') return t.fail(line);
    t.is(request.command.name, 'exec');
    t.like(request.flags, flags);
    t.is(request.rest.join(' '), rest);
  }
  t.is(read('exec --help').kind, 'print');
  t.is(read('help exec').kind, 'print');
  t.throws(() => read('exec --usr www web ls'), {
    message: /unknown flag --usr: did you mean --user/,
  });
  return undefined;
});

for (const [line, message] of [
  ['service create --replicsa 5 web', 'unknown flag --replicsa: did you mean --replicas?'],
  [
    'node ls --replicas 5',
    'unknown flag --replicas for "shoal node ls": it is a flag of "service create"',
  ],
  ['node ls -d', 'unknown flag -d: see "shoal node ls --help"'],
  ['node ls --zebra', 'unknown flag --zebra: see "shoal node ls --help"'],
  ['--zebra node ls', 'unknown flag --zebra: see "shoal node ls --help"'],
  [
    'image ls --stale',
    'unknown flag --stale for "shoal image ls": only list commands accept --stale',
  ],
  ['service create --name --detach web', '--name needs a value: --name=VALUE'],
  ['service create web --name', '--name needs a value: --name=VALUE'],
  ['node leave --force=yes', '--force takes no value'],
  ['node leave h2', 'this command accepts no arguments, but got "h2"'],
  ['--hots h1 node ls', 'unknown flag --hots: did you mean --host?'],
  ['rollout', '"shoal rollout" requires a subcommand: pause, resume, promote, abort'],
  ['alert', '"shoal alert" requires a subcommand: ls, sink'],
  ['alert sink', '"shoal alert sink" requires a subcommand: add, ls, test, rm'],
] as const) {
  test(`the parser rejects "${line}"`, (t) => {
    t.throws(() => read(line), { message });
  });
}

test('help lists the commands of a group, or the flags of a single command', (t) => {
  const text = (line: string) => {
    const request = read(line);
    return request.kind === 'print' ? request.text : t.fail(`"${line}" is no call for help`);
  };
  for (const { path } of NAMED) t.true(text('help --all').includes(`\n  ${path} `), path);
  t.regex(text('help --all'), /Global flags:\n {2}-H, --host/);
  t.is(text('--help --all'), text('help --all'));
  t.regex(
    text(''),
    /^Usage: .*\n\n.*\n\nFirst steps:\n {2}shoal cluster init .*\n {2}shoal deploy /,
  );
  t.regex(text('--version'), /^shoal \d/);
  t.regex(text('alert --help'), /\n {2}sink add {2,}Add a sink/);
  t.regex(text('backup restore --help'), /See also:\n {2}shoal backup restore cluster FILE\n/);
  t.is(text('--help'), text(''));
  t.is(text('help service ps'), text('service ps --help'));
  t.is(text('-h service'), text('service --help'));
  t.regex(text('service --help'), /\n {2}create {2,}Create a service\n/);
  t.regex(text('service ps -h'), /^Usage: shoal service ps \[flags\] SERVICE\n/);
  t.regex(text('service ps -h'), /--stale/);
  t.notRegex(text('service ps -h'), /--replicas/);
  t.regex(text('node ls --version'), /^shoal \d/);
});

test('every example in the help is a valid command line', (t) => {
  const commands = COMMANDS.flatMap((entry) =>
    'commands' in entry ? entry.commands : [entry, ...(entry.subcommands ?? [])],
  );
  for (const { name, examples } of commands) {
    t.true(examples.length > 0, name);
    for (const example of examples) {
      const words = example.replace(/ > .*/, '').match(/"[^"]*"|'[^']*'|\S+/g) ?? [];
      const args = words.map((word) => word.replace(/^(["'])(.*)\1$/, '$2'));
      if (args[0] === 'sudo') args.shift();
      if (args.shift() !== 'shoal') continue;
      // `local` has its own flags, which its shell script parses.
      if (args[0] !== 'local') t.is(readCommandLine(args, COMMANDS).kind, 'run', example);
    }
  }
});

test('a usage error exits with code 2, and an invalid flag prints a single line', async (t) => {
  const refusal = (...args: string[]) =>
    promisify(execFile)(process.execPath, [CLI, ...args]).then(
      () => t.fail(),
      (error) => error,
    );
  t.like(await refusal('node', 'ls', '--stal'), {
    code: 2,
    stdout: '',
    stderr: 'shoal: unknown flag --stal: did you mean --stale?\n',
  });
  t.like(await refusal('service', 'ps'), {
    code: 2,
    stderr: 'shoal: this command requires exactly one argument: a service\nSee "shoal --help".\n',
  });
});

test("no command's flag hides the short form of another command's flag", (t) => {
  for (const group of COMMANDS.filter((entry) => 'commands' in entry)) {
    for (const { name, flags = {} } of group.commands) {
      for (const [long, { short, value }] of Object.entries(flags)) {
        if (short === undefined) continue;
        const args = [
          group.name,
          ...name.split(' '),
          `-${short}`,
          ...(value === undefined ? [] : ['x']),
        ];
        const request = readCommandLine(args, COMMANDS);
        t.true(request.kind === 'run' && long in request.flags, args.join(' '));
      }
    }
  }
});

test('loadCommandLine() imports only the entry that the first word names', async (t) => {
  const loadAll = () => t.fail('all entries were imported');
  for (const { path, command } of NAMED) {
    const args = ['-H', 'service', '--tls', ...path.split(' ')];
    const request = await loadCommandLine(args, LOADERS, loadAll);
    t.is(request.kind === 'run' && request.command, command, path);
  }
});

test('loadCommandLine() has the same result or error as readCommandLine() with all entries', async (t) => {
  const lines = [
    ...COMMANDS.map(({ name }) => `${name} --help`),
    ...LINES.trim().replaceAll('| ', '').split('\n'),
    ...['service', 'service lst', 'service ls --autolock', 'constructor', 'help service ls'],
    ...['--stale service ls', '--name node service create web:1', 'service --name ls create web:1'],
  ];
  const outcome = (read: () => unknown) => Promise.resolve().then(read).catch(String);
  for (const line of lines) {
    const args = line.split(' ');
    t.deepEqual(
      await outcome(() => loadCommandLine(args, LOADERS, async () => COMMANDS)),
      await outcome(() => readCommandLine(args, COMMANDS)),
      line,
    );
  }
});
