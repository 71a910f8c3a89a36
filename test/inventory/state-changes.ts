// Every command and API route that can change a service, a task or a volume, with what makes it safe for data.
import type { CommandName } from '../sim/operations/data/commands.ts';

/** The gates, each with the file that enforces it. */
export const GATES = {
  start: 'manager/store/start-gate.ts',
  stop: 'manager/store/stop-gate.ts',
  release: 'manager/operations/releases/data-checks.ts',
  replacement: 'manager/safety/transfers.ts',
  move: 'manager/safety/volume-move.ts',
  home: 'manager/safety/home.ts',
  blockers: 'manager/safety/blockers.ts',
  recovery: 'manager/safety/unrestored.ts',
} as const;

export type StateChange = Readonly<{
  /** The commands of `shoal`. Docker's commands are covered by their routes. */
  commands?: readonly string[];
  routes?: readonly string[];
  gates?: readonly (keyof typeof GATES)[];
  /** Why the change needs no gate, or what its gates do not cover. */
  reason?: string;
  /** The commands with which the search for lost data makes this change. */
  searched?: readonly CommandName[];
  /** Why that search cannot make it, and which test does. */
  notSearched?: string;
}>;

const list = (text: string) => text.split(',').map((item) => item.trim());

export const STATE_CHANGES: Readonly<Record<string, StateChange>> = {
  'update the files of a bind': {
    routes: list(`POST /stacks/{name}/binds/compare, POST /stacks/{name}/binds/prepare,
      POST /bind-volumes/{name}/compare, POST /bind-volumes/{name}/prepare`),
    reason: 'A node overwrites a written file only if a preparation names it.',
    notSearched: 'The simulated disks have no files. test/agent/containers/shipped/ draws them.',
  },
  'deploy a stack': {
    commands: list('deploy, stack deploy'),
    routes: list('POST /stacks/{name}/releases'),
    gates: ['release', 'start', 'stop'],
    searched: [
      'deploy',
      'deploy a new volume',
      'deploy --keep-data',
      'deploy --allow-destructive',
      'deploy an environment',
      'deploy with or without x-replicate',
      'deploy with or without a group',
      'deploy another replica count',
      'deploy with or without an explicit choice',
      'deploy with or without a worker',
      'deploy a renamed service',
      'deploy with or without another mount',
      'deploy with or without an external network',
    ],
  },
  'deploy a stack from Git': {
    commands: list('git follow, git sync, git approve, git resume'),
    routes: list(`POST /stacks/{name}/git, POST /stacks/{name}/git/sync,
      POST /stacks/{name}/git/approve, POST /stacks/{name}/git/resume`),
    gates: ['release', 'start', 'stop'],
    notSearched: 'It runs "deploy", which is searched.',
  },
  'release the stored values of a stack': {
    commands: list('env apply, env rotate'),
    routes: [],
    gates: ['release', 'start', 'stop'],
    notSearched: 'It submits its changes as a release, like "deploy", which is searched.',
  },
  'roll a stack back, or cancel its release': {
    commands: list('rollback, stack rollback, stack cancel'),
    routes: list('POST /stacks/{name}/rollback, POST /stacks/{name}/cancel'),
    gates: ['release', 'start', 'stop'],
    searched: ['rollback', 'rollback --keep-data', 'rollback --allow-destructive', 'stack cancel'],
  },
  'create a service': {
    commands: list('service create, migrate'),
    routes: list('POST /services/create'),
    gates: ['start', 'home', 'recovery'],
    reason: "As in Swarm, a new service can mount another one's volume.",
    searched: ['docker stack deploy'],
  },
  'update, restart or roll back a service, or run a job': {
    commands: list(`restart, service update, service restart, service rollback, service run-now,
      rollout abort, secret rotate, config rotate`),
    routes: list('POST /services/{id}/update'),
    gates: ['start', 'stop', 'home', 'recovery'],
    searched: [
      'docker stack deploy',
      'service rollback',
      'restart',
      'restart --recreate',
      'run a job',
    ],
  },
  'scale a service': {
    commands: list('scale, service scale'),
    gates: ['start', 'stop', 'home'],
    searched: ['scale to 0', 'scale to 1', 'scale to 2 and back', 'scale the web server'],
  },
  'autoscale a service': {
    commands: list('service autoscale'),
    routes: list('POST /services/{id}/autoscale'),
    gates: ['start', 'stop', 'home'],
    searched: ['autoscale a database', 'sleep and wake', 'burst'],
  },
  'steer an update, or rebalance': {
    commands: list('rollout pause, rollout resume, rollout promote, service rebalance'),
    routes: list('POST /services/{id}/rollout, POST /services/{id}/rebalance'),
    gates: ['start', 'stop'],
    searched: ['rollout pause or resume', 'rebalance'],
  },
  'run a one-off task': {
    commands: list('run'),
    routes: list(`POST /services/{id}/run, POST /tasks/{id}/start, POST /tasks/{id}/renew,
      DELETE /tasks/{id}`),
    gates: ['start', 'stop', 'home'],
    searched: ['run', 'run a client'],
  },
  'remove a service or a stack': {
    commands: list('service rm, stack rm'),
    routes: list(
      'DELETE /services/{id}, DELETE /stacks/{name}/releases, DELETE /stacks/{name}/volumes',
    ),
    gates: ['stop'],
    reason: 'Volumes stay, unless the operator asks for their removal.',
    searched: ['service rm'],
  },
  'drain, label or pause a node': {
    commands: list('node drain, node activate, node pause, node label'),
    routes: list('POST /nodes/{id}/update'),
    gates: ['stop', 'move', 'start'],
    searched: ['node drain', 'node activate'],
  },
  'reboot or upgrade nodes': {
    commands: list('cluster reboot, cluster upgrade, cluster maintenance'),
    routes: list('POST /cluster/maintenance'),
    gates: ['blockers', 'stop'],
    searched: ['cluster reboot'],
  },
  'remove nodes': {
    commands: list('node rm, node replace, node autoscale'),
    routes: list('DELETE /nodes/{id}, POST /cluster/hosts'),
    gates: ['blockers', 'stop', 'home'],
    searched: ['node rm', 'node autoscale'],
  },
  'leave a cluster, or end a local one': {
    commands: list('node leave, local'),
    routes: list('POST /swarm/leave'),
    gates: ['home'],
    reason: 'The managers treat the node as lost. A local cluster exists only for trials.',
    notSearched: 'The search cuts hosts off instead, which is all that the managers see.',
  },
  'move a volume, or choose its copy': {
    commands: list('volume move, volume use'),
    routes: list('POST /cluster/volume-locations/{name}, POST /services/{id}/volume-move'),
    gates: ['move', 'stop'],
    searched: ['volume move', 'volume use', 'volume move of uploads', 'volume use of uploads'],
  },
  "replace a volume's content": {
    commands: list('volume empty, volume revert, backup restore'),
    routes: list('POST /cluster/volume-replacements'),
    gates: ['replacement', 'stop'],
    reason: 'The previous content is set aside.',
    searched: ['volume empty', 'volume revert'],
  },
  'restore an archive into a volume': {
    commands: list('backup restore volume'),
    routes: list('POST /volumes/{name}/archive, POST /cluster/volumes/{name}/archive'),
    reason: 'The node refuses a volume that is not empty.',
    notSearched: 'No manager takes part. The tests of the agent cover it.',
  },
  'recover a cluster': {
    commands: list('backup recover, backup restore cluster, backup release'),
    routes: list('POST /cluster/recovery, POST /cluster/restore, POST /cluster/drill'),
    gates: ['recovery', 'stop'],
    notSearched: 'It gives up the writes since the backup. The simulation of operations covers it.',
  },
  'pause tasks for a backup': {
    commands: list('backup schedule, backup now, backup resume, backup create volume'),
    routes: list(`POST /cluster/backup-schedule, POST /cluster/backup-schedule/run,
      POST /cluster/backup-schedule/resume`),
    reason: 'A backup only reads the volume. A scheduled pause asks the availability budget.',
    searched: ['backup now'],
  },
  'remove or prune volumes': {
    commands: list('volume rm'),
    routes: list(`DELETE /volumes/{name}, DELETE /nodes/{node}/volumes/{name}, POST /volumes/prune,
      DELETE /volumes/{name}/snapshots/{snapshot}`),
    reason: 'The node refuses or skips a volume that a container or a service uses.',
    searched: ['docker volume prune --all'],
  },
  'create, grow or configure a volume': {
    commands: list('volume create, volume update, volume expand, volume snapshot'),
    routes: list(`POST /volumes/create, PUT /volumes/{name}, POST /volumes/{name}/expand,
      POST /volumes/{name}/snapshots, POST /volumes/{name}/labels`),
    gates: ['stop'],
    reason: 'The content does not change.',
    notSearched: 'The simulation of replication covers it.',
  },
  'take a cluster volume from a lost node': {
    commands: list('volume detach, volume promote'),
    routes: list('POST /volumes/{name}/detach, POST /volumes/{name}/promote'),
    gates: ['stop'],
    reason: "These are the operator's documented overrides of the claims, and can lose data.",
    notSearched: 'The simulations of replication and of cluster volumes cover it.',
  },
  "act inside a task's container": {
    commands: list('exec, attach, cp'),
    routes: list(`POST /containers/{id}/exec, POST /containers/{id}/attach, POST /exec/{id}/start,
      POST /exec/{id}/kill, PUT /containers/{id}/archive`),
    reason: "No task starts. A server's own lock file works within its container.",
    notSearched: 'A simulated task has no processes.',
  },
  'operate on a container of one node': {
    routes: list(`POST /containers/create, POST /containers/prune, DELETE /containers/{id},
      DELETE /containers/{id}/{alias}, POST /containers/{id}/start, POST /containers/{id}/stop,
      POST /containers/{id}/restart, POST /containers/{id}/kill, POST /containers/{id}/pause,
      POST /containers/{id}/unpause, POST /containers/{id}/rename, POST /containers/{id}/update,
      POST /containers/{id}/checkpoints, DELETE /containers/{id}/checkpoints/{name}`),
    gates: ['start'],
    reason:
      "The gate covers the replacement of a killed task. As in Docker, a standalone container can mount a service's volume.",
    searched: ['docker kill', 'docker kill of one container'],
  },
};

