// Tests service operations, covering names, ports, scaling, updates and rejected requests.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { askHosts } from './support/ask-hosts.ts';
import {
  type Host,
  IMAGE,
  PAGE,
  spread,
  type TaskView,
  TestCluster,
  until,
} from './support/cluster.ts';

const cluster = new TestCluster('e2e-svc');
test.before(() => cluster.up());
test.after.always(() => cluster.down());

test.serial(
  'a service is reachable by name, VIP, task address and published port from every host',
  async (t) => {
    const manager = cluster.host(1);
    await cluster.ok(manager, 'network create -d overlay web-net');
    // Run without --detach, so that the CLI's progress bars must converge.
    const created = await cluster.create(
      manager,
      'web',
      `--replicas 6 --publish 8080:80 --network web-net
       --env TASK={{.Task.Name}} --env NODE={{.Node.Hostname}}`,
    );
    t.regex(created, /converged/);
    const tasks = await cluster.running(manager, 'web', 6);
    t.deepEqual(spread(tasks), [2, 2, 2]);

    const global = '-d --mode global --network web-net';
    await cluster.create(manager, 'client', global, 'sleep', '100000');
    // Use `timeout`, because the timeout option of busybox wget crashes it.
    const ask = (from: TaskView, address: string) =>
      cluster.execIn(from, `timeout 2 wget -q -O- http://${address}${PAGE}`);
    const clients = await cluster.running(manager, 'client', 3);
    const inspected = JSON.parse(await cluster.ok(manager, 'service inspect web'));
    const webNet = await cluster.ok(manager, 'network inspect -f {{.Id}} web-net');
    const vips: { NetworkID: string; Addr: string }[] = inspected[0].Endpoint.VirtualIPs;
    const vip = vips.find(({ NetworkID }) => NetworkID === webNet)?.Addr.split('/')[0] ?? '';
    // Use only addresses on the service's own network. The client is not on the ingress network, so those would time
    // out.
    const addresses = tasks.map(
      ({ NetworksAttachments }) =>
        (NetworksAttachments ?? [])
          .find(({ Network }) => Network.ID === webNet)
          ?.Addresses[0]?.split('/')[0] ?? 'none',
    );
    for (const client of clients) {
      for (const target of ['web', vip, 'tasks.web', ...addresses]) {
        await until(`${target} to answer a client`, async () =>
          (await ask(client, target)).stdout.startsWith('Hello from web.'),
        );
      }
    }
    for (const from of cluster.hosts) {
      for (const to of cluster.hosts) {
        await until(`${to.name}:8080 to answer ${from.name}`, async () =>
          (await cluster.fetchFrom(from, `http://${to.address}:8080${PAGE}`))?.startsWith(
            'Hello from web.',
          ),
        );
      }
    }
    // Requests to a single host must reach all backends.
    const seen = new Set<string>();
    await until('all six tasks to answer', async () => {
      const answer = await cluster.fetchFrom(
        cluster.host(1),
        `http://${cluster.host(2).address}:8080${PAGE}`,
      );
      if (answer !== undefined) seen.add(answer.split(' ')[2] ?? '');
      return seen.size === 6;
    });
    t.is(seen.size, 6);
    await cluster.ok(manager, 'service rm client');
  },
);

test.serial('the doctor detects a firewall between hosts', async (t) => {
  const [here, ...others] = cluster.hosts;
  if (here === undefined) return t.fail();
  const overlay = async () => {
    const { body } = await cluster.api(here, 'GET', '/doctor');
    const { Findings } = body as { Findings: { Check: string; Level: string; Text: string }[] };
    return Findings.filter(({ Check }) => Check === 'overlay').map(
      ({ Level, Text }) => `${Level}: ${Text.split(' ').at(-1)}`,
    );
  };
  const findings = (level: string) => others.map(({ address }) => `${level}: ${address}`);
  t.deepEqual((await overlay()).sort(), findings('ok'));
  const rule = 'INPUT -p udp --dport 4789 -j DROP'.split(' ');
  t.is((await cluster.exec(here, 'iptables', '-I', ...rule)).code, 0);
  t.deepEqual((await overlay()).sort(), findings('problem'));
  t.is((await cluster.exec(here, 'iptables', '-D', ...rule)).code, 0);
});

