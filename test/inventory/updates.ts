// Lists every command of the CLI. One that updates something has rows that each change a single setting.

/** A command line, and the settings that it changes, by the start of their path. `$DIR` is a directory with test files. */
export type Update = readonly [line: string, ...changes: string[]];

const list = (text: string) => text.split(',').map((name) => name.trim());

/** Gives the settings values other than their defaults, so that a reset is visible. */
export const SETUP = `
secret create passphrase $DIR/token -l team=a
secret create dns-token $DIR/token
secret create eab $DIR/token
secret create password $DIR/token -l team=a
config create site $DIR/token -l team=a
stack deploy -y -c $DIR/app.yaml app
service autoscale app_web --min 1 --max 9 --cpu 0.5 --tolerance 20% --mode recommend
cluster update --no-image-checks
image policy --signed-by $DIR/a.pub --for registry.example/* --vulnerability-db /osv.zip --severity high
backup schedule @daily --to /backups --passphrase-secret passphrase --keep 3 --stack app --exclude cache --verify @weekly --time-zone Europe/Berlin
cluster reboot --window Sun_03:00-05:00 --time-zone Europe/Berlin --timeout 7m --lb-delay 9s
node label h2 zone=a disk=ssd
node autoscale --max 9 --min 1 --adding 3 --idle 7m --pack yes
route proxy update --constraint node.role==manager --trusted-proxy 10.0.8.0/24 --proxy-protocol yes --access-log yes --access-log-driver syslog --access-log-opt syslog-address=tcp://192.0.2.1:514 --access-log-opt tag=a
cert acme enable --directory https://ca.test/eab --email a@example.org --accept-terms --ca-root $DIR/root.pem --eab-key-id id --eab-secret eab --dns-for-all --profile classic
dns enable --provider cloudflare --zone example.org --secret dns-token --ttl 120s --delegate a.example.org
user add ann --role viewer --prefix app_ --label team=a --use-hosts --password-file $DIR/token
volume create --driver disk --type mount --group g --label a=1 --label b=2 --availability pause --detach data
env set -y --stack site A=1 B=2
git follow https://git.test/a.git --stack site --branch next --path shop --compose-file a.yaml --profile a --token-file $DIR/token --use-hosts --timeout 3m -d
git pause --stack site
`
  .trim()
  .split('\n');

