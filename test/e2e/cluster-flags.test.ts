// Tests the flags of the docker commands for a cluster and its objects, in sequence. Services have a separate table.
import { rmSync, writeFileSync } from 'node:fs';
import test from 'ava';
import { type Host, IMAGE, TestCluster, until } from './support/cluster.ts';
import {
  CLUSTER,
  COMPOSE_KEYS,
  DROPPED_KEYS,
  FILES,
  FILTERS,
  JOINING,
  LEAVING,
  OBJECTS,
  OF_STACK,
  UNMET_KEYS,
  wordsOf,
  writeFiles,
} from './tables/cluster-flags.ts';

const cluster = new TestCluster('e2e-cfl');
let first: Host;
let second: Host;
test.before(async () => {
  writeFiles();
  first = await cluster.alone('h1');
  second = await cluster.add('h2');
});
test.after.always(async () => {
  await cluster.down();
  rmSync(FILES, { recursive: true, force: true });
});

/** Flags that other tests cover. `service create` has its own table. */
const ELSEWHERE: Readonly<Record<string, readonly string[]>> = {
  'swarm init': ['external-ca', 'force-new-cluster'], // Covered by `swarm update` and membership.test.ts.
  'swarm ca': ['ca-cert', 'ca-key', 'external-ca'], // trust.test.ts
  'swarm unlock-key': ['rotate'], // autolock.test.ts
  'service logs': ['follow'], // tasks.test.ts
};

const said = async (host: Host, command: string): Promise<string> => {
  const [verb = '', ...words] = wordsOf(command);
  const { stdout, stderr } = await cluster.docker(host, verb, ...words);
  return `${stdout}${stderr}`.trim();
};

/** Read-only commands, which are retried until their output matches. */
const ASKED_AGAIN = /^(info|.* (inspect|ls|ps|logs|services|ca)|exec)\b/;

for (const [title, host, rows] of [
  ['swarm and node', () => first, () => CLUSTER(first)],
  ['networks, secrets, configs, services and stacks', () => first, () => OBJECTS],
] as const) {
  test.serial(`the flags of ${title} take effect`, async (t) => {
    for (const [command, says] of rows()) {
      const text = ASKED_AGAIN.test(command)
        ? await until(`docker ${command} to say ${says}`, async () => {
            const now = await said(host(), command);
            if (!says.test(now)) throw new Error(now);
            return [now];
          })
        : [await said(host(), command)];
      t.regex(text[0] ?? '', says, command);
    }
  });
}

test.serial('Compose file keys take effect', async (t) => {
  await cluster.ok(first, `stack deploy --detach --resolve-image never -c ${FILES}/keys.yaml k`);
  await cluster.running(first, 'k_all', 1);
  const spec = await said(first, 'service inspect --format {{json .Spec}} k_all');
  for (const [key, says] of COMPOSE_KEYS) t.regex(spec, says, key);
});

test.serial('Compose keys that docker drops take effect with shoal stack deploy', async (t) => {
  const keys = DROPPED_KEYS.map(([key]) => key).join(', ');
  const file = `${FILES}/dropped.yaml`;
  writeFileSync(
    file,
    `services: {a: {image: "${IMAGE}", command: sleep 1d, stop_signal: KILL, ${keys}}}`,
  );
  await cluster.ok(first, `stack deploy --detach --resolve-image never -c ${file} d`);
  t.notRegex(await said(first, 'service inspect d_a'), /Mounts|OomScoreAdj/);
  await cluster.shoal(first, 'stack', 'deploy', '--resolve-image', 'never', '-c', file, 'd');
  for (const [key, script, says] of DROPPED_KEYS) {
    t.regex((await cluster.shoal(first, 'exec', 'd_a', 'sh', '-c', script)).trim(), says, key);
  }
  await cluster.ok(first, 'stack rm --detach=false d');
});

test.serial(
  'Compose keys that the cluster cannot satisfy are reported with a reason',
  async (t) => {
    for (const [ofService, ofFile, says] of UNMET_KEYS) {
      const file = `${FILES}/unmet.yaml`;
      writeFileSync(file, `services: {a: {image: "${IMAGE}", ${ofService}}}\n${ofFile}`);
      const { code, stderr } = await cluster.docker(
        first,
        `stack deploy --detach --resolve-image never -c ${file} u`,
      );
      const reason = async () => (await cluster.tasks(first, 'u_a'))[0]?.Status.Err;
      t.regex(code === 0 ? await until('a reason', reason) : stderr, says, ofService);
      await cluster.ok(first, 'stack rm --detach=false u');
    }
  },
);

test.serial('each filter key selects the expected objects', async (t) => {
  for (const [list, ...filters] of FILTERS) {
    const ids = async (filter = '') =>
      (await cluster.ok(first, `${list} --quiet --filter ${filter}`)).split('\n');
    const [id = ''] = await ids(filters[0]);
    t.not(id, '', list);
    for (const filter of filters) {
      const [fits = '', other = 'nothing'] = (filter === 'id' ? `id=${id}` : filter).split('|');
      t.true((await ids(fits)).includes(id), `${list} ${fits}`);
      t.false((await ids(fits.replace(/=.*/, `=${other}`))).includes(id), `${list} not ${fits}`);
    }
  }
  t.regex(await said(first, 'service ps --filter node=h1 k_all'), /k_all\.1/);
  t.regex(await said(first, `node ps --filter ${OF_STACK}`), /k_all\.1/);
  await cluster.ok(first, 'service rm k_all');
});

test.serial('the flags for joining and leaving a swarm take effect', async (t) => {
  const token = await cluster.ok(first, 'swarm join-token --quiet worker');
  for (const [command, says] of JOINING(token, first, second))
    t.regex(await said(second, command), says, command);
  for (const [command, says] of LEAVING) t.regex(await said(first, command), says, command);
});

test.serial('the flag tables cover every flag of the cluster commands', async (t) => {
  const rows = [...CLUSTER(first), ...OBJECTS, ...JOINING('token', first, second), ...LEAVING].map(
    ([command]) => command,
  );
  const commands = new Set(
    rows
      .map((row) => row.split(/\s+/).slice(0, 2).join(' '))
      .filter((name) => !/^(info|run|exec|rm|service create)\b/.test(name)),
  );
  for (const command of commands) {
    const { stdout } = await cluster.docker(first, `${command} --help`);
    const flags = [...stdout.matchAll(/^ {2,}(?:-\w, )?--([\w-]+)/gm)].map(
      ([, flag]) => flag ?? '',
    );
    const used = rows.filter((row) => row.startsWith(command)).join(' ');
    const missing = flags.filter(
      (flag) => !new RegExp(`--${flag}\\b`).test(used) && !ELSEWHERE[command]?.includes(flag),
    );
    t.deepEqual(missing, [], command);
  }
});
