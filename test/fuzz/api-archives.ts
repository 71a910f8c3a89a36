import { hash } from 'node:crypto';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { DOCKERFILE, type Sample } from './api-samples.ts';
import type { Dice } from './dice.ts';
import { mutateJson, mutateText } from './mutate.ts';
import { damaged, type Entry, randomEntries, tar } from './tar.ts';

/** Sparse files are left out, because a later export or commit would fill the disk with their zeros. */
const OPTIONS = { escapes: ['..', '../x'], sparse: false };
const FILE: Entry = { name: 'file', data: 'content' };
const OCI = 'application/vnd.oci.image';

/** Returns a request body for `docker cp`, `docker load` or `docker build`, with a defect at one of its levels. */
export function fuzzedArchive(dice: Dice, kind: NonNullable<Sample['archive']>): Buffer {
  const entries = { files, image, context }[kind](dice);
  const compress = dice.pick([unchanged, unchanged, gzipSync, zstdCompressSync]);
  const archive: Buffer = compress(tar(entries));
  if (dice.chance(0.7)) return archive;
  // Random bytes after the magic number of xz or bzip2, or none. The route fails while the client is still sending.
  const magic = Buffer.from(dice.pick(['fd377a585a00', '425a68', '']), 'hex');
  return dice.chance(0.3)
    ? Buffer.concat([magic, Buffer.alloc(2 << 20, dice.bytes(999))])
    : damaged(dice, archive);
}

const unchanged = (data: Buffer) => data;
const files = (dice: Dice) => randomEntries(dice, OPTIONS);

function context(dice: Dice): Entry[] {
  const changed = dice.below(DOCKERFILE.length * 1.5);
  const lines = DOCKERFILE.map((line, i) =>
    i === changed ? mutateText(dice, line, 60_000) : line,
  );
  return [
    { name: 'Dockerfile', data: lines.join('\n') },
    {
      name: '.dockerignore',
      data: dice.chance(0.3) ? mutateText(dice, '**/*.[a-c]\n!b', 60_000) : '',
    },
    FILE,
    ...(dice.chance(0.3) ? files(dice) : []),
  ];
}

/** An archive of `docker save` or an OCI layout. Digests are computed after mutation, so that the loader gets past them. */
function image(dice: Dice): Entry[] {
  const entries: Entry[] = [];
  const json = (value: unknown) =>
    JSON.stringify(dice.chance(0.35) ? mutateJson(dice, value) : value) ?? '';
  const blob = (mediaType: string, data: Buffer | string) => {
    const hex = hash('sha256', data);
    entries.push({ name: `blobs/sha256/${hex}`, data });
    return {
      mediaType: `${OCI}.${mediaType}`,
      digest: `sha256:${hex}`,
      size: Buffer.byteLength(data),
    };
  };
  const layer = blob('layer.v1.tar', tar(dice.chance(0.3) ? files(dice) : [FILE]));
  const platform = { os: 'linux', architecture: process.arch === 'x64' ? 'amd64' : process.arch };
  const created = '2020-01-01T00:00:00Z';
  const config = blob(
    'config.v1+json',
    json({
      ...platform,
      created,
      config: {
        Env: ['A=1'],
        Cmd: ['true'],
        User: '0',
        Labels: { a: 'b' },
        Volumes: { '/v': {} },
        ExposedPorts: { '80/tcp': {} },
        Healthcheck: { Test: ['NONE'], Interval: 1 },
      },
      rootfs: { type: 'layers', diff_ids: [layer.digest] },
      history: [{ created, created_by: 'text' }],
    }),
  );
  if (dice.chance(0.5)) {
    const [Layer, Config] = entries.map(({ name }) => name);
    return [
      ...entries,
      { name: 'manifest.json', data: json([{ Config, RepoTags: ['new:1'], Layers: [Layer] }]) },
    ];
  }
  const manifest = blob(
    'manifest.v1+json',
    json({ schemaVersion: 2, mediaType: `${OCI}.manifest.v1+json`, config, layers: [layer] }),
  );
  const annotations = { 'io.containerd.image.name': 'docker.io/library/new:1' };
  return [
    ...entries,
    { name: 'oci-layout', data: '{"imageLayoutVersion":"1.0.0"}' },
    {
      name: 'index.json',
      data: json({ schemaVersion: 2, manifests: [{ ...manifest, platform, annotations }] }),
    },
  ];
}