/** The rows run in this order on one cluster. An underscore after `Sun` or `Sat` stands for a space. */
export const UPDATES: readonly Update[] = [
  ['context update prod unix:///other.sock', 'context.managers'],
  ['context update prod --forget-cluster', 'context.tie'],
  ['login a.example --username ann --password-file $DIR/right', 'client.auths.a.example'],
  ['logout a.example', 'client.auths.a.example'],

  ['cluster update --image-checks', 'cluster.imageChecksOff'],
  ['cluster update --no-image-checks', 'cluster.imageChecksOff'],
  ['cluster ca --rotate --timeout 1ms', 'cluster.forceRotate'],
  ['cluster reboot --window Sat_01:00-02:00', 'window.times'],
  ['cluster reboot --window Sat_01:00-02:00 --timeout 8m', 'window.timeoutMs'],
  ['docker swarm update --task-history-limit 2', 'cluster.taskHistoryLimit'],

  ['image policy --signed-by $DIR/b.pub', 'cluster.imagePolicy.keysPem'],
  ['image policy --vulnerability-db /new.zip', 'cluster.imagePolicy.vulnerabilityDb'],
  ['image policy --severity low', 'cluster.imagePolicy.leastSeverity'],
  ['image policy --for other.example/*', 'cluster.imagePolicy.repositories'],
  ['image policy --no-signatures', 'cluster.imagePolicy.keysPem'],
  ['image policy --signed-by $DIR/a.pub', 'cluster.imagePolicy.keysPem'],
  [
    'image policy --no-vulnerability-check',
    'cluster.imagePolicy.vulnerabilityDb',
    'cluster.imagePolicy.leastSeverity',
  ],

  ['backup schedule @hourly', 'cluster.backupSchedule.schedule'],
  ['backup schedule --keep 5', 'cluster.backupSchedule.keepCount'],

  ['route proxy update --http-port 8080', 'cluster.httpIngress.httpPort'],
  ['route proxy update --access-log-opt tag=b', 'cluster.httpIngress.accessLogOptions.tag'],
  ['route proxy update --access-log-driver syslog'],
  ['route proxy update --access-log-opt tag=', 'cluster.httpIngress.accessLogOptions.tag'],
  ['cert acme enable --email b@example.org', 'cluster.acme.email'],
  ['cert acme enable --no-dns-for-all', 'cluster.acme.dnsForAll'],
  ['cert acme enable --directory https://new.test/eab --accept-terms', 'cluster.acme.directory'],
  ['cert acme enable --ca-root=', 'cluster.acme.caPem'],
  ['dns enable --zone example.com', 'cluster.dns.zones'],
  ['dns enable --provider hetzner --secret dns-token', 'cluster.dns.provider'],

  ['node autoscale --max 5', 'cluster.hostPool.max'],
  ['node label h2 zone=b', 'node.h2.labels.zone'],
  ['node promote h2', 'node.h2.role'],
  ['node demote h2', 'node.h2.role'],
  ['node pause h2', 'node.h2.availability'],
  [
    'node drain h2 --keep-volumes --deadline 1h',
    'node.h2.availability',
    'node.h2.keepVolumes',
    'node.h2.drainUntilMs',
  ],
  ['node drain h2'],
  ['node drain h2 --allow-downtime', 'node.h2.allowDowntime'],
  ['docker node update --label-add rack=1 h2', 'node.h2.labels.rack'],
  ['node drain h2 --no-keep-volumes', 'node.h2.keepVolumes'],
  ['node activate h2', 'node.h2.availability', 'node.h2.drainUntilMs', 'node.h2.allowDowntime'],

  ['service autoscale app_web --max 5', 'service.app_web.autoscale.max'],
  ['service scale -d app_web=2', 'service.app_web.mode'],
  ['scale -d --stack app web=3', 'service.app_web.mode'],
  ['service update -d --image web:2 app_web', 'service.app_web.task.container.image'],
  ['service rollback -d app_web', 'service.app_web.task.container.image'],
  ['service restart -d -y app_web', 'service.app_web.task.forceUpdate'],
  ['restart -d -y --stack app web', 'service.app_web.task.forceUpdate'],
  ['service run-now -d app_report', 'service.app_report.task.forceUpdate'],
  ['docker service update -d --label-add a=b app_web', 'service.app_web.labels.a'],
  ['docker service update -d --update-delay 1ms app_web', 'service.app_web.update.delayNs'],
  [
    'secret rotate password $DIR/other',
    'secret.password.data',
    'secret.password.labels.shoal.version',
  ],
  ['config rotate site $DIR/other', 'config.site.data', 'config.site.labels.shoal.version'],
  ['volume update --availability active data', 'volume.data.availability'],
  ['volume update --label-add a=2 data', 'volume.data.labels.a'],

  ['user role ann operator', 'user.ann.role'],
  ['user role ann operator --prefix shop_ --label team=a', 'user.ann.limit.prefixes'],
  ['user role ann operator --no-use-hosts', 'user.ann.mayUseHosts'],
  ['user password ann --password-file $DIR/other', 'user.ann.password'],
  ['user role ann operator --unscoped', 'user.ann.limit'],

  ['env set -y --stack site A=3', 'values.Variables.A'],
  ['env unset -y --stack site B', 'values.Variables.B'],
  ['env import -y --stack site --login b.example', 'values.Logins.b.example'],
  ['git follow --stack site --timeout 4m -d', 'git.settings.timeoutMs'],
  ['git follow https://git.test/a.git --stack site --branch main -d', 'git.settings.branch'],
  ['git follow --stack site --no-use-hosts -d', 'git.settings.mayUseHosts'],
  ['git follow --stack site --profile= -d', 'git.settings.profiles'],
  ['git resume --stack site -d', 'git.paused'],
  ['git pause --stack site', 'git.paused'],
];

/** The commands without a row, by the reason. */
export const WITHOUT_ROW: Readonly<Record<string, readonly string[]>> = {
  'only read': list(`context ls, status, env, git status, git logs, cluster join-token,
    cluster unlock-key, node ls, node inspect, node ps, node df, service ls, service ps,
    service inspect, service logs, service explain, service recommend, service plan, stack diff,
    stack history, stack ls, stack services, stack ps, secret ls, secret inspect, config ls,
    config inspect, network ls, network inspect, route ls, route logs, route proxy inspect, cert ls,
    cert ca, dns ls, address ls, volume ls, volume inspect, top, alert ls, alert sink ls, user ls, token ls, audit,
    events, backup status, backup ls, backup verify, compose autoscale, info, doctor, ps, image ls,
    image sbom, image scan, image verify, logs, completion`),
  'create an object': list(`context create, cluster init, cluster create, node add, node join,
    service create, secret create, config create, network create, volume create, volume snapshot,
    address add, alert sink add, user add, user link, token create, backup create cluster, backup create volume,
    compose build, image load, image build, image generate-key, image sign, migrate, local`),
  'remove an object or a whole group of settings': list(`context rm, git unfollow, node rm,
    node leave, service rm, stack prune, stack rm, secret rm, config rm, network rm, dns disable,
    address rm, volume rm, alert sink rm, user rm, token rm, backup off`),
  'replace everything with a file, a release or a backup': list(`deploy, rollback, stack deploy,
    env apply, env rotate, stack rollback,
    backup restore, backup recover, backup restore cluster, backup restore volume`),
  'select a context, which is their only setting': ['context use'],
  'start or control an operation': list(`run, exec, attach, cp, port-forward, dashboard, git sync,
    git approve, cluster prepare, cluster readdress, cluster upgrade, cluster maintenance,
    node replace, node setup, node unlock, service rebalance, rollout pause, rollout resume,
    rollout promote, rollout abort, stack cancel, cert renew, dns adopt, dns resume, volume expand,
    volume move, volume use, volume empty, volume revert, volume detach, volume promote,
    alert sink test, user unbind, backup now, backup prune, backup accept, backup resume,
    backup release`),
};
