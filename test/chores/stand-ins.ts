// Builds the images of images.ts from BusyBox.

import { readFileSync } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { pack } from 'tar-stream';
import { sha256 } from '../support/fake-registry.ts';
import { testProgram } from '../support/programs.ts';
import { APPLICATIONS, DATABASES, type Image } from './images.ts';

/** Returns an archive of all stand-ins in the format of `docker save`. */
export async function standInArchive(): Promise<Buffer> {
  const layer = await tarOf({ busybox: readFileSync(testProgram('busybox')) });
  const images = [...DATABASES, ...APPLICATIONS].flatMap((image) =>
    image.tags.map((tag) => ({
      name: `${image.repository}:${tag}`,
      architecture: process.arch === 'x64' ? 'amd64' : process.arch,
      os: 'linux',
      config: configOf(image, tag),
      rootfs: { type: 'layers', diff_ids: [sha256(layer)] },
    })),
  );
  const manifest = images.map(({ name }, index) => ({
    Config: `${index}.json`,
    RepoTags: [name],
    Layers: ['layer.tar'],
  }));
  const configs = images.map(({ name: _, ...image }, index) => [
    `${index}.json`,
    JSON.stringify(image),
  ]);
  return tarOf({
    ...Object.fromEntries(configs),
    'layer.tar': layer,
    'manifest.json': JSON.stringify(manifest),
  });
}

/** The program of a stand-in listens on the image's port, and exits as soon as it receives SIGTERM. */
function configOf({ port, volume, marker }: Image, tag: string): object {
  const script = [
    'trap "exit 0" TERM',
    ...(marker === undefined
      ? []
      : [`echo ${Number.parseInt(tag, 10)} >${volume?.target}/${marker}`]),
    `/busybox httpd -f -p ${port} -h /etc & wait`,
  ];
  return {
    Cmd: ['/busybox', 'sh', '-c', script.join('\n')],
    Env: [`VERSION=${tag}`],
    ExposedPorts: { [`${port}/tcp`]: {} },
    ...(volume && { Volumes: { [volume.target]: {} } }),
  };
}

function tarOf(files: Readonly<Record<string, Buffer | string>>): Promise<Buffer> {
  const archive = pack();
  for (const [name, content] of Object.entries(files))
    archive.entry({ name, mode: 0o755, mtime: new Date(0) }, content);
  archive.finalize();
  return buffer(archive as AsyncIterable<Buffer>);
}