/** The other commands, and the other routes whose method is not GET or HEAD, by what they do instead. */
export const OTHERS: Readonly<Record<string, readonly string[]>> = {
  'only read or plan': list(`status, env, top, audit, events, info, doctor, ps, logs, completion,
    port-forward, node ls, node inspect, node ps, node df, service ls, service ps, service inspect,
    service logs, service explain, service recommend, service plan, stack diff, stack history,
    stack ls, stack services, stack ps, volume ls, volume inspect, backup status, backup ls,
    backup verify, backup create cluster, compose autoscale, POST /services/check,
    POST /services/plan, POST /services/{id}/plan, POST /stacks/{name}/check,
    POST /containers/{id}/wait, POST /containers/{id}/resize, POST /exec/{id}/resize`),
  'read or stop a deployment from Git': list(`git status, git logs, git pause, git unfollow,
    POST /git/host-key, POST /stacks/{name}/git/pause, DELETE /stacks/{name}/git`),
  'change the client, or open the dashboard, which uses the listed routes': list(`context ls,
    context create, context update, context use, context rm, login, logout, dashboard, POST /auth`),
  'change the members or the settings of the cluster': list(`cluster init, cluster prepare,
    cluster readdress, cluster create, cluster update, cluster ca, cluster join-token,
    cluster unlock-key, node add, node promote, node demote, node setup, node join, node unlock,
    POST /swarm/init, POST /swarm/join, POST /swarm/unlock, POST /swarm/update,
    POST /cluster/addresses, POST /cluster/handover, POST /cluster/packages/{digest}`),
  'change the history of releases or backups': list(`stack prune, backup prune, backup accept,
    backup off, POST /stacks/{name}/prune, POST /cluster/backup-schedule/accept,
    POST /cluster/backup-schedule/prune`),
  'change secrets, configs or networks': list(`env set, env unset, env import,
    POST /stacks/{name}/values, secret ls, secret create, secret inspect, secret rm,
    config ls, config create, config inspect, config rm, network ls, network create,
    network inspect, network rm, POST /secrets/create, POST /secrets/{id}/update,
    POST /secrets/{id}/blob, DELETE /secrets/{id}, POST /configs/create, POST /configs/{id}/update,
    DELETE /configs/{id}, POST /networks/create, POST /networks/prune, DELETE /networks/{id},
    POST /networks/{id}/connect, POST /networks/{id}/disconnect`),
  'change routes, certificates, DNS, addresses or alerts':
    list(`route ls, route logs, route proxy inspect,
    route proxy update, cert ls, cert renew, cert ca, cert acme, dns enable, dns ls, dns adopt,
    address add, address ls, address rm, POST /cluster/floating-addresses,
    DELETE /cluster/floating-addresses/{address},
    dns resume, dns disable, alert ls, alert sink add, alert sink ls, alert sink test,
    alert sink rm, POST /cluster/ingress, POST /cluster/ingress/acme, DELETE /cluster/ingress/acme,
    POST /cluster/ingress/certificates/{host}/renew, POST /cluster/dns, DELETE /cluster/dns,
    POST /cluster/dns/adopt, POST /cluster/dns/resume, POST /cluster/alert-sinks/{name}/test`),
  'change users or sessions': list(`user add, user ls, user rm, user role, user password, user link,
    user unbind, token create, token ls, token rm, POST /users/create, POST /users/{name}/link,
    POST /users/{name}/unbind, POST /users/{name}/update, DELETE /users/{name}, POST /tokens/create,
    DELETE /tokens/{id}, POST /sign-in, POST /sign-in/provider, POST /sign-out, POST /password`),
  'change images or plugins': list(`compose build, image ls, image load, image build, image sbom,
    image scan, image generate-key, image sign, image verify, image policy, POST /build,
    POST /build/cancel, POST /build/prune, POST /commit, POST /grpc, POST /session,
    POST /cluster/image-policy, POST /images/create, POST /images/load, POST /images/prune,
    POST /images/{name*}/push, POST /images/{name*}/signatures, POST /images/{name*}/tag,
    POST /images/{name*}/verify, DELETE /images/{name*}, POST /service-images/build,
    POST /service-images/chunks, POST /service-images/load, POST /service-images/missing,
    POST /plugins/create, POST /plugins/pull, POST /plugins/{name*}/disable,
    POST /plugins/{name*}/enable, POST /plugins/{name*}/push, POST /plugins/{name*}/set,
    POST /plugins/{name*}/upgrade, DELETE /plugins/{name*}`),
};