test.serial('a service scales up and down', async (t) => {
  const manager = cluster.host(2);
  t.regex(await cluster.ok(manager, 'service scale web=12'), /converged/);
  t.deepEqual(spread(await cluster.running(manager, 'web', 12)), [4, 4, 4]);
  t.regex(await cluster.ok(manager, 'service scale web=3'), /converged/);
  t.deepEqual(spread(await cluster.running(manager, 'web', 3)), [1, 1, 1]);
  await until('the containers to be gone', async () => {
    const counts = await Promise.all(
      cluster.hosts.map(
        async (host) =>
          (await cluster.ok(host, 'ps -q --filter label=com.docker.swarm.service.name=web'))
            .split('\n')
            .filter(Boolean).length,
      ),
    );
    return counts.every((count) => count === 1);
  });
});

test.serial(
  'a rolling update replaces every task while the published port stays available',
  async (t) => {
    const manager = cluster.host(1);
    const before = new Set((await cluster.running(manager, 'web', 3)).map(({ ID }) => ID));
    const stopAsking = await askHosts(cluster, cluster.host(3), [cluster.host(2)], `8080${PAGE}`);
    // Even without a health check, a slow-starting server must receive no traffic until it listens.
    const updated = await cluster.ok(
      manager,
      `service update --env-add COLOR=blue
       --update-parallelism 1 --update-delay 200ms --update-order start-first`,
      '--args',
      "sh -c 'sleep 1; exec serve'",
      'web',
    );
    const { asked, failed } = await stopAsking();
    t.regex(updated, /converged/);
    const after = await cluster.running(manager, 'web', 3);
    t.true(
      after.every(
        ({ ID, Spec }) => !before.has(ID) && (Spec.ContainerSpec.Env ?? []).includes('COLOR=blue'),
      ),
    );
    t.true(asked > 10);
    t.deepEqual(failed, []);
  },
);

