/** Builds one image that stands in for every image of a set of projects. */

import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  linkSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { composeFiles, type Project, type Service, type Ulimit } from './project.ts';

const here = (path: string) => fileURLToPath(new URL(path, import.meta.url));

const INTERPRETERS = ['/bin/sh', '/bin/bash', '/usr/bin/env'];
const DIGEST = /@sha256:\w+$/;
const OVERRIDE = 'compare.override.json';

const CONFIG = {
  Env: ['PATH=/usr/local/bin:/usr/bin:/bin', 'FROM_IMAGE=image'],
  Entrypoint: ['/.probe/entrypoint'],
  Cmd: ['default-command'],
  // These defaults make the first health check of a service run after 0.5 s instead of 30 s.
  Healthcheck: { StartPeriod: 60e9, StartInterval: 0.5e9 },
};

/** The directory that an image named `official` declares as a `VOLUME`. */
export const OFFICIAL_VOLUME = '/var/lib/official';
const isOfficial = (tag: string) => /\/official:/.test(tag);

/** Builds the image in `directory`. Returns the paths of its archive, and of the probe for use outside of containers. */
export function buildStandIn(projects: readonly Project[], directory: string) {
  const root = join(directory, 'root');
  const place = (path: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    return join(root, path);
  };
  const services = projects.flatMap((project) => Object.values(project.services));

  const probe = place('/.probe/bin/probe');
  const flags = ['-O2', '-s', '-Wall', '-Wextra', '-Werror', '-static'];
  execFileSync('cc', [...flags, '-o', probe, here('probe/probe.c')]);
  // These are hard links, because a bind over a symbolic link would replace the probe itself.
  const programs = [...CONFIG.Entrypoint, ...INTERPRETERS, ...services.flatMap(programsOf)];
  for (const path of new Set(programs)) linkSync(probe, place(path));

  const busybox = execFileSync('sh', ['-c', 'command -v busybox']).toString().trim();
  copyFileSync(realpathSync(busybox), place('/.probe/bin/busybox'));
  for (const applet of execFileSync(busybox, ['--list']).toString().trim().split('\n'))
    if (applet !== 'busybox') symlinkSync('busybox', place(`/.probe/bin/${applet}`));
  copyFileSync(here('probe/observe.sh'), place('/.probe/observe.sh'));

  const accounts = accountsOf(services).map((name, i) => ({ name, id: i && 900 + i }));
  const users = accounts.map(({ name, id }) => `${name}:x:${id}:${id}::/home/${name}:/bin/sh\n`);
  writeFileSync(place('/etc/passwd'), users.join(''));
  writeFileSync(place('/etc/group'), accounts.map(({ name, id }) => `${name}:x:${id}:\n`).join(''));
  writeFileSync(
    place('/seeded/directory/file'),
    'A new volume at /seeded starts with this file.\n',
  );
  for (const path of ['/tmp', OFFICIAL_VOLUME]) chmodSync(dirname(place(`${path}/file`)), 0o1777);

  const tar = (...args: string[]) =>
    execFileSync('tar', ['--owner=0', '--group=0', ...args], { cwd: directory });
  tar('-C', root, '-cf', 'layer.tar', '.');
  const layer = createHash('sha256').update(readFileSync(join(directory, 'layer.tar')));
  const rootfs = { type: 'layers', diff_ids: [`sha256:${layer.digest('hex')}`] };
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch;
  const checked = new Set(projects.flatMap(imagesWithHealthCheck));
  const tags = [...new Set(services.flatMap(imagesOf).map(tagOf))];
  const variants = {
    plain: {},
    checked: { Healthcheck: { ...CONFIG.Healthcheck, Test: ['CMD', '/bin/sh', 'check-of-image'] } },
    official: { User: '999', Volumes: { [OFFICIAL_VOLUME]: {} } },
  };
  const variantOf = (tag: string) =>
    isOfficial(tag) ? 'official' : checked.has(tag) ? 'checked' : 'plain';
  const manifest = Object.entries(variants).map(([variant, settings]) => {
    const Config = `${variant}.json`;
    const image = { architecture, os: 'linux', config: { ...CONFIG, ...settings }, rootfs };
    writeFileSync(join(directory, Config), JSON.stringify(image));
    const RepoTags = tags.filter((tag) => variantOf(tag) === variant);
    return { Config, RepoTags, Layers: ['layer.tar'] };
  });
  writeFileSync(join(directory, 'manifest.json'), JSON.stringify(manifest));
  tar('-cf', 'image.tar', 'manifest.json', 'layer.tar', ...manifest.map(({ Config }) => Config));
  return { archive: join(directory, 'image.tar'), probe };
}

