// The guides whose commands tutorial.test.ts runs, with their inputs and expected output.
import type { Guide, Step } from '../support/guide.ts';

/** The images of the guides. Each is a tag of the test image with the following programs. */
export const GUIDE_IMAGES = [
  'alpine:3.21',
  'nginx:1.27',
  'nginx:1.28',
  'postgres:17',
  'redis:7',
  'varnish:7',
  'wordpress:6-fpm',
];

/** Shell scripts that take the place of the programs which the guides run in those images. */
export const GUIDE_PROGRAMS: Readonly<Record<string, string>> = {
  getent: 'exec nslookup -type=a "$2"',
  nginx: 'echo "nginx $*"',
  pg_isready: 'true',
  psql: 'exec cat',
  python: 'echo "ran $*"',
};

// The test machine can have problems of its own, such as a disk that is nearly full.
export const STATUS: Step = { exits: [0, 3, 4], shows: /^Health: /m };
const DOCTOR: Step = { exits: [0, 1], shows: /^ok +clock/m };
export const DEPLOYED: Step = { shows: /^Deployed release \d+ of stack /m };
const ENDLESS: Step = { skip: 'It runs until it is interrupted.' };
const dockerfile = 'echo "FROM nginx:1.27" > Dockerfile';

const troubleshooting: Guide = {
  name: 'troubleshooting',
  replace: [['rm /files/', 'rm -f /files/']],
  steps: {
    'shoal status': {
      ...STATUS,
      before: `echo 'services: {web: {image: "nginx:1.27", deploy: {replicas: 3}}}' > compose.yaml
        shoal deploy`,
    },
    'shoal doctor': DOCTOR,
    'service explain': { shows: /web\.3 +running/ },
  },
};

const monitoring: Guide = {
  name: 'monitoring',
  steps: { 'shoal status': STATUS, 'shoal doctor': DOCTOR },
};

const resources: Guide = {
  name: 'resources',
  steps: { 'service recommend': { shows: /^shop_web: /m } },
};

const stacks: Guide = {
  name: 'stacks',
  replace: [['rm --volumes shop', 'rm --volumes --yes shop']],
  steps: {
    'rm --volumes': {
      before: 'shoal volume create --label com.docker.stack.namespace=shop shop_data',
      shows: /^Removing volume shop_data$/m,
    },
    'diff --accept-changes': {
      before: 'echo "events {}" > nginx.conf',
      shows: /^bind \.\/nginx\.conf: shipped from the project, read-only$/m,
    },
    'shoal deploy': DEPLOYED,
    'shoal status': { ...STATUS, shows: /web +3\/3/ },
    'stack ps': { shows: /shop_cache\.1 .* Running/ },
  },
};

const updates: Guide = {
  name: 'updates',
  replace: [['drain-delay: 5s', 'drain-delay: 1s']],
  steps: {
    'shoal deploy': DEPLOYED,
    'echo TAG': {},
    'service inspect': {
      // This update stays in progress, because it waits after its first task.
      before: `echo TAG=1.27 >> .env
        echo 'services: {web: {deploy: {update_config: {delay: 1h}}}}' > compose.override.yaml
        shoal deploy --detach`,
      eventuallyShows: /updating/,
    },
    'rollout abort': { shows: /shop_web/ },
  },
};

const releases: Guide = {
  name: 'releases',
  replace: [['git rev-parse --short HEAD', 'echo 3f9c2ab']],
  steps: {
    'deploy --note': {
      before: `echo 'services: {web: {image: "nginx:1.27", deploy: {update_config: {monitor: 1s}}}}' > old.yaml
        shoal deploy -c old.yaml
        sed s/1.27/1.28/ old.yaml > compose.yaml`,
      shows: /^Deployed release 2 /m,
    },
    'stack history': { shows: /^2 .* deployed +web +3f9c2ab/m },
    'diff --release': { shows: /nginx:1\.27/ },
    'shoal rollback': { shows: /release 3 / },
    'deploy --prune': {
      before: 'sed s/web:/site:/ old.yaml > compose.yaml',
      shows: /Removing service shop_web/,
    },
    'deploy --expires': DEPLOYED,
  },
};