test.serial(
  'invalid input returns a clear error with the right status and leaves no partial state',
  async (t) => {
    const manager = cluster.host(1);
    const create = (spec: object) => cluster.api(manager, 'POST', '/services/create', spec);
    const task = (container: object, more: object = {}) => ({
      TaskTemplate: { ContainerSpec: { Image: IMAGE, ...container }, ...more },
    });
    const message = (answer: { body: unknown }) => (answer.body as { message: string }).message;
    const cases: readonly [string, { status: number; body: unknown }, number, RegExp][] = [
      [
        'not JSON',
        await cluster.api(manager, 'POST', '/services/create', '{"Name": '),
        400,
        /JSON/,
      ],
      ['a wrong type', await create({ Name: 'x', ...task({ Env: 'A=1' }) }), 400, /Env/],
      [
        'a bad name',
        await create({ Name: 'not a name!', ...task({}) }),
        400,
        /name must be valid as a DNS name component/,
      ],
      ['no image', await create({ Name: 'x', TaskTemplate: { ContainerSpec: {} } }), 400, /image/i],
      [
        'a taken name',
        await create({ Name: 'web', ...task({}) }),
        409,
        /name conflicts with an existing object/,
      ],
      [
        'a taken port',
        await create({
          Name: 'x',
          ...task({}),
          EndpointSpec: { Ports: [{ PublishedPort: 8080, TargetPort: 80 }] },
        }),
        400,
        /port '8080' is already in use by service 'web'/,
      ],
      [
        'a bad constraint',
        await create({
          Name: 'x',
          ...task({}, { Placement: { Constraints: ['node.role=~worker'] } }),
        }),
        400,
        /constraint/,
      ],
      [
        'an unknown network',
        await create({ Name: 'x', ...task({}, { Networks: [{ Target: 'nowhere' }] }) }),
        404,
        /network nowhere not found/,
      ],
      [
        'too little memory',
        await create({ Name: 'x', ...task({}, { Resources: { Limits: { MemoryBytes: 1 } } }) }),
        400,
        /memory/i,
      ],
      [
        'an unknown secret',
        await create({
          Name: 'x',
          ...task({ Secrets: [{ SecretID: 'nope', SecretName: 'nope' }] }),
        }),
        400,
        /secret/i,
      ],
    ];
    for (const [what, answer, status, wording] of cases) {
      t.is(answer.status, status, `${what}: ${message(answer)}`);
      t.regex(message(answer), wording, what);
    }
    const service = (await cluster.api(manager, 'GET', '/services/web')).body as {
      ID: string;
      Version: { Index: number };
      Spec: object;
    };
    const stale = await cluster.api(
      manager,
      'POST',
      `/services/${service.ID}/update?version=1`,
      service.Spec,
    );
    t.is(stale.status, 500);
    t.regex(message(stale), /update out of sequence/);
    const two = await Promise.all(
      [1, 2].map(() =>
        cluster.api(
          manager,
          'POST',
          `/services/${service.ID}/update?version=${service.Version.Index}`,
          service.Spec,
        ),
      ),
    );
    t.deepEqual(two.map(({ status }) => status).sort(), [200, 500]);
    const big = await cluster.api(manager, 'POST', '/services/create', {
      Name: 'big',
      Junk: 'x'.repeat(10 << 20),
    });
    t.true(big.status === 413 || big.status === 400, `${big.status}`);
    const missing = await cluster.api(manager, 'POST', '/containers/web/checkpoints', {});
    t.is(missing.status, 501);
    t.is((await cluster.api(manager, 'GET', '/no/such/page')).status, 404);
    t.deepEqual((await cluster.ok(manager, 'service ls --format {{.Name}}')).split('\n'), ['web']);
  },
);

test.serial('a task reports why it cannot be placed or its image cannot be pulled', async (t) => {
  const manager = cluster.host(1);
  const reason = async (name: string, wording: RegExp) => {
    await t.notThrowsAsync(
      until(`${name}'s reason`, async () =>
        (await cluster.tasks(manager, name, [])).some(({ Status }) =>
          wording.test(Status.Err ?? ''),
        ),
      ),
    );
    await cluster.ok(manager, 'service rm', name);
  };
  await cluster.create(manager, 'huge', '-d --reserve-memory 100t');
  await reason('huge', /no suitable node \(insufficient resources on 3 nodes\)/);
  await cluster.create(manager, 'elsewhere', '-d --constraint node.labels.zone==mars');
  await reason('elsewhere', /no suitable node \(scheduling constraints not satisfied on 3 nodes\)/);
  await cluster.ok(
    manager,
    'service create -d --no-resolve-image --name imageless 127.0.0.1:1/no/such:1',
  );
  await reason('imageless', /No such image|127\.0\.0\.1:1/);
  await cluster.create(manager, 'noexec', '-d', '/no/such/program');
  await reason('noexec', /no such file or directory/);
});

