// The flags of the docker commands for clusters, networks, secrets, configs and stacks, for the end-to-end test and the differential test.
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Host, IMAGE } from '../support/cluster.ts';

/** Directory with the files that the rows refer to. The test removes it. */
export const FILES = mkdtempSync(join(tmpdir(), 'shoal-e2e-cluster-flags-'));

export function writeFiles(): void {
  writeFileSync(`${FILES}/text`, 'on {{.Node.Hostname}}');
  writeFileSync(
    `${FILES}/stack.yaml`,
    `services: {one: {image: "${IMAGE}", command: sleep 1d}, two: {image: "${IMAGE}", command: sleep 1d}}`,
  );
  writeFileSync(`${FILES}/less.yaml`, `services: {one: {image: "${IMAGE}", command: sleep 1d}}`);
  writeFileSync(`${FILES}/big`, Buffer.alloc(1_024_000));
  const keys = COMPOSE_KEYS.map(([key]) => `    ${key}\n`).join('');
  const rest =
    'networks: {net: {}}\nvolumes: {vol: {}}\nconfigs: {c: {file: text}}\nsecrets: {s: {file: text}}';
  writeFileSync(`${FILES}/env`, 'FROM_FILE=1\n');
  writeFileSync(`${FILES}/keys.yaml`, `services:\n  all:\n${keys}${rest}`);
}

/** Splits the command of a row into arguments. The word `web` stands for the test image. */
export function wordsOf(command: string): string[] {
  return command.replace(/\bweb\b/, IMAGE).match(/(?:\{\{.*?\}\}|\S)+/g) ?? [];
}

/**
 * A docker command and its expected output, including errors. Read-only commands are retried until they match, since
 * tasks take time.
 */
type Row = readonly [command: string, says: RegExp];

const SPEC = 'info --format {{json .Swarm.Cluster}}';
export const CLUSTER = (first: Host): readonly Row[] => [
  [
    `swarm init --advertise-addr ${first.address} --listen-addr 0.0.0.0:2377 --data-path-addr ${first.address}
     --data-path-port 4790 --default-addr-pool 10.55.0.0/16 --default-addr-pool-mask-length 26 --availability drain
     --cert-expiry 48h --dispatcher-heartbeat 7s --max-snapshots 2 --snapshot-interval 5000 --task-history-limit 3 --autolock`,
    /Swarm initialized: current node .* is now a manager/,
  ],
  [SPEC, /"DataPathPort":4790/],
  [SPEC, /"DefaultAddrPool":\["10.55.0.0\/16"\],"SubnetSize":26/],
  [SPEC, /"NodeCertExpiry":172800000000000/],
  [SPEC, /"HeartbeatPeriod":7000000000/],
  [SPEC, /"SnapshotInterval":5000,"KeepOldSnapshots":2/],
  [SPEC, /"TaskHistoryRetentionLimit":3/],
  [SPEC, /"AutoLockManagers":true/],
  ['node inspect self --format {{.Spec.Availability}}', /^drain$/],
  [
    `swarm update --autolock=false --cert-expiry 72h --dispatcher-heartbeat 5s --max-snapshots 0 --snapshot-interval 10000
     --task-history-limit 4`,
    /Swarm updated/,
  ],
  [
    SPEC,
    /"TaskHistoryRetentionLimit":4.*"HeartbeatPeriod":5000000000.*"NodeCertExpiry":259200000000000/,
  ],
  ['swarm update --external-ca protocol=cfssl,url=http://127.0.0.1:1', /external/i],
  ['swarm unlock-key --quiet', /no unlock key is set/],
  ['swarm join-token worker', /docker swarm join --token SWMTKN-1-/],
  ['swarm join-token --quiet worker', /^SWMTKN-1-\S+$/],
  ['swarm join-token --rotate --quiet manager', /^SWMTKN-1-\S+$/],
  ['swarm ca', /BEGIN CERTIFICATE/],
  ['swarm ca --rotate --detach --cert-expiry 96h', /^$/],
  ['swarm ca --quiet', /BEGIN CERTIFICATE/],
  ['info --format {{.Swarm.Cluster.RootRotationInProgress}}', /^false$/],
  ['node update --availability active --label-add zone=a --label-add rack=1 h1', /^h1$/],
  ['node update --label-rm rack h1', /^h1$/],
  ['node inspect self --format {{json .Spec.Labels}}', /^{"zone":"a"}$/],
  ['node inspect --pretty self', /Hostname:\s+h1/],
  ['node ls --filter node.label=zone=a --quiet', /^\w{25}$/],
  [
    'node ls --filter membership=accepted --filter name=h1 --format {{.ManagerStatus}},{{.TLSStatus}}',
    /^Leader,Ready$/,
  ],
  ['node ls --filter label=zone=a --quiet', /^$/],
  ['node promote h1', /already a manager/],
  ['node rm h1', /must be demoted/],
  ['swarm update --cert-expiry 1m', /minimum certificate expiry/],
  ['node ls --filter role=worker --format {{.Hostname}}', /^$/],
];

