import type { Clock } from '../../../../shared/clock.ts';
import { parseReference } from '../../../../shared/docker/reference.ts';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { BytesMessage } from '../../../../shared/gen/buildkit/common.ts';
import { unreachable } from '../../../../shared/unreachable.ts';
import type { Built } from '../../../builder/types.ts';
import type { EventBus } from '../../../containers/events/events.ts';
import { publishBuilt } from '../../../containers/events/image-events.ts';
import type { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import { sha256 } from '../../../image/io/digest.ts';
import type { Images } from '../../../image/types.ts';
import { notSupported } from '../../http/http.ts';
import type { ClientTarget } from '../builds.ts';
import type { Output } from '../exporter-options.ts';
import { internalStep } from '../internal-step.ts';
import type { SessionInputs } from '../session-inputs.ts';
import type { Session } from '../sessions.ts';
import { sendTree } from './send-tree.ts';

const FILE_SEND = '/moby.filesync.v1.FileSend/DiffCopy';
/** Maximum size of one archive chunk in a message. */
const CHUNK_BYTES = 1024 * 1024;

export type ExportsDeps = Readonly<{
  images: Images;
  events: EventBus;
  inputs: SessionInputs;
  tool: FileTool;
  clock: Clock;
}>;
type Target = ClientTarget & Pick<Output, 'index'>;
type Response = Readonly<Record<string, string>>;

/** Exports a result to this host's images, to a registry or to the client. Returns the client's metadata. */
export async function exportResult(
  deps: ExportsDeps,
  built: Built,
  output: Output,
  client: ClientTarget,
): Promise<Response> {
  const { type, names, annotations, splitsPlatforms } = output;
  const { onEvent, signal } = client;
  const target = { ...client, index: output.index };
  const hasSeveralPlatforms = built.platform.includes(',');
  if (hasSeveralPlatforms && type === 'docker') {
    throw notSupported('multiple platforms with output type=docker: use type=oci');
  }
  if (splitsPlatforms !== undefined && splitsPlatforms !== hasSeveralPlatforms) {
    throw notSupported(`platform-split=${splitsPlatforms} for ${built.platform}`);
  }
  switch (type) {
    case 'moby':
    case 'image': {
      const { imageId } = await built.store(names, onEvent, signal, annotations);
      publishBuilt(deps.events, imageId, names);
      const pushed = output.push ? await pushAll(deps, output, target) : {};
      return { ...imageResponse(imageId, imageId, names), ...pushed };
    }
    case 'local':
      await withProgress(deps, target, 'directory', (onBytes) =>
        built.withRoot((root) => sendTree(openCall(target), root, onBytes)),
      );
      return {};
    case 'tar':
      await withProgress(deps, target, 'tarball', (onBytes) =>
        built.withRoot((root) => {
          const archive = deps.tool.start(['export', root, 'all'], signal).output;
          return sendBytes(openCall(target), archive, onBytes);
        }),
      );
      return {};
    case 'docker':
    case 'oci': {
      const { imageId, manifestDigest } = await built.store([], onEvent, signal, annotations);
      await withProgress(deps, target, 'tarball', (onBytes) => {
        // Several manifests and indexes can share one image id, so select by the manifest digest.
        const archive = deps.images.save([manifestDigest], signal, names);
        return sendBytes(openCall(target), archive, onBytes);
      });
      return imageResponse(imageId, type === 'oci' ? manifestDigest : imageId, names);
    }
    default:
      return unreachable(type);
  }
}

/**
 * Returns the exporter response for an image. Clients can use `digest` as the image id, so for an image that is stored
 * but not pushed, `digest` is the image id.
 */
function imageResponse(imageId: string, digest: string, names: readonly string[]): Response {
  return {
    'containerimage.digest': digest,
    'containerimage.config.digest': imageId,
    ...(names.length > 0 && { 'image.name': names.join(',') }),
  };
}

/** Pushes every name with the client's credentials. Returns the registry's digest and descriptor. */
async function pushAll(
  deps: ExportsDeps,
  { names, pushByDigest: byDigest, isInsecure }: Output,
  { session, onEvent, signal }: Target,
): Promise<Response> {
  const client = deps.inputs.client(session);
  const steps = { onEvent, digest: sha256, clock: deps.clock };
  let response: Response = {};
  try {
    for (const name of names) {
      const pushed = await internalStep(steps, `pushing ${name}`, 'layers', async (onBytes) => {
        const auth = await client.secrets.credentials(parseReference(name).domain, signal);
        const sent = new Map<string, number>();
        return deps.images.push(name, {
          ...(auth && { auth }),
          byDigest,
          isInsecure,
          onProgress: ({ id = '', status, current }) => {
            if (status !== 'Pushing' || current === undefined) return;
            onBytes([...sent.set(id, current).values()].reduce((sum, bytes) => sum + bytes, 0));
          },
          signal,
        });
      }).catch((error: unknown) => {
        if (!isShoalError(error) || signal.aborted) throw error;
        throw new ShoalError(error.code, `failed to push ${name}: ${error.message}`, {
          cause: error,
        });
      });
      deps.events.publish({ type: 'image', action: 'push', actorId: name, attributes: { name } });
      const { mediaType, digest, sizeBytes: size } = pushed;
      const descriptor = Buffer.from(JSON.stringify({ mediaType, digest, size }));
      response = {
        'containerimage.digest': digest,
        'containerimage.descriptor': descriptor.toString('base64'),
      };
    }
    return response;
  } finally {
    await client.close();
  }
}

function openCall({ session, index, signal }: Target): ReturnType<Session['call']> {
  if (!session.offers(FILE_SEND))
    throw notSupported('exporting to a client that does not accept files');
  const metadata = [['buildkit-attachable-exporter-id', String(index)]] as const;
  return session.call(FILE_SEND, { metadata, signal });
}

function withProgress<T>(
  { clock }: ExportsDeps,
  { onEvent }: Target,
  what: string,
  work: (onBytes: (bytes: number) => void) => Promise<T>,
): Promise<T> {
  return internalStep(
    { onEvent, digest: sha256, clock },
    `exporting to client ${what}`,
    what,
    (onBytes) => {
      let sum = 0;
      return work((bytes) => {
        sum += bytes;
      }).finally(() => onBytes(sum));
    },
  );
}

async function sendBytes(
  call: ReturnType<Session['call']>,
  source: AsyncIterable<Uint8Array>,
  onBytes: (bytes: number) => void,
): Promise<void> {
  for await (const chunk of source) {
    for (let at = 0; at < chunk.length; at += CHUNK_BYTES) {
      const data = Buffer.from(chunk.subarray(at, at + CHUNK_BYTES));
      await call.send(BytesMessage.encode({ data }).finish());
    }
    onBytes(chunk.length);
  }
  call.end();
  // The client ends the call when it has written the whole archive.
  for await (const _ of call.messages);
}