test.serial(
  'a canary update pauses after its first task, and tasks move off a drained node',
  async (t) => {
    const manager = cluster.host(1);
    const shoal = (...words: string[]) => cluster.shoal(manager, ...words);
    await cluster.ok(
      manager,
      'service create -d --name tried --replicas 3 --update-order start-first --update-monitor 100ms',
      ...['--label', 'shoal.update-canary=1'],
      ...['--label', 'shoal.pre-stop=echo farewell >/proc/1/fd/1'],
      IMAGE,
    );
    await cluster.running(manager, 'tried', 3);
    const updated = async () =>
      (await cluster.running(manager, 'tried', 3)).filter(({ Spec }) =>
        Spec.ContainerSpec.Env?.includes('A=b'),
      ).length;
    const state = () => cluster.ok(manager, 'service inspect tried -f {{.UpdateStatus.State}}');
    await cluster.ok(manager, 'service update -d --env-add A=b tried');
    await until('the update to wait', async () => (await state()) === 'paused');
    t.is(await updated(), 1);
    await shoal('rollout', 'promote', 'tried');
    await until('the update to be completed', async () => (await state()) === 'completed');
    t.is(await updated(), 3);
    t.regex(await cluster.ok(manager, 'service logs tried'), /farewell/);

    const drained = await shoal('node', 'drain', 'h3', '--wait');
    t.is(drained, 'h3 is drained\n');
    t.deepEqual(spread(await cluster.running(manager, 'tried', 3)), [1, 2]);
    await cluster.ok(manager, 'node update --availability active h3');
    await shoal('service', 'rebalance', 'tried');
    t.deepEqual(spread(await cluster.running(manager, 'tried', 3)), [1, 1, 1]);
    await cluster.ok(manager, 'service rm tried');
  },
);

const BRISK = '-d --no-resolve-image --update-monitor 100ms --stop-signal KILL';

test.serial('an update is paused, resumed, stopped by its deadline and aborted', async (t) => {
  const manager = cluster.host(2);
  const rollout = (action: string) => cluster.shoal(manager, 'rollout', action, 'stuck');
  const update = 'service update -d --no-resolve-image';
  const says = (words: RegExp) =>
    until(`the update to say ${words}`, async () =>
      words.test(await cluster.ok(manager, 'service inspect stuck -f {{.UpdateStatus.Message}}')),
    );
  const ids = async () => (await cluster.running(manager, 'stuck', 3)).map(({ ID }) => ID).sort();
  await cluster.create(
    manager,
    'stuck',
    `${BRISK} --replicas 3 --update-order start-first --rollback-monitor 100ms`,
  );
  const before = await ids();
  for (const flag of [
    '--replicas-max-per-node 1',
    '--publish-add mode=host,published=81,target=80',
  ]) {
    t.regex(
      (await cluster.docker(manager, `${update} --force ${flag} stuck`)).stderr,
      /cannot update stuck with start-first/,
      flag,
    );
  }
  await t.throwsAsync(rollout('resume'), { message: /shoal: service stuck has no paused update/ });

  await cluster.ok(manager, `${update} --reserve-memory 900t stuck`);
  await says(/no suitable node/);
  await rollout('pause');
  await says(/paused by request/);
  await rollout('resume');
  await says(/no suitable node/);
  await rollout('abort');
  await says(/rollback completed/);

  await cluster.ok(
    manager,
    `${update} --reserve-memory 900t --label-add shoal.update-deadline=1s stuck`,
  );
  await says(/paused due to no progress for 1 s/);
  await rollout('abort');
  await says(/rollback completed/);
  t.deepEqual(await ids(), before);
  const misspelled = await cluster.docker(manager, `${update} --label-add shoal.alow-from=a stuck`);
  t.regex(misspelled.stderr, /did you mean shoal.allow-from/);
  await cluster.ok(manager, 'service rm stuck');
});

const SHOP = `
services:
  prepare: {image: "${IMAGE}", command: "true"}
  night: {image: "${IMAGE}", command: "true", x-cron: "@yearly"}
  app:
    image: ${IMAGE}
    stop_signal: KILL
    depends_on: {prepare: {condition: service_completed_successfully}}
    secrets: [key]
    configs: [page]
    x-autoscale: {min: 3, max: 3, cpu: 60%}
    deploy:
      resources: {reservations: {cpus: "0.01"}}
      update_config: {monitor: 100ms, parallelism: 0}
secrets: {key: {external: true}}
configs: {page: {external: true}}
`;

