import { Channel } from '../../../../shared/async/channel.ts';
import { familiarRepository, parseReference } from '../../../../shared/docker/reference.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { PushedImage, RegistryAuth } from '../../../image/types.ts';
import { platformText } from '../../../image/variants.ts';
import { type Call, HttpError, type Reply } from '../../http/http.ts';
import type { EngineDeps } from '../deps.ts';
import { parsePlatformQuery } from '../images/image-platforms.ts';
import { registryAuth } from '../images/registry-auth.ts';
import {
  type ProgressLine,
  type ProgressLines,
  progress,
  progressLines,
  QUEUED_LINES,
} from './progress.ts';

type Deps = Pick<EngineDeps, 'disk' | 'events' | 'images'>;

type Push = Readonly<{
  /** The full and the short repository name, such as `docker.io/library/web` and `web`. */
  fullName: string;
  repository: string;
  /** The tag to push. If undefined, all local tags are pushed. */
  tag: string | undefined;
  auth: RegistryAuth | undefined;
  platform: string | undefined;
}>;

export async function push(deps: Deps, call: Call): Promise<Reply> {
  const reference = parseReference(call.params.name ?? '');
  if (reference.digest !== undefined) throw new HttpError(400, 'cannot push a digest reference');
  const repository = familiarRepository(reference);
  const tag = call.query.get('tag') || reference.tag;
  if (tag !== undefined) parseReference(`${repository}:${tag}`);
  const platform = parsePlatformQuery(call.query.get('platform'));
  const wanted: Push = {
    fullName: `${reference.domain}/${reference.path}`,
    repository,
    tag,
    auth: registryAuth(call.headers['x-registry-auth']),
    platform: platform && platformText(platform),
  };
  // As in Docker, the response starts immediately, so all errors are reported as lines in the stream.
  const lines: ProgressLines = new Channel<ProgressLine>(QUEUED_LINES, call.signal);
  pushTags(deps, wanted, lines, call.signal).then(
    () => lines.close(),
    (error: unknown) => lines.fail(error),
  );
  return progress(progressLines(lines), deps.disk);
}

async function pushTags(
  deps: Deps,
  { fullName, repository, tag, auth, platform }: Push,
  lines: ProgressLines,
  signal: AbortSignal,
): Promise<void> {
  await lines.push({ status: `The push refers to repository [${fullName}]` });
  const prefix = `${repository}:`;
  const tags = (await deps.images.list())
    .flatMap((image) => image.tags)
    .filter((name) => name.startsWith(prefix))
    .map((name) => name.slice(prefix.length))
    .sort();
  if (tags.length === 0) {
    throw new ShoalError(
      'not-found',
      `An image does not exist locally with the tag: ${repository}`,
    );
  }
  for (const each of tag === undefined ? tags : [tag]) {
    const name = `${prefix}${each}`;
    const pushed = await deps.images.push(name, {
      ...(auth && { auth }),
      ...(platform !== undefined && { platform }),
      onProgress: (line) => lines.offer(line),
      signal,
    });
    const { digest, sizeBytes, partOf } = pushed;
    await lines.push({ status: `${each}: digest: ${digest} size: ${sizeBytes}` });
    await lines.push({ aux: { Tag: each, Digest: digest, Size: sizeBytes } });
    if (partOf !== undefined) {
      await lines.push({
        aux: {
          manifestPushedInsteadOfIndex: true,
          originalIndex: descriptorJson(partOf),
          selectedManifest: descriptorJson(pushed),
        },
      });
    }
    deps.events.publish({ type: 'image', action: 'push', actorId: name, attributes: { name } });
  }
}

function descriptorJson({ mediaType, digest, sizeBytes }: PushedImage) {
  return { mediaType, digest, size: sizeBytes };
}