const jobs: Guide = {
  name: 'jobs',
  replace: [['sleep 3', 'sleep 0']],
  steps: {
    'shoal deploy': DEPLOYED,
    'service explain': { shows: /Europe\/Berlin/ },
    'shoal logs': { eventuallyShows: /UTC \d{4}$/m },
  },
};

const networks: Guide = {
  name: 'networks',
  steps: {
    'shoal deploy': DEPLOYED,
    'shoal exec': { shows: /^Name:\s+db\nAddress: 10\./m },
    'network inspect': { shows: /overlay/ },
  },
};

const tasks: Guide = {
  name: 'tasks',
  replace: [['/var/log/nginx', '/www']],
  steps: {
    'exec -it': { skip: 'It needs a terminal.' },
    'cat /etc/hostname': { before: 'shoal scale web=2', shows: /^shop-web-2$/ },
    'psql <': { before: 'echo "select 1;" > dump.sql', shows: /^select 1;$/ },
    'shoal run': { shows: /^nginx -t$/m },
    'cp page.html': { before: 'cp www/cgi-bin/env page.html' },
    'port-forward': ENDLESS,
    'shoal attach': ENDLESS,
  },
};

const placement: Guide = {
  name: 'placement',
  steps: { 'service explain': { before: 'shoal deploy', shows: /web\.2 +running/ } },
};

const routeOptions: Guide = {
  name: 'route-options',
  steps: { curl: { eventuallyShows: /^location: https:\/\/example\.com\/cart/im } },
};

const certificates: Guide = {
  name: 'certificates',
  steps: {
    'cert acme': { skip: 'It needs a certificate authority.' },
    'cert renew': { skip: 'It needs ACME.' },
    'cat fullchain.pem': {
      before: `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop.example.com \\
        -addext subjectAltName=DNS:shop.example.com -keyout privkey.pem -out fullchain.pem`,
    },
    'shoal deploy': DEPLOYED,
    'curl --insecure': { eventuallyShows: /^Hello from /m },
  },
};

const http: Guide = {
  name: 'http',
  replace: [[' --follow', '']],
  steps: {
    curl: { eventuallyShows: /^Hello from /m },
    'proxy inspect': { shows: /8443/ },
    'route ls': { shows: /^shop\.example\.com +shop_web:80 /m },
  },
};

const backups: Guide = {
  name: 'backups',
  // Other guides remove their volumes concurrently.
  replace: [
    ['--passphrase-secret backup-key', '--passphrase-secret backup-key --volume uploads'],
    ['0 3 * * *', '0 3 29 2 *'],
    ['0 4 * * *', '0 4 29 2 *'],
    [/shoal-volume-k3x9-uploads\S+/g, "$(shoal backup ls | grep -o 'shoal-volume-[^ ]*')"],
    [/(?=shoal backup (?:verify|create cluster|restore \$))/g, 'SHOAL_PASSPHRASE=horse '],
  ],
  steps: {
    'create backup-key': {
      before: 'echo horse > passphrase.txt; shoal volume create uploads; shoal volume create data',
    },
    s3: { skip: 'It needs an object store.' },
    '--stack shop --replace': { skip: 'restore.test.ts runs it.' },
    'ls --volume': { shows: /shoal-volume-\S+uploads@h1/ },
    '--from': { skip: 'The client does not have the directory of the managers.' },
    hold: { skip: 'It needs DRBD.' },
    pgdata2: { skip: 'It needs DRBD.' },
    'restore cluster': { skip: 'It needs a new host.' },
  },
};

