import { IMAGE } from './cluster.ts';

/** `keeps running`: the test stops the command once it has printed the expected output. `reports`: any exit code is valid. */
type Outcome = 'succeeds' | 'is rejected' | 'keeps running' | 'reports';

/** Files in the working directory of the commands. */
export const INPUT_FILES: Readonly<Record<string, string>> = {
  passphrase: 'a passphrase that is long enough\n',
  Dockerfile: `FROM ${IMAGE}\nLABEL built=yes\n`,
  'spec.json': JSON.stringify({
    Name: 'planned',
    TaskTemplate: { ContainerSpec: { Image: IMAGE } },
  }),
  'webhook.txt': 'https://127.0.0.1:9/hook\n',
  'build.yaml': 'services: {app: {build: .}}\n',
  'compose.yaml': `
services:
  app:
    image: ${IMAGE}
    stop_signal: SIGKILL
    volumes: [data:/data]
    secrets: [key]
    configs: [site]
  idle: {image: "${IMAGE}", deploy: {replicas: 0}, x-cron: "0 3 1 1 *", command: "true"}
volumes: {data: }
secrets: {key: {file: ./passphrase}}
configs: {site: {content: first}}
`,
  'scaled.yaml': 'services: {app: {image: app, x-autoscale: {max: 3, cpu: 60%}}}\n',
};

/**
 * One run of each `shoal` command, in order, against a cluster of one host with the services `web` and `talk`. A command that needs
 * a second host or another daemon runs until the daemon rejects it. `setup` would change this machine, so it only prints help.
 */
