import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { IMAGE, IMAGE_TAR } from '../e2e/support/cluster.ts';
import { sha256 } from '../support/fake-registry.ts';
import { assertFiles, type Check, isGone, type Write, type WriteContext } from './write.ts';

export const IMAGE_WRITES: Readonly<Record<string, Write>> = {
  async load(context) {
    await context.docker(`load -q -i ${archive(context)}`);
    return hasImage(context);
  },
  /** The power fails at a random point of the load. Loading again must give an intact image. */
  async 'interrupted-load'(context) {
    const command = `load -q -i ${archive(context)}`;
    const loading = Promise.allSettled([context.docker(command)]);
    await delay(context.random.next() * 200);
    return async () => {
      await loading;
      await context.docker(command);
      await hasImage(context)();
    };
  },
  async pull(context) {
    const { registry } = context.host;
    registry.image(
      context.name,
      layers(context).map((tar) => ({ tar, gzip: gzipSync(tar) })),
    );
    const name = `${registry.host}/app:${context.name}`;
    await context.docker(`pull ${name}`);
    return hasImage({ ...context, name });
  },
  async import(context) {
    const { docker, directory, name } = context;
    const rootfs = join(directory, 'rootfs.tar');
    writeFileSync(rootfs, baseLayer());
    execFileSync('tar', ['-C', directory, '-rf', rootfs, 'data']);
    await docker(`import ${rootfs} ${name}`);
    return hasImage(context);
  },
  async commit(context) {
    const { docker, directory, name } = context;
    await docker(`create --name ${name} ${IMAGE}`);
    await docker(`cp ${directory}/data ${name}:/data`);
    await docker(`commit ${name} ${name}`);
    return async () => {
      await docker(`rm ${name}`);
      await hasImage(context)();
    };
  },
  build: (context) => build(context, '0'),
  buildx: (context) => build(context, '1'),
  async tag({ docker, name }) {
    await docker(`tag ${IMAGE} ${name}`);
    return async () => {
      const [tagged, original] = (await docker(`inspect -f {{.Id}} ${name} ${IMAGE}`)).split('\n');
      assert.equal(tagged, original);
      await docker(`rmi ${name}`);
    };
  },
  async rmi(context) {
    await context.docker(`load -q -i ${archive(context)}`);
    await context.host.syncDisk();
    await context.docker(`rmi ${context.name}`);
    return isGone(context, 'image');
  },
};

async function build(context: WriteContext, DOCKER_BUILDKIT: string): Promise<Check> {
  const { host, docker, directory, name } = context;
  // The random file shows whether a later build took the step from the cache.
  const steps = 'RUN cat /proc/sys/kernel/random/uuid > /id\nCOPY data /data';
  writeFileSync(join(directory, 'Dockerfile'), `FROM ${IMAGE}\nENV NAME=${name}\n${steps}\n`);
  const run = (flags: string) =>
    host.dockerWith({ DOCKER_BUILDKIT }, `build -q --network none ${flags} ${directory}`);
  const layersOf = (image: string) => docker(`image inspect -f {{.RootFS.Layers}} ${image}`);
  await run(`-t ${name}`);
  return async () => {
    await assertFiles(context, name);
    await run(`-t ${name}:cached`);
    assert.equal(await layersOf(`${name}:cached`), await layersOf(name));
    // buildx sends only the files that the host does not have from the first build.
    await run(`--no-cache -t ${name}:again`);
    await assertFiles(context, `${name}:again`);
    await docker(`rmi ${name}:cached ${name}:again`);
    await hasImage(context)();
    await docker('builder prune -af');
  };
}

/** Checks both the unpacked layers and the blobs, which only `save` and `push` read. */
function hasImage(context: WriteContext): Check {
  const { docker, directory, name } = context;
  return async () => {
    await assertFiles(context, name);
    await docker(`save -o ${directory}/saved.tar ${name}`);
    await docker(`rmi ${name}`);
  };
}

function baseLayer(): Buffer {
  return execFileSync('tar', ['-xOf', IMAGE_TAR, 'layer.tar'], { maxBuffer: 1 << 26 });
}

function layers(context: WriteContext): Buffer[] {
  const flags = ['--sort=name', '--mtime=@0', '-C', context.directory, '-cf', '-', 'data'];
  return [baseLayer(), execFileSync('tar', flags, { maxBuffer: 1 << 26 })];
}

/** Writes the archive of an image with the test image's layer and the write's files. Returns its path. */
function archive(context: WriteContext): string {
  const { directory, name } = context;
  const tars = layers(context);
  const rootfs = { type: 'layers', diff_ids: tars.map(sha256) };
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch;
  const Layers = tars.map((_, index) => `${index}.tar`);
  const files = new Map<string, string | Buffer>([
    ['config.json', JSON.stringify({ os: 'linux', architecture, rootfs })],
    [
      'manifest.json',
      JSON.stringify([{ Config: 'config.json', RepoTags: [`${name}:latest`], Layers }]),
    ],
    ...tars.map((tar, index) => [`${index}.tar`, tar] as const),
  ]);
  for (const [file, content] of files) writeFileSync(join(directory, file), content);
  execFileSync('tar', ['-cf', 'image.tar', ...files.keys()], { cwd: directory });
  return join(directory, 'image.tar');
}