test.serial('a stack runs on all hosts, and its secret and config can be rotated', async (t) => {
  const manager = cluster.host(3);
  const folder = await mkdtemp(join(tmpdir(), 'shoal-e2e-services-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  const [compose, content] = [join(folder, 'compose.yaml'), join(folder, 'content')];
  await writeFile(compose, SHOP);
  await writeFile(content, 'old');
  await cluster.ok(manager, 'secret create key', content);
  await cluster.ok(manager, 'config create page', content);
  const stack = (verb: string) =>
    cluster.shoal(manager, 'stack', verb, '--resolve-image', 'never', '-c', compose, 'shop');
  t.regex(await stack('diff'), /create service shop_app/);
  await stack('deploy');
  t.deepEqual(spread(await cluster.running(manager, 'shop_app', 3)), [1, 1, 1]);
  t.regex(
    await cluster.ok(manager, 'service ps --format {{.CurrentState}} shop_prepare'),
    /^Complete/,
  );
  t.regex(await cluster.shoal(manager, 'stack', 'services', 'shop'), /shop_night .*-01-01T00:00/);

  await writeFile(content, 'new');
  await cluster.shoal(manager, 'secret', 'rotate', 'key', content);
  await cluster.shoal(manager, 'config', 'rotate', 'page', content);
  for (const task of await cluster.running(manager, 'shop_app', 3)) {
    t.is((await cluster.execIn(task, 'cat /run/secrets/key /page')).stdout, 'newnew');
  }
  await cluster.ok(manager, 'service rollback -d shop_app');
  const config = '{{(index .Spec.TaskTemplate.ContainerSpec.Configs 0).ConfigName}}';
  const name = await cluster.ok(manager, 'service inspect shop_app -f', config);
  t.is(await cluster.ok(manager, 'config inspect -f', '{{printf "%s" .Spec.Data}}', name), 'old');
  await cluster.shoal(manager, 'stack', 'rm', 'shop');
  t.is(await cluster.ok(manager, 'service ls -q --filter name=shop_'), '');
});

test.serial('a network cannot be removed until the service that uses it is removed', async (t) => {
  const manager = cluster.host(1);
  const busy = await cluster.docker(manager, 'network rm web-net');
  t.regex(busy.stderr, /is in use by service/);
  await cluster.ok(manager, 'service rm web');
  await until(
    'the network to go',
    async () => (await cluster.docker(manager, 'network rm web-net')).code === 0,
  );
  t.notRegex(await cluster.ok(manager, 'network ls --format {{.Name}}'), /web-net/);
});

test.serial('a node keeps the port of its sshd, and the conflict is a problem', async (t) => {
  const [manager, other] = [cluster.host(1), cluster.host(2)];
  const answerOf = (host: Host) => cluster.fetchFrom(manager, `http://${host.address}:2200${PAGE}`);
  await cluster.create(manager, 'git', '-d --publish 2200:80 --constraint node.hostname==h1');
  await until('the service to answer on every node', () => answerOf(other));

  // The daemon recognizes sshd by the name of its process.
  const script = `mkdir -p /run/www; echo ssh >/run/www/index.html; ln -s "$(command -v busybox)" /run/www/sshd
    exec -a httpd /run/www/sshd -p 2200 -h /run/www`;
  t.like(await cluster.exec(other, 'bash', '-c', script), { code: 0 });
  const ssh = () => cluster.fetchFrom(manager, `http://${other.address}:2200/`);
  await until('the node to keep its port', async () => (await ssh()) === 'ssh');
  await until('the service to answer on the other nodes', () => answerOf(manager));
  const cause = /port 2200\/tcp is already in use by sshd on node h2/;
  await until('the problem', async () =>
    cause.test((await cluster.api(manager, 'GET', '/problems')).text),
  );

  await cluster.ok(manager, 'service rm git');
  const again = await cluster.docker(
    manager,
    'service create -d --no-resolve-image -p 2200:80',
    IMAGE,
  );
  t.regex(again.stderr, /by sshd on node h2, and is reserved for SSH/);
  const container = await cluster.docker(other, 'run --rm -p 2200:80', IMAGE, 'true');
  t.regex(container.stderr, /address already in use/);
});