const migrations: Guide = {
  name: 'migrations',
  steps: {
    'shoal deploy': { ...DEPLOYED, before: `${dockerfile}; echo DB_PASSWORD=example > .env` },
    'shoal logs': { eventuallyShows: /ran manage\.py migrate/ },
  },
};

const logs: Guide = {
  name: 'logs',
  replace: [
    [' --follow', ''],
    ['k3x9qa', "$(shoal service ps shop_web | awk '/pre-start/ { print $1 }')"],
  ],
  steps: { '--since 1h': { shows: /Z .*ran manage\.py/ }, '--task': { shows: /ran manage\.py/ } },
};

const events: Guide = {
  name: 'events',
  replace: [
    ['https://hooks.example', 'http://127.0.0.1:9'],
    ['$KEY', 'example'],
  ],
  steps: {},
};

const access: Guide = {
  name: 'access',
  // The test has no identity provider.
  replace: [[/^## Sign in with an identity provider$.*/gms, '']],
  steps: {
    'user add': { before: 'echo correct-horse-battery > password.txt' },
    'token create': { shows: /^shoal-token-/m },
    'shoal audit': { shows: /\bann\b/ },
  },
};

const imageTrust: Guide = {
  name: 'image-trust',
  replace: [[/(?=shoal image (?:generate-key|sign))/g, 'SHOAL_PASSPHRASE=horse ']],
  steps: {
    // The policy must not cover the image of another guide.
    'image build': { before: `${dockerfile}; echo 'LABEL signed=yes' >> Dockerfile` },
    'vulnerability-db': { skip: 'It would stop the other guides on nodes that lack the database.' },
    'image scan': { skip: 'The test image has no packages.' },
  },
};

/** These guides run before the lanes, because their commands replace the tasks of other stacks. */
export const BEFORE_LANES: readonly Guide[] = [placement];

/** The lanes run concurrently. The guides of a lane run in order, and share a directory and a stack. */
export const LANES: readonly (readonly Guide[])[] = [
  [troubleshooting, monitoring, resources],
  [stacks, events, access],
  [updates],
  [releases],
  [jobs, imageTrust],
  [networks, tasks],
  [routeOptions, certificates, http],
  [backups, migrations, logs],
];

/** The other guides, by the reason why tutorial.test.ts does not run them. */
export const NOT_RUN: Readonly<Record<string, readonly string[]>> = {
  'Another test runs the page': ['ci', 'databases', 'git', 'recovery'],
  'restarts.test.ts runs its commands with another project': ['restarts'],
  'dns.test.ts and lost-server.test.ts run its commands with other arguments': [
    'dns',
    'lost-server',
  ],
  'address.test.ts runs its commands with other arguments': ['floating-address'],
  "The page needs the reader's workers, which job-libraries.real.test.ts provides": ['job-queues'],
  "The page needs the reader's API, and http-routes.test.ts deploys such a file": [
    'internal-routes',
  ],
  'The page shows a refusal, which test/cli/stack/plan/plan.test.ts provokes': ['plan'],
  'The page needs a second cluster, and test/cli/project runs its commands': ['environments'],
  'The page needs a registry login, and test/cli/project/values.test.ts runs its commands': [
    'values',
  ],
  'The page drains nodes that the lanes use': ['availability-groups', 'local-volumes'],
  'The page changes the hosts or needs new ones': [
    'firewalls',
    'host-settings',
    'install',
    'join',
    'mesh',
    'node-autoscaling',
    'reboots',
    'remote-access',
    'requirements',
    'servers',
    'upgrade',
  ],
  'The page needs hardware, a driver or an external service': [
    'alerts',
    'csi-volumes',
    'external-ca',
    'registries',
    'replicated-volumes',
    'restic',
  ],
  'The page is about Docker, Traefik or the browser': [
    'build',
    'containers',
    'dashboard',
    'move-from-docker',
    'plugins',
  ],
  'The page has a Compose file, but no script': ['forward-auth'],
};