/**
 * Adds an override file to the project if this machine cannot run it otherwise. The file removes the digests from image
 * names, because a stand-in cannot have the digest of another image. It also lowers `nofile` limits that the machine denies.
 */
export function adaptToMachine(project: Project): Project {
  const changes = Object.entries(project.services).flatMap(([name, { image = '', ulimits }]) => {
    const change = {
      ...(DIGEST.test(image) && { image: tagOf(image) }),
      ...(ulimits?.nofile !== undefined &&
        !allowsOpenFiles(ulimits.nofile) && { ulimits: { nofile: { soft: 3000, hard: 4000 } } }),
    };
    return Object.keys(change).length > 0 ? [[name, change]] : [];
  });
  if (changes.length === 0) return project;
  const override = JSON.stringify({ services: Object.fromEntries(changes) });
  writeFileSync(join(project.directory, OVERRIDE), override);
  return { ...project, files: [...composeFiles(project), OVERRIDE] };
}

function allowsOpenFiles(limit: Ulimit): boolean {
  const hard = typeof limit === 'number' ? limit : limit.hard;
  return spawnSync('sh', ['-c', `ulimit -n ${hard}`]).status === 0;
}

function tagOf(image: string): string {
  const name = image.replace(DIGEST, '');
  return /:[^/]+$/.test(name) ? name : `${name}:latest`;
}

/** Returns the image of a service, and the base images of its Dockerfile. */
function imagesOf({ image, build }: Service): string[] {
  const own = image === undefined ? [] : [image];
  if (build === undefined) return own;
  const path = resolve(build.context, build.dockerfile ?? 'Dockerfile');
  const dockerfile =
    build.dockerfile_inline ?? (existsSync(path) ? readFileSync(path, 'utf8') : '');
  const defaults = [...dockerfile.matchAll(/^ARG (\w+)="?([^"\s]*)/gim)].map(([, ...pair]) => pair);
  const args = { ...Object.fromEntries(defaults), ...build.args };
  const stages = [...dockerfile.matchAll(/^FROM .* AS (\S+)/gim)].map(([, stage]) => stage);
  const bases = [...dockerfile.matchAll(/^FROM (?:--\S+ )*(\S+)/gim)].map(([, base = '']) =>
    base.replace(/\$\{?(\w+)(?::?-([^}]*))?\}?/g, (_, name, fallback) => args[name] || fallback),
  );
  return [...own, ...bases.filter((base) => base !== 'scratch' && !stages.includes(base))];
}

/** Returns the images that must have a health check, because a service waits for one that the file does not define. */
function imagesWithHealthCheck({ services }: Project): string[] {
  return Object.values(services)
    .flatMap(({ depends_on = {} }) => Object.entries(depends_on))
    .flatMap(([name, { condition }]) => (condition === 'service_healthy' && services[name]) || [])
    .flatMap((service) => (service.healthcheck?.test ? [] : imagesOf(service).map(tagOf)));
}

/** Returns the paths of the programs that a service executes, except the tools below `/.probe`. */
function programsOf(service: Service): string[] {
  const { entrypoint, command, healthcheck, post_start = [], pre_stop = [] } = service;
  const programs = [
    entrypoint?.length === 0 ? command?.[0] : entrypoint?.[0],
    healthcheck?.test?.[0] === 'CMD' ? healthcheck.test[1] : undefined,
    ...[...post_start, ...pre_stop].map((hook) => hook.command[0]),
  ];
  return programs.flatMap((program) =>
    program && !program.startsWith('/.probe/')
      ? [resolve(program.includes('/') ? (service.working_dir ?? '/') : '/bin', program)]
      : [],
  );
}

/** Returns the user and group names that services refer to, starting with root. */
function accountsOf(services: readonly Service[]): string[] {
  const names = services.flatMap(({ user = '', group_add = [] }) => [
    ...user.split(':'),
    ...group_add,
  ]);
  return [...new Set(['root', ...names.filter((name) => /\D/.test(name))])];
}
