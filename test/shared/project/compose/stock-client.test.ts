// Checks that Shoal's loader produces the same requests for a stack file as the docker CLI sends.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { parseYaml } from '../../../../shared/project/compose/io/yaml.ts';
import { loadCompose } from '../../../../shared/project/compose/load.ts';
import { readStack } from '../../../../shared/project/compose/stack.ts';
import { sentByDocker } from '../../../support/stock-stack.ts';

const FILE = `
x-env: &env {A: 1, B: two}
services:
  web:
    image: nginx:1
    environment: {<<: *env, Z: 5, M: "", N: }
    env_file: app.env
    ports: ["8080:80", "9000-9001:90-91/udp", 22:22, "70:7000", "127.0.0.1:81:81", "4000-4001:40"]
    volumes:
      - data:/data:ro
      - /srv/www:/www:rshared
      - ./rel:/rel
      - {type: tmpfs, target: /tmp, tmpfs: {size: 640000}}
      - /anon
      - {type: bind, source: ./x, target: /x}
      - {type: volume, source: data, target: /d2, volume: {nocopy: true}}
      - outside:/o
    secrets: [{source: key, target: second, mode: 0440, uid: "10"}]
    configs: [{source: site, target: /etc/site.conf}]
    networks: {default: {}, outside: {aliases: [shop]}, host: }
    healthcheck: {test: "curl -f localhost", interval: 1m30s, retries: 3}
    ulimits: {nproc: {soft: 10, hard: 20}, nofile: 1024}
    extra_hosts: ["db:10.0.0.5", "v6:[::1]"]
    stop_grace_period: 1m
    cap_add: [net_admin, SYS_TIME]
    cap_drop: [ALL]
    sysctls: [net.core.somaxconn=1024]
    labels: [a=b, c]
    command: serve --motto "all is well" 'a b'
    entrypoint: ["/bin/x", "a b"]
    dns: 1.1.1.1
    init: true
    tty: true
    user: 1000:1000
    logging: {driver: json-file, options: {max-size: 10m}}
    restart: on-failure:3
    privileged: true
    deploy:
      replicas: 3
      labels: {team: shop}
      endpoint_mode: dnsrr
      resources:
        limits: {cpus: "0.5", memory: 512M, pids: 100}
        reservations: {memory: 1.5g, generic_resources: [{discrete_resource_spec: {kind: gpu, value: 2}}]}
      placement: {constraints: [node.role==worker], preferences: [{spread: node.labels.z}], max_replicas_per_node: 2}
      update_config: {order: start-first, delay: 5s, max_failure_ratio: 0.5}
      rollback_config: {parallelism: 0}
  agent:
    image: "agent:\${TAG:-7}"
    deploy: {mode: global, restart_policy: {condition: any, delay: 5s}}
    build: .
    networks: [inner]
    depends_on: [web]
    container_name: x
  clean: {image: clean, deploy: {mode: replicated-job, replicas: 2}}
  plain: {image: plain, restart: unless-stopped, dns_search: [a.example], healthcheck: {disable: true}}
networks:
  inner: {internal: true, driver_opts: {a: 1}, ipam: {driver: default, config: [{subnet: 10.9.0.0/24}]}}
  outside: {external: true, name: public}
  host: {external: true}
volumes: {data: {driver_opts: {type: nfs, o: "addr=1,rw"}, labels: {q: 1}}, outside: {external: true}}
secrets: {key: {file: ./key.txt}}
configs: {site: {external: true, name: site-3}}
`;

test('the Swarm meaning produces the same services and networks as with the docker client', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-stock-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const env = 'FROM_FILE=1\nB=file\nQ="q"\nHOST\n';
  await writeFile(join(folder, 'app.env'), env);
  await writeFile(join(folder, 'key.txt'), 'k');
  await writeFile(join(folder, 'stack.yaml'), FILE);
  const variables = { HOST: 'h' };
  const sent = await sentByDocker(folder, ['stack.yaml'], 'shop', variables);

  const loaded = loadCompose([parseYaml(FILE, 'stack.yaml', folder)], {
    meaningOf: () => 'swarm',
    variables,
    profiles: [],
    unset: () => '',
    files: { parse: (path) => parseYaml(path), text: () => env },
  });
  const own = loaded.reading(() => readStack(loaded.tree, 'shop', () => 'swarm'));
  const bodies = (path: string) =>
    sent.filter((each) => each.path === path).map(({ body }) => body);
  t.deepEqual(byName(own.services), byName(bodies('/services/create')));
  t.deepEqual(byName(own.networks), byName(bodies('/networks/create')));
  t.deepEqual(
    own.files.map(({ name }) => name),
    ['shop_key'],
  );
});

type Named = Readonly<{ Name?: unknown }>;

function byName(bodies: readonly Named[]): object {
  return Object.fromEntries(bodies.map((body) => [body.Name, withoutEmpty(body)]));
}

/** Removes empty values, ids, and defaults that the managers fill in. */
function withoutEmpty(value: unknown): unknown {
  if (Array.isArray(value)) return value.map((each) => withoutEmpty(each) ?? {});
  if (typeof value !== 'object' || value === null) return value || undefined;
  const defaults: Readonly<Record<string, unknown>> = { Protocol: 'tcp', Replicas: 1 };
  const entries = Object.entries(value)
    .filter(([key, each]) => !/^(Secret|Config)ID$/.test(key) && defaults[key] !== each)
    .map(([key, each]) => [key, withoutEmpty(each)] as const)
    .filter(([, each]) => each !== undefined && !(Array.isArray(each) && each.length === 0));
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}