export const OBJECTS: readonly Row[] = [
  [
    `network create --driver overlay --scope swarm --attachable --internal --ipv4 --subnet 10.70.0.0/24 --gateway 10.70.0.1
     --ip-range 10.70.0.128/25 --aux-address router=10.70.0.2 --ipam-driver default --label a=b
     --opt com.docker.network.driver.mtu=1300 flags`,
    /^\w{25}$/,
  ],
  ['network inspect flags --format {{json .}}', /"Internal":true,"Attachable":true/],
  ['network inspect flags --format {{json .IPAM.Config}}', /"10.70.0.128\/25".*"10.70.0.1"/],
  ['network inspect flags --format {{json .Options}}', /"com.docker.network.driver.mtu":"1300"/],
  ['network inspect --verbose flags', /"Name": "flags"/],
  ['network create --driver overlay --ipv6 six', /^\w{25}$/],
  ['network ls --filter label=a=b --no-trunc --quiet', /^\w{25}$/],
  ['network ls --filter driver=overlay --format {{.Name}}', /flags\n(.*\n)*six/],
  [
    'run --detach --pull never --name one --network flags --ip 10.70.0.200 web sleep 1d',
    /^\w{64}$/,
  ],
  ['network disconnect --force flags one', /^$/],
  ['network connect --ip 10.70.0.201 --alias uno --gw-priority 5 flags one', /^$/],
  ['exec one nslookup uno.', /10\.70\.0\.201/],
  [
    'network create --config-only --ipv6 --subnet 10.71.0.0/24 --subnet fd00:71::/64 conf',
    /^\w{64}$/,
  ],
  ['network create --config-from conf made', /^\w{64}$/],
  ['network inspect made --format {{json .}}', /10\.71\.0\.0.*"ConfigFrom":{"Network":"conf"}/],
  [
    `network connect --ip6 fd00:71::7 --link one:myself --link-local-ip 169.254.9.9
     --driver-opt com.docker.network.endpoint.ifname=made0 made one`,
    /^$/,
  ],
  ['exec one ip -6 address show made0', /fd00:71::7/],
  ['exec one ip -4 address show made0', /169\.254\.9\.9/],
  ['exec one nslookup myself.', /10\.71\.0\.2/],
  ['rm --force one', /^one$/],
  ['network ls --filter scope=local --filter type=custom --format {{.Name}}', /^conf\nmade$/],
  ['network rm conf', /is in use by network made/],
  ['network rm --force made conf missing', /^made\nconf$/],
  ['network create --driver overlay --ingress second', /ingress network .* is already present/],
  ['network create --driver overlay --ipv4=false --ipv6 other', /not supported yet.*IPv4/],
  ['network create --driver overlay --opt encrypt other', /did you mean "encrypted"/],
  ['network create --driver overlay --opt dsr direct', /^\w{25}$/],
  [
    'network create --driver overlay --opt com.docker.network.driver.overlay.vxlanid_list=5001 numbered',
    /^\w{25}$/,
  ],
  ['network inspect numbered --format {{json .Options}}', /vxlanid_list":"5001"/],
  ['network rm direct numbered', /^direct\nnumbered$/],
  ['network create --driver overlay --ipam-opt a=b other', /not supported yet: IPAM.Options/],
  ['volume create --driver local --opt type=tmpfs --opt device=tmpfs --label a=b kept', /^kept$/],
  ['volume ls --filter dangling=true --filter driver=local --filter name=kept --quiet', /^kept$/],
  ['volume ls --cluster', /^VOLUME NAME +GROUP.*STATUS$/],
  ['volume ls --format {{.Name}}', /^kept$/],
  ['volume update --availability drain kept', /can only update cluster volumes/],
  ['volume rm --force kept', /^kept$/],
  ['volume create --label a=b unused', /^unused$/],
  ['volume prune --all --force --filter label=a=b', /Deleted Volumes:\nunused/],
  ...[
    '--group a',
    '--scope multi',
    '--sharing all',
    '--type mount',
    '--availability pause',
    '--required-bytes 1m',
    '--limit-bytes 1m',
    '--group a --topology-required a=b',
    '--group a --topology-preferred a=b',
  ].map((flag, index): Row => [`volume create --driver disk ${flag} csi${index}`, /^csi\d$/]),
  ['volume create --driver disk --group a --secret a=b other', /secret not found: b/],
  ['volume create --group a other', /local driver cannot create cluster volumes/],
  ['volume create --driver replicated other', /requires a size/],
  ['volume create csi0', /a cluster volume has that name/],
  ['run --rm --volume csi0:/data web true', /only services can mount cluster volumes/],
  ['volume update --availability drain csi0', /^$/],
  ['volume ls --cluster --filter name=csi0', /csi0 +a +disk +drain +pending creation/],
  ['volume rm --force csi0 csi1 csi2 csi3 csi4 csi5 csi6 csi7 csi8', /csi8$/],
  [`secret create big ${FILES}/big`, /less than 512000 bytes/],
  [`config create big ${FILES}/big`, /less than 1024000 bytes/],
  [`config create ${'a'.repeat(65)} ${FILES}/text`, /only 64/],
  ['network prune --force --filter label=a=b', /Deleted Networks:\nflags/],
  [`secret create --label a=b --template-driver golang text ${FILES}/text`, /^\w{25}$/],
  [`config create --label a=b --template-driver golang text ${FILES}/text`, /^\w{25}$/],
  [`secret create --driver vault other ${FILES}/text`, /vault|driver/],
  ['secret ls --filter label=a=b --format {{.Name}}', /^text$/],
  ['secret ls --quiet', /^\w{25}$/],
  ['config ls --filter name=text --format {{.Name}}', /^text$/],
  ['config ls --quiet', /^\w{25}$/],
  [
    `service create --quiet --no-resolve-image --name reads --secret text --config text web
     sh -c cat</run/secrets/text;echo;cat</text;echo;exec\${IFS}sleep\${IFS}1d`,
    /^\w{25}$/,
  ],
  ['service logs --raw --tail all reads', /on h1\non h1/],
  [
    'service logs --timestamps --no-task-ids --no-trunc --no-resolve --details --since 1h reads',
    /^20\d\d-/,
  ],
  ['service inspect --pretty reads', /Name:\s+reads/],
  ['service inspect --format {{.Spec.Name}} reads', /^reads$/],
  ['service ls --filter mode=replicated --format {{.Name}}', /^reads$/],
  ['service ls --quiet', /^\w+$/],
  ['service ps --filter desired-state=running --no-trunc --format {{.Node}} reads', /^h1$/],
  ['service ps --no-resolve --quiet reads', /^\w+$/],
  ['service scale --detach reads=0', /reads scaled to 0/],
  ['service rollback --detach --quiet reads', /^reads$/],
  ['service inspect --format {{.Spec.Mode.Replicated.Replicas}} reads', /^1$/],
  ['secret inspect --pretty text', /Name:\s+text/],
  ['secret inspect --format {{len .Spec.Data}} text', /^0$/],
  ['config inspect --pretty text', /on {{.Node.Hostname}}/],
  ['config inspect --format {{.Spec.Templating.Name}} text', /^golang$/],
  ['secret rm text', /in use by .*reads/],
  ['config rm text', /in use by .*reads/],
  ['service rm reads', /^reads$/],
  [`stack config --skip-interpolation --compose-file ${FILES}/less.yaml`, /services:\n +one:/],
  [
    `stack deploy --detach=false --quiet --resolve-image never --compose-file ${FILES}/stack.yaml s`,
    /^/,
  ],
  ['stack services --filter name=s_two --format {{.Replicas}} s', /^1\/1/],
  ['stack services --quiet s', /^\w+\n\w+$/],
  [
    `stack deploy --detach --prune --with-registry-auth --resolve-image never --compose-file ${FILES}/less.yaml s`,
    /Removing service s_two/,
  ],
  ['stack ps --filter desired-state=running --no-trunc --format {{.Name}} s', /^s_one\.1$/],
  ['stack ps --no-resolve --quiet s', /^\w+/],
  ['stack ls --format {{.Name}}', /^s$/],
  ['stack rm --detach=false s', /Removing/],
];

export const JOINING = (token: string, first: Host, second: Host): readonly Row[] => [
  [
    `swarm join --token ${token} --advertise-addr ${second.address} --listen-addr 0.0.0.0:2377 --data-path-addr ${second.address}
     --availability pause ${first.address}:2377`,
    /This node joined a swarm as a worker/,
  ],
];
export const LEAVING: readonly Row[] = [
  ['node update --role worker h2', /h2/],
  ['node inspect h2 --format {{.Spec.Availability}}', /^pause$/],
  ['node ps --filter desired-state=running --no-resolve --no-trunc --quiet h2', /^$/],
  ['node ps --format {{.Name}} h2', /^$/],
  ['node demote h1', /last manager/],
  ['node rm --force h2', /^h2$/],
  ['swarm leave', /--force/],
  ['swarm leave --force', /Node left the swarm/],
];

/** Service keys that `docker stack deploy` sends, each with the expected content of the resulting service spec. */
export const COMPOSE_KEYS: readonly Row[] = [
  ['cap_add: [NET_ADMIN]', /"CapabilityAdd":\["CAP_NET_ADMIN"/],
  ['cap_drop: [MKNOD]', /"CapabilityDrop":\["CAP_MKNOD"/],
  ['entrypoint: [sleep]', /"Command":\["sleep"/],
  ['command: [1d]', /"Args":\["1d"/],
  ['configs: [c]', /"ConfigName":"k_c"/],
  ['secrets: [s]', /"SecretName":"k_s"/],
  ['dns: [127.0.0.9]', /"Nameservers":\["127.0.0.9"/],
  ['dns_search: [a.test]', /"Search":\["a.test"/],
  ['env_file: [env]', /"FROM_FILE=1"/],
  ['environment: {A: b}', /"A=b"/],
  ['extra_hosts: ["db:127.0.0.8"]', /"Hosts":\["127.0.0.8 db"/],
  [
    'healthcheck: {test: "true", interval: 1s, start_period: 9s, start_interval: 1s}',
    /"StartInterval":1000000000/,
  ],
  ['hostname: named', /"Hostname":"named"/],
  [`image: "${IMAGE}"`, new RegExp(`"Image":"${IMAGE}`)],
  ['init: true', /"Init":true/],
  ['isolation: default', /"Isolation":"default"/],
  ['labels: {of: container}', /"of":"container"/],
  ['logging: {driver: local}', /"LogDriver":{"Name":"local"/],
  ['networks: {net: {aliases: [other]}}', /"Aliases":\["other"/],
  [
    'ports: [{target: 80, published: 8099, mode: host}]',
    /"PublishedPort":8099,"PublishMode":"host"/,
  ],
  ['read_only: true', /"ReadOnly":true/],
  ['stdin_open: true', /"OpenStdin":true/],
  ['stop_grace_period: 1s', /"StopGracePeriod":1000000000,/],
  ['stop_signal: SIGINT', /"StopSignal":"SIGINT"/],
  ['sysctls: {net.core.somaxconn: 99}', /"net.core.somaxconn":"99"/],
  ['tty: true', /"TTY":true/],
  ['ulimits: {nofile: 999}', /"Name":"nofile","Hard":999/],
  ['user: "7"', /"User":"7"/],
  ['volumes: ["vol:/v", {type: tmpfs, target: /t}]', /"Source":"k_vol".*"Type":"tmpfs"/],
  ['working_dir: /t', /"Dir":"\/t"/],
  ['deploy:\n      mode: replicated', /"Mode":{"Replicated"/],
  ['  replicas: 1', /"Replicas":1/],
  ['  endpoint_mode: dnsrr', /"Mode":"dnsrr"/],
  ['  labels: {of: service}', /"of":"service"/],
  ['  update_config: {parallelism: 3}', /"UpdateConfig":{"Parallelism":3/],
  ['  rollback_config: {parallelism: 4}', /"RollbackConfig":{"Parallelism":4/],
  ['  restart_policy: {condition: on-failure}', /"Condition":"on-failure"/],
  [
    '  resources:\n        limits: {cpus: "1", memory: 64M, pids: 50}',
    /"Limits":{"NanoCPUs":1000000000,"MemoryBytes":67108864,"Pids":50/,
  ],
  [
    '    reservations: {cpus: "0.1", memory: 8M}',
    /"Reservations":{"NanoCPUs":100000000,"MemoryBytes":8388608/,
  ],
  [
    '  placement:\n        constraints: [node.role==manager]',
    /"Constraints":\["node.role==manager"/,
  ],
  ['    preferences: [{spread: node.labels.zone}]', /"SpreadDescriptor":"node.labels.zone"/],
  ['    max_replicas_per_node: 2', /"MaxReplicas":2/],
];

/** Keys that `docker stack deploy` drops, each with the effect that it has in a task under `shoal stack deploy`. */
export const DROPPED_KEYS: readonly (readonly [key: string, script: string, says: RegExp])[] = [
  ['tmpfs: ["/t:size=2m,uid=7"]', 'grep " /t " /proc/mounts', /^tmpfs .*size=2048k.*uid=7/],
  ['shm_size: 3m', 'grep " /dev/shm " /proc/mounts', /size=3072k/],
  ['oom_score_adj: 300', 'cat /proc/1/oom_score_adj', /^300$/],
];

/** Compose files that produce no running task, each with the expected error of the deployment or the task. */
export const UNMET_KEYS: readonly (readonly [ofService: string, ofFile: string, says: RegExp])[] = [
  ['credential_spec: {file: spec.json}', '', /not supported yet: .*CredentialSpec/],
  [
    'deploy: {resources: {reservations: {generic_resources: [{discrete_resource_spec: {kind: gpu, value: 1}}]}}}',
    '',
    /insufficient resources on 1 node: gpu/,
  ],
  [
    'volumes: [{type: cluster, source: v, target: /v}]',
    'volumes: {v: {x-cluster-spec: {group: g}}}',
    /volume.* u_v/,
  ],
];

export const OF_STACK = 'label=com.docker.stack.namespace=k';
/**
 * List commands, each with filters that all select the same row. A value after `|` is one that does not match, for
 * filters that do not accept the value "nothing".
 */
export const FILTERS: readonly (readonly [list: string, ...filters: string[]])[] = [
  [
    'node ls',
    'name=h1',
    'id',
    'node.label=zone',
    'role=manager|worker',
    'membership=accepted|pending',
  ],
  ['node ps', 'name=k_all', 'id', 'desired-state=running|shutdown'],
  ['service ls', 'name=k_all', 'id', OF_STACK, 'mode=replicated|global'],
  ['service ps k_all', 'name=k_all', 'id', 'desired-state=running|shutdown'],
  ['secret ls', 'name=k_s', 'id', OF_STACK],
  ['config ls', 'name=k_c', 'id', OF_STACK],
  [
    'network ls',
    'name=k_net',
    'id',
    OF_STACK,
    'driver=overlay',
    'scope=swarm|local',
    'type=custom|builtin',
  ],
  ['volume ls', 'name=k_v', OF_STACK, 'driver=local', 'dangling=false|true'],
];
