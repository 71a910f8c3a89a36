import type { Clock } from '../../../../shared/clock.ts';
import { BytesMessage } from '../../../../shared/gen/buildkit/common.ts';
import type { Exporter } from '../../../../shared/gen/buildkit/control.ts';
import type { Built } from '../../../build/types.ts';
import type { FileTool } from '../../../file-tool/io/file-tool.ts';
import { sha256 } from '../../../image/io/digest.ts';
import type { Images } from '../../../image/types.ts';
import { notSupported } from '../../http.ts';
import type { BuildsDeps } from '../builds.ts';
import { internalStep } from '../internal-step.ts';
import type { Session } from '../sessions.ts';
import { sendTree } from './send-tree.ts';

const FILE_SEND = '/moby.filesync.v1.FileSend/DiffCopy';
/** Of a message with a piece of an archive. */
const PIECE_BYTES = 1024 * 1024;

export type ExportsDeps = Readonly<{ images: Images; tool: FileTool; clock: Clock }>;
type Target = Parameters<BuildsDeps['export']>[2];

/** `-o`: an image of this host, or files that go to the client. */
export async function exportResult(
  deps: ExportsDeps,
  built: Built,
  { type, attrs }: Exporter,
  target: Target,
): Promise<Readonly<Record<string, string>>> {
  if (built.platform.includes(',') && type === 'docker') {
    throw notSupported('several platforms in an output type=docker: use type=oci');
  }
  const names = (attrs.name ?? '').split(',').filter((name) => name !== '');
  switch (type) {
    case 'moby':
    case 'image':
      return storeImage(built, names, target);
    case 'local':
      await shown(deps, target, 'directory', (onBytes) =>
        built.withRoot((root) => sendTree(openCall(target), root, onBytes)),
      );
      return {};
    case 'tar':
      await shown(deps, target, 'tarball', (onBytes) =>
        built.withRoot((root) => {
          const { output } = deps.tool.start(['export', root, 'all'], target.signal);
          return sendBytes(openCall(target), output, onBytes);
        }),
      );
      return {};
    case 'docker':
    case 'oci': {
      const told = await storeImage(built, [], target);
      const id = told['containerimage.config.digest'] ?? '';
      await shown(deps, target, 'tarball', (onBytes) => {
        const archive = deps.images.save([id], target.signal, names);
        return sendBytes(openCall(target), archive, onBytes);
      });
      return { ...told, ...(names.length > 0 && { 'image.name': names.join(',') }) };
    }
    default:
      throw notSupported(`the output type=${type}`);
  }
}

async function storeImage(
  built: Built,
  names: readonly string[],
  { onEvent, signal }: Target,
): Promise<Readonly<Record<string, string>>> {
  const { imageId } = await built.store(names, onEvent, signal);
  return {
    // Clients compare it with the image's id, which is the digest of its configuration here.
    'containerimage.digest': imageId,
    'containerimage.config.digest': imageId,
    ...(names.length > 0 && { 'image.name': names.join(',') }),
  };
}

function openCall({ session, index, signal }: Target): ReturnType<Session['call']> {
  if (!session.offers(FILE_SEND)) throw notSupported('output to a client that takes no files');
  const metadata = [['buildkit-attachable-exporter-id', String(index)]] as const;
  return session.call(FILE_SEND, { metadata, signal });
}

function shown<T>(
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
    for (let at = 0; at < chunk.length; at += PIECE_BYTES) {
      const data = Buffer.from(chunk.subarray(at, at + PIECE_BYTES));
      await call.send(BytesMessage.encode({ data }).finish());
    }
    onBytes(chunk.length);
  }
  call.end();
  // The client answers when it has written all.
  for await (const _ of call.messages);
}
