// The pages whose commands examples.test.ts runs in copies of examples/, with their inputs and expected output.
import type { Guide } from '../support/guide.ts';
import { DEPLOYED, STATUS } from './guides.ts';

/** Removes a section with everything after it, because its examples are about other projects. */
const cutAt = (heading: string) => [new RegExp(`^## ${heading}$.*`, 'gms'), ''] as const;

/** The pages that follow examples/shop, in their order. */
export const MAIN_PATH: readonly Guide[] = [
  {
    name: 'deploy',
    replace: [
      [/(?<=deploy again:\n\n```sh\n)/g, "sed -i 's/<h1>Shop/<h1>Tea/' web/public/index.html\n"],
    ],
    steps: {
      'sed -i': {},
      // The API has no health check yet, so a task that is slow to listen counts as ready after 3 s. nginx then returns 502.
      'orders --json': { eventuallyShows: /"state":"open"/ },
      'orders/1': { eventuallyShows: /"state":"confirmed"/ },
      'shoal deploy': DEPLOYED,
      'shoal status': { ...STATUS, shows: /^api +(\d)\/\1 /m },
      'shoal logs': { shows: /^db\.1\./m },
      'stack history': { shows: /^2 .* deployed +web/m },
      'shoal rollback': { shows: /release 1 as release 3/ },
    },
  },
  {
    name: 'secrets',
    steps: {
      'ls -l': { shows: / 32 .* db_password$/m },
      'shoal env': { shows: /^DB_PASSWORD +stored/m },
      'secret create': { before: 'echo old > first-password.txt; echo new > password.txt' },
      'secret ls': { shows: /db-password/ },
    },
    replace: [cutAt('Secret drivers')],
  },
  {
    name: 'health-checks',
    steps: { 'shoal deploy': { shows: /^Update shop_api: .*new healthcheck/m } },
  },
  {
    name: 'scaling',
    steps: {
      'service explain': { shows: /between 2 and 6/ },
      'shoal scale': { shows: /shop_worker scaled to 2/ },
    },
    replace: [cutAt('Scale on latency')],
  },
  {
    name: 'data',
    steps: {
      'volume ls': { shows: /^shop_pgdata +local /m },
      openssl: {},
      'backup now': { shows: /^volumes backed up: [12]$/m },
      'backup restore': { shows: /^Volume shop_pgdata on h\d has the content of /m },
    },
    replace: [
      [
        /(?<=backup restore )\S+/g,
        `$(shoal backup ls | awk '$2 == "cluster" { print $4 }') --yes --passphrase-file passphrase.txt`,
      ],
    ],
  },
  {
    name: 'uninstall',
    steps: { 'stack rm': { shows: /^Removing volume shop_pgdata$/m } },
    replace: [
      ['rm --volumes shop', 'rm --volumes --yes shop'],
      cutAt('Remove Shoal from a server'),
    ],
  },
];

const example = (name: string, steps: Guide['steps']): Guide => ({
  name,
  page: `examples/${name}/README.md`,
  steps: { 'shoal deploy': DEPLOYED, ...steps },
});

/** The other examples. `name` is the directory. */
export const EXAMPLES: readonly Guide[] = [
  example('static-site', {
    '--head': { eventuallyShows: /^location: https:\/\/example\.com\//im },
    'echo ': {},
    'example.com/news': { eventuallyShows: /<h1>News/ },
    curl: { eventuallyShows: /<h1>Hello/ },
  }),
  example('django', {
    curl: { eventuallyShows: /<h1>Uploads/ },
    'shoal scale': { shows: /django_worker scaled to 3/ },
    'shoal status': { ...STATUS, shows: /^worker +3\/3 /m },
  }),
  example('nats-worker', {
    'service ls': { eventuallyShows: /jobs_worker +replicated +0\/0/ },
    enqueue: { shows: /^queued 20 jobs$/m },
    'shoal logs': { eventuallyShows: /(^.* finished job \d+$\n?){20}/m },
    'service explain': { eventuallyShows: /0 -> 1 +activated.* to-zero /s },
  }),
  example('postgres-pitr', {
    'pgbackrest info': { shows: /status: ok.*full backup/s },
    'DELETE FROM': { shows: /^DELETE 1$/m },
    'SELECT item': { eventuallyShows: /^tea$/m },
  }),
];
