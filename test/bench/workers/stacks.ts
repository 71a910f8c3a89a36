// The Compose files and the workers of docs/guides/job-queues.md, with an image that needs no registry.
import { execFile } from 'node:child_process';
import { globSync } from 'node:fs';
import { cp, mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { dump, load } from 'js-yaml';
import { BOUNDS, type TestCluster } from '../../e2e/support/cluster.ts';
import { codeBlocks, readPage } from '../../support/manual.ts';
import { TEST_CACHE } from '../../support/programs.ts';

const run = promisify(execFile);
const IMAGE = 'job-workers:1';
const PACKAGES = join(TEST_CACHE, 'job-libraries');
const MODULES = join(import.meta.dirname, '../../../node_modules');
const BLOCKS = codeBlocks(readPage('docs/guides/job-queues.md')).map(({ text }) => text);

/** For each library: a string in each of its Compose examples, the jobs that a worker runs at a time, and its producer. */
export const LIBRARIES = {
  bullmq: { examples: ['bullmq:'], slots: 5, producer: 'node bullmq-jobs.js' },
  celery: {
    examples: ['bullmq:', '--queues celery', '--queues timers'],
    slots: 4,
    producer: 'python3 tasks.py',
  },
  sidekiq: { examples: ['bullmq:', 'sidekiq:'], slots: 5, producer: 'ruby sidekiq_jobs.rb' },
  jetstream: { examples: ['nats://'], slots: 1, producer: 'node jetstream-jobs.js' },
} as const;
export type Library = keyof typeof LIBRARIES;

const EVENTS_TARGET = '/var/log/events';

type Service = Record<string, unknown> & { 'x-autoscale'?: object };
type Compose = { services: Record<string, Service>; secrets?: object };

/** Returns the guide's code block that contains `text`, with `text` replaced. */
function example(text: string, replacement = text): string {
  const block = BLOCKS.find((each) => each.includes(text));
  if (block === undefined) throw new Error(`the guide has no example with ${text}`);
  return `${block.replace(text, replacement)}\n`;
}

/** Loads the image on all hosts. It has only the applications, and the tasks mount the programs from this machine. */
export async function loadImage(cluster: TestCluster, directory: string): Promise<void> {
  await run('bash', [join(import.meta.dirname, '../../support/job-libraries.sh')], BOUNDS);
  const root = `${directory}/image`;
  await cp(`${import.meta.dirname}/app`, `${root}/app`, { recursive: true });
  for (const path of ['etc', 'tmp', 'usr', 'data']) await mkdir(`${root}/${path}`);
  for (const name of ['bin', 'lib', 'lib64']) await symlink(`usr/${name}`, `${root}/${name}`);
  await symlink(`${PACKAGES}/node_modules`, `${root}/app/node_modules`);
  await symlink(MODULES, `${root}/node_modules`);
  const importOf = (library: Library) => `import { handle } from './${library}-jobs.js';\n`;
  const files = {
    'etc/passwd': 'root:x:0:0::/tmp:/bin/sh\n',
    'etc/group': 'root:x:0:\n',
    'app/package.json': '{"type": "module"}',
    'app/worker.js': importOf('bullmq') + example('async (job) => console.log(job.data)', 'handle'),
    'app/jetstream.js':
      importOf('jetstream') +
      example(
        'console.log(message?.json());\n  await message?.ackAck();',
        'if (message) await handle(message);',
      ),
    'app/tasks.py':
      example('app = Celery(') +
      example('class Relayed') +
      (await readFile(`${root}/app/celery_jobs.py`, 'utf8')),
  };
  for (const [path, text] of Object.entries(files)) await writeFile(`${root}/${path}`, text);
  await run('tar', ['-C', root, '-cf', `${root}.tar`, '.']);
  await cluster.ok(cluster.host(1), 'import -c', 'WORKDIR /app', `${root}.tar`, IMAGE);
  await cluster.ok(cluster.host(1), 'save -o', `${root}.tar`, IMAGE);
  for (const host of cluster.hosts.slice(1)) await cluster.ok(host, 'load -q -i', `${root}.tar`);
}

/** Returns the guide's Compose file for a library, with a service `producer`. The workers start at zero. */
export function composeFile(library: Library, events: string, autoscale: object): string {
  const parts = LIBRARIES[library].examples.map((text) => load(example(text)) as Compose);
  const services: Compose['services'] = Object.assign({}, ...parts.map((part) => part.services));
  const { worker = {}, nats } = services;
  services.producer = { command: 'sleep infinity', init: true, secrets: worker.secrets ?? [] };
  if (nats) {
    nats.entrypoint = 'nats-server';
    worker.command = 'node jetstream.js';
  }
  if (library === 'celery') {
    const { celery } = worker['x-autoscale'] as { celery: { queues: string[] } };
    celery.queues.push('timers');
  }
  const gems = '{lib/ruby/{vendor_ruby,3.*},lib/*/ruby/3.*,share/rubygems-*/all/gems/*/lib}';
  const environment = {
    EVENTS: EVENTS_TARGET,
    PATH: `/app/bin:${dirname(process.execPath)}:${PACKAGES}/usr/bin:${TEST_CACHE}/bin:/usr/bin`,
    RUBYLIB: globSync(join(PACKAGES, 'usr', gems)).join(':'),
  };
  const programs = ['/usr', TEST_CACHE, MODULES].map((path) => `${path}:${path}:ro`);
  // A directory for logs does not keep the workers on one node.
  const eventsMount = { type: 'bind', source: events, target: EVENTS_TARGET, 'x-shared': true };
  if (services.redis) services.redis.working_dir = '/data';
  for (const service of Object.values(services)) {
    const volumes = (service.volumes as unknown[] | undefined) ?? [eventsMount];
    Object.assign(service, { image: IMAGE, environment, volumes: [...volumes, ...programs] });
    if (!service['x-autoscale']) continue;
    Object.assign(service['x-autoscale'], autoscale);
    service.deploy = { ...(service.deploy as object | undefined), replicas: 0 };
  }
  return dump({ ...parts[0], services }, { noRefs: true });
}