export const COMMAND_RUNS: readonly (readonly [line: string, output: RegExp, outcome?: Outcome])[] =
  [
    ['node setup --help', /^Usage: shoal node setup/],
    ['local up --help', /^Usage: shoal local/],
    ['local status --name $CLUSTER', /^h1 .* running active/],
    ['info', /h1/],
    ['status', /^h1 +leader.*^Health: /ms, 'reports'],
    ['doctor', /kernel/, 'reports'],
    ['ps', /talk/],
    ['top --no-stream', /scaled/],
    ['node ls', /h1/],
    ['node inspect h1', /^Role: +manager/m],
    ['node label h1 zone=b', /labels of h1/],
    ['node pause h1', /h1 is paused/],
    ['node activate h1', /h1 is active/],
    ['node promote h1', /h1 is a manager/],
    ['node demote h1', /last manager/, 'is rejected'],
    ['events --since 1h --until 0s --filter type=node', /node update h1/],
    [
      'login 127.0.0.1:9 --username ann --password-file passphrase',
      /127\.0\.0\.1:9/,
      'is rejected',
    ],
    ['logout 127.0.0.1:9', /not logged in/],
    ...['secret', 'config'].flatMap((kind): [string, RegExp][] => [
      [`${kind} create spare passphrase`, /\w/],
      [`${kind} ls`, /spare/],
      [`${kind} inspect spare`, /no service/],
      [`${kind} rm --yes spare`, /spare/],
    ]),
    ['node df', /^h1: .* free on the disk.*^images of containers/ms],
    ['migrate --from unix://$PWD/docker.sock --plan', /cannot connect to Docker/, 'is rejected'],
    ['context create prod ssh://h1.invalid', /prod/],
    ['context update prod ssh://h2.invalid', /prod/],
    ['context ls', /prod +ssh:\/\/h2/],
    ['context use default', /default/],
    ['context rm prod', /prod/],
    ['dashboard', /http:\/\/127\.0\.0\.1/, 'keeps running'],

    ['image load ../web.tar', /shoal-web/],
    ['image build --tag built:1 .', /built:1/],
    ['image ls', /built/],
    ['image sbom built:1', /SPDX/],
    ['image scan --db missing.zip built:1', /missing\.zip/, 'is rejected'],
    ['image generate-key --passphrase-file passphrase', /cosign\.pub/],
    ['image sign --key cosign.key --passphrase-file passphrase built:1', /sha256:/],
    ['image verify --key cosign.pub built:1', /signed/],
    ['compose build build.yaml', /work-app/],
    ['compose autoscale scaled.yaml', /autoscale\.max/],

    ['network create back', /\w/],
    ['network ls', /back/],
    ['network inspect back', /overlay/],
    ['network rm back', /back/],
    [`service create --name idle --replicas 0 ${IMAGE}`, /\w/],
    ['service ls', /idle/],
    ['service ps web', /web\.1/],
    ['service logs talk', /from the package/],
    ['logs talk --grep th.+package', /^talk\.1\.\w+@h1 \| .*from the package/],
    ['service scale idle=0', /idle/],
    ['service update idle --image built:1', /idle/],
    ['service inspect idle', /built:1/],
    ['service rollback talk', /no previous spec/, 'is rejected'],
    ['rollout pause idle', /update/, 'is rejected'],
    ['rollout resume idle', /update/, 'is rejected'],
    ['rollout promote idle', /update|canary/, 'is rejected'],
    ['rollout abort web', /no update in progress/, 'reports'],
    ['service rebalance web', /web/],
    ['service autoscale web --max 2 --cpu 0.5', /web/],
    ['service explain web', /web\.1/],
    ['service recommend web', /web/],
    ['service plan --file spec.json', /h1/],
    ['service rm idle', /idle/],
    ['exec web echo inside', /^inside/],
    ['cp web.1:/etc/hostname copied', /^$/],
    ['port-forward web :80', /port 80/, 'keeps running'],
    ['attach missing', /missing/, 'is rejected'],

    ['route ls', /HOST|ROUTE/],
    ['route logs', /^/],
    ['route proxy update --https-port 8443', /^/],
    ['route proxy inspect', /8443/],
    [
      'cert acme enable --directory https://127.0.0.1:9/dir --email ann@example.com --accept-terms',
      /127\.0\.0\.1:9/,
      'is rejected',
    ],
    ['cert ls', /^HOST +SOURCE/],
    ['cert renew missing.example.com', /missing\.example\.com/, 'is rejected'],
    ['cert ca', /BEGIN CERTIFICATE/],

    ['volume create --detach --driver absent.csi.test --type mount files', /files/],
    ['volume inspect files', /absent\.csi\.test/],
    ['volume update --availability pause files', /files/],
    ['volume ls', /files/],
    ['volume snapshot ls files', /NAME/],
    ['volume expand missing 2G', /missing/, 'is rejected'],
    ['volume detach files h1', /files|h1/, 'is rejected'],
    ['volume promote files h1 --accept-data-loss', /not a replicated volume/, 'is rejected'],
    ['volume rm --force files', /files/],

    ['stack diff shop', /shop_app/],
    ['stack deploy --resolve-image never shop', /shop_app/],
    ['stack ls', /shop/],
    ['stack services shop', /shop_app/],
    ['stack ps shop', /shop_app\.1/],
    ['stack history shop', /^1 .* deployed/m],
    ['stack rollback shop', /no earlier successful release/, 'is rejected'],
    ['stack prune --keep 10 shop', /removed 0 releases/],
    ['stack cancel shop', /no release in progress/, 'is rejected'],
    ['service run-now shop_idle', /shop_idle/],
    ['config rotate shop_site passphrase', /shop_site/],
    ['secret rotate shop_key passphrase', /shop_key/],
    ['backup create volume shop_data data.tar.gz', /data\.tar\.gz/],
    ['backup restore volume restored data.tar.gz', /restored/],
    ['volume move restored --to h2', /h2/, 'is rejected'],
    ['volume use restored h2', /h2/, 'is rejected'],
    ['backup schedule @daily --to $PWD --passphrase-secret shop_key', /scheduled/],
    ['backup now', /bytes/],
    ['backup status', /@daily/],
    ['backup ls', /\.backup/],
    [
      'backup restore missing.backup --passphrase-file passphrase',
      /not the name of a backup/,
      'reports',
    ],
    ['backup verify missing.backup', /not the name of a backup/, 'reports'],
    ['backup accept missing.backup', /not reported/, 'is rejected'],
    ['backup recover --from $PWD --plan', /a recovery needs new hosts/, 'is rejected'],
    ['backup resume', /next scheduled time/],
    ['backup off', /^$/],
    ['stack rm shop', /shop_app/],

    ['user add ann --role operator --password-file passphrase', /ann/],
    ['user role ann admin', /ann/],
    ['user password ann --password-file passphrase', /ann/],
    ['user link ann', /shoal-link-/],
    ['user unbind ann', /ann/],
    ['user ls', /ann +admin/],
    ['token create deploy --user ann', /\w/],
    ['token ls', /deploy/],
    ['token rm deploy', /deploy/],
    ['user rm ann', /ann/],
    ['audit', /ann/],

    ['alert sink add slack --url-file webhook.txt', /test message failed/, 'is rejected'],
    [
      'alert sink add email --smtp smtp://127.0.0.1:9 --from a@example.com --to b@example.com',
      /test message failed.*refused/i,
      'is rejected',
    ],
    ['alert ls', /^SEVERITY +KIND/],
    ['alert sink ls', /NAME +TYPE/],
    ['alert sink test slack', /slack not found/, 'is rejected'],
    ['alert sink rm slack', /slack not found/, 'is rejected'],

    ['cluster upgrade', /all nodes run/],
    ['cluster reboot --window off', /window is off/],
    ['cluster maintenance', /Plan: none/],
    ['cluster ca', /BEGIN CERTIFICATE/],
    ['image policy', /\w/],
    ['node autoscale', /\w/],
    ['backup create cluster state.backup --passphrase-file passphrase', /state\.backup/],
    ['backup restore cluster state.backup --passphrase-file passphrase', /already/, 'is rejected'],
    ['cluster update --no-mesh', /mesh is off/],
    ['cluster join-token worker', /SWMTKN/],
    ['cluster unlock-key', /^\s*$/],
    ['node unlock --key-file passphrase', /lock/, 'is rejected'],
    ['cluster create', /already/, 'is rejected'],
    ['node join --token-file passphrase 127.0.0.1:9', /already|token/, 'is rejected'],
    ['cluster init root@127.0.0.1:9', /PROBLEM ssh/, 'is rejected'],
    ['node add root@127.0.0.1:9', /PROBLEM ssh/, 'is rejected'],
    ['node rm h1', /last manager/, 'is rejected'],
    ['node drain h1', /h1/],
    ['node leave --force', /^$/],
  ];
