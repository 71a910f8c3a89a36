import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import {
  BlobRequest,
  ContentService,
  InfoResponse,
  ReadRequest,
  ReadResponse,
  WriteAction,
  WriteRequest,
  WriteResponse,
} from '../../../../shared/gen/containerd/content.ts';
import { sha256 } from '../../../image/io/digest.ts';
import { documentFrom } from '../../../image/io/loose-layers.ts';
import { type Descriptor, mediaTypeOf } from '../../../image/manifest.ts';
import type {
  BlobData,
  BlobSource,
  BlobTarget,
  FetchedManifest,
  ImageSource,
} from '../../../image/source.ts';
import type { Session } from '../sessions.ts';

/** Metadata key that selects one of the client's content stores. */
const STORE = 'buildkit-attachable-store-id';
const CHUNK_BYTES = 1024 * 1024;

/** Accesses blobs in a directory on the client, which the client serves through containerd's content API. */
export class SessionBlobs implements ImageSource, BlobTarget {
  readonly #session: Session;
  readonly #directory: string;
  readonly #digest: string;

  /** `digest` identifies the root manifest. It is needed only for reading. */
  constructor(session: Session, directory: string, digest = '') {
    this.#session = session;
    this.#directory = directory;
    this.#digest = digest;
  }

  top(signal: AbortSignal): Promise<FetchedManifest> {
    return this.manifest(this.#digest, signal);
  }

  async manifest(digest: string, signal: AbortSignal): Promise<FetchedManifest> {
    const bytes = await documentFrom(this, digest, signal);
    return { descriptor: { mediaType: mediaTypeOf(bytes), digest, size: bytes.length }, bytes };
  }

  async blob(digest: string, offset: number, signal: AbortSignal): Promise<BlobData> {
    const call = this.#call(ContentService.read.path, signal);
    await call.send(ReadRequest.encode({ digest, offset, size: 0 }).finish());
    call.end();
    const data = async function* () {
      for await (const message of call.messages) yield ReadResponse.decode(message).data;
    };
    return { from: offset, data: data() };
  }

  async has(digest: string, signal: AbortSignal): Promise<boolean> {
    const call = this.#call(ContentService.info.path, signal);
    await call.send(BlobRequest.encode({ digest }).finish());
    call.end();
    try {
      for await (const message of call.messages) {
        if (InfoResponse.decode(message).info !== undefined) return true;
      }
    } catch (error) {
      if (!isShoalError(error, 'not-found')) throw error;
    }
    return false;
  }

  async upload(blob: Descriptor, { read, onOffset, signal }: BlobSource): Promise<boolean> {
    const { digest: expected, size: total } = blob;
    const call = this.#call(ContentService.write.path, signal);
    const answers = call.messages[Symbol.asyncIterator]();
    const base = { ref: `shoal-${expected}`, total, expected, labels: {} };
    /** Sends a message and waits for the client's response, so at most one message is in flight. */
    const send = async (action: WriteAction, offset: number, data: Uint8Array) => {
      const request = { ...base, action, offset, data: Buffer.from(data) };
      await call.send(WriteRequest.encode(request).finish());
      const answer = await answers.next();
      if (answer.done)
        throw new ShoalError('unavailable', 'the client closed the upload before it was complete');
      return WriteResponse.decode(answer.value);
    };
    const nothing = new Uint8Array(0);
    let { offset } = await send(WriteAction.STAT, 0, nothing);
    for await (const part of read(offset)) {
      for (let at = 0; at < part.length; at += CHUNK_BYTES) {
        const piece = part.subarray(at, at + CHUNK_BYTES);
        await send(WriteAction.WRITE, offset, piece);
        offset += piece.length;
      }
      onOffset(offset);
    }
    await send(WriteAction.COMMIT, offset, nothing);
    call.end();
    return false;
  }

  /** Uploads a manifest. `_name` is unused, because the client records the manifest in its own index. */
  async putManifest(
    _name: string,
    mediaType: string,
    bytes: Uint8Array,
    signal: AbortSignal,
  ): Promise<void> {
    const blob = { mediaType, digest: sha256(bytes), size: bytes.length };
    if (await this.has(blob.digest, signal)) return;
    const read = async function* (offset: number) {
      yield bytes.subarray(offset);
    };
    await this.upload(blob, { mountFrom: undefined, read, onOffset: () => undefined, signal });
  }

  #call(method: string, signal: AbortSignal): ReturnType<Session['call']> {
    if (!this.#session.offers(method)) {
      throw new ShoalError(
        'failed-precondition',
        `the client does not provide access to the directory ${this.#directory}`,
      );
    }
    return this.#session.call(method, { metadata: [[STORE, `local:${this.#directory}`]], signal });
  }
}
