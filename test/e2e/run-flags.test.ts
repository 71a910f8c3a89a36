// Checks every flag of `docker run`, either by its effect in a real container or by the error that rejects it. The
// tests use one host that is not in a cluster.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { Limiter } from '../../shared/async/limiter.ts';
import { type Host, IMAGE, type Output, TestCluster, until } from './support/cluster.ts';
import {
  cleanUpFlagHost,
  GROUPS,
  type Group,
  prepareFlagHost,
  REFUSED,
  words,
} from './support/run-flag-table.ts';

const shell = promisify(execFile);
const cluster = new TestCluster('e2e-flg');
let host: Host;
test.before(async () => {
  host = await cluster.alone('h1');
  await prepareFlagHost(cluster, host);
});
test.after.always(async () => {
  await cleanUpFlagHost(cluster, host);
  await cluster.down();
});

const onHost = (script: string) => cluster.exec(host, 'sh', '-c', script);

/** Flags that the client handles itself or that other tests cover. */
const ELSEWHERE: Readonly<Record<string, string>> = {
  help: 'the client prints it',
  cidfile: 'the client writes it',
  'kernel-memory': 'the client does not send it since API 1.42; the API refuses it by its name',
  pull: 'the client pulls before it creates',
  quiet: 'the client is silent while it pulls',
  'disable-content-trust': 'the client checks signatures',
  'sig-proxy': 'the client sends signals on',
  'detach-keys': 'the client sends them with its request to attach',
  detach: 'all containers here run so',
};

for (const [title, group] of Object.entries(GROUPS)) {
  test(`docker run: ${title}`, async (t) => {
    const { printed, show, specify, stderr } = await running(group);
    for (const [flag, check] of Object.entries(group.flags)) {
      if ('shown' in check) holds(t, flag, await show(check.shown), check.as);
      else if ('asked' in check) holds(t, flag, (await onHost(check.asked)).stdout, check.as);
      else if ('specified' in check) holds(t, flag, await specify(check.specified), check.as);
      else holds(t, flag, printed.get(flag) ?? 'nothing', check[1]);
    }
    t.regex(stderr, group.warns ?? /^$/);
  });
}

for (const [flag, [value, refusal]] of Object.entries(REFUSED)) {
  test(`docker run --${flag} is rejected`, async (t) => {
    const args = ['--network', 'none', `--${flag}`, value, IMAGE, 'true'];
    const { code, stderr } = await cluster.docker(host, 'run -d', ...args);
    t.not(code, 0);
    t.regex(stderr, refusal);
  });
}

test('docker run supports --rm, --attach and --interactive', async (t) => {
  const command = `docker -H unix://${host.socket} run --network none --name flags-once`;
  const runs = (flags: string, script: string) =>
    shell('sh', ['-c', `echo in | ${command} ${flags} ${IMAGE} sh -c '${script}'`]);
  t.deepEqual(await runs('--rm --interactive', 'cat; echo err >&2'), {
    stdout: 'in\n',
    stderr: 'err\n',
  });
  t.deepEqual(await runs('--rm --attach stdout', 'echo out; echo err >&2'), {
    stdout: 'out\n',
    stderr: '',
  });
});

test('docker run --link works on the default network', async (t) => {
  await cluster.ok(host, 'run -d --name flags-db -e COLOR=red', IMAGE);
  const link = words('run --rm --name flags-asker --link flags-db:db');
  const { stdout } = await cluster.docker(
    host,
    link.join(' '),
    IMAGE,
    'sh',
    '-c',
    'env; nslookup db',
  );
  t.regex(stdout, /^DB_PORT_80_TCP_ADDR=172\.17\.0\.\d+$/m);
  t.regex(stdout, /^DB_ENV_COLOR=red$/m);
  t.regex(stdout, /Address: 172\.17\.0\.\d+/);
  const later = words('run -d --name flags-later --link flags-db:db');
  await cluster.ok(host, later.join(' '), IMAGE, 'sleep', '600');
  const knows = () => cluster.docker(host, 'exec flags-later nslookup db');
  t.is((await knows()).code, 0);
  await cluster.ok(host, 'rm --link /flags-later/db');
  t.not((await knows()).code, 0);
  t.is((await cluster.ok(host, 'inspect -f {{.State.Running}} flags-later')).trim(), 'true');
});

test('docker run --restart applies the restart policy', async (t) => {
  const args = words('--name flags-again --network none --restart on-failure:1');
  await cluster.ok(host, 'run -d', ...args, IMAGE, 'sh', '-c', 'echo begun; exit 3');
  const log = await until('it to begin twice', async () => {
    const { stdout } = await cluster.docker(host, 'logs flags-again');
    return stdout.length > 10 && stdout;
  });
  t.is(log, 'begun\nbegun\n');
});

test('the flag table covers every flag of docker run', async (t) => {
  const { stdout } = await cluster.docker(host, 'run --help');
  const known = new Set([
    ...Object.values(GROUPS).flatMap(({ flags }) => Object.keys(flags)),
    ...Object.keys(REFUSED),
    ...Object.keys(ELSEWHERE),
    ...['rm', 'attach', 'interactive', 'restart'],
  ]);
  const flags = [...stdout.matchAll(/^ {2,}(?:-\w, )?--([\w-]+)/gm)].map(([, flag]) => flag ?? '');
  t.true(flags.length > 90);
  t.deepEqual(
    flags.filter((flag) => !known.has(flag)),
    [],
  );
});

/** More concurrency would only slow down each container. */
const turns = new Limiter(3);
const MARK = '@@';

/** Starts a container that prints the effect of each flag and then keeps running for further checks. */
function running({ args, begin = '', flags }: Group) {
  const scripts = Object.entries(flags).flatMap(([flag, check]) =>
    Array.isArray(check) ? [`echo "${MARK}${flag}"; (${check[0]}) 2>&1`] : [],
  );
  const script = [begin, ...scripts, `echo "${MARK}end"; exec sleep 1000`].join('\n');
  return turns.run(async () => {
    const run = await cluster.docker(host, 'run -d', ...args, IMAGE, 'sh', '-c', script);
    const id = run.stdout.trim();
    if (run.code !== 0) throw new Error(run.stderr);
    const text = await until(`${args.join(' ')} to print all`, async () => {
      const { stdout } = await cluster.docker(host, `logs ${id}`);
      return stdout.includes(`${MARK}end`) && stdout;
    });
    const printed = new Map(
      text
        .replaceAll('\r', '')
        .split(MARK)
        .map((part) => {
          const [flag = '', ...lines] = part.split('\n');
          return [flag, lines.join('\n').trim()] as const;
        }),
    );
    return {
      printed,
      stderr: run.stderr,
      show: (format: string) => cluster.ok(host, 'inspect -f', format, id),
      specify: async (part: string) => {
        const { stdout }: Output = await onHost(
          `cat $(find /run -path '*/${id}/config.json' | head -1)`,
        );
        return JSON.stringify(JSON.parse(stdout)[part]);
      },
    };
  });
}

function holds(
  t: {
    is: (a: string, b: string, m: string) => void;
    regex: (a: string, b: RegExp, m: string) => void;
  },
  flag: string,
  found: string,
  expected: string | RegExp,
): void {
  if (typeof expected === 'string') t.is(found, expected, `--${flag}`);
  else t.regex(found, expected, `--${flag}`);
}
