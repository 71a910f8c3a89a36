import { constants } from 'node:fs';
import { lstat, open, readdir, readlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import type { WorkerRecord } from '../../../../shared/gen/buildkit/common.ts';
import {
  LLBBridgeService,
  type Result,
  type SolveRequest,
  type SolveResponse,
} from '../../../../shared/gen/buildkit/gateway.ts';
import { contextPath } from '../../../builder/context/io/context-path.ts';
import type { Builds } from '../builds.ts';
import { BUILDER_CAPABILITIES, GATEWAY_CAPABILITIES } from '../capabilities.ts';
import { goMode } from '../file-modes.ts';
import { writeStat } from '../packets.ts';
import { type CallContext, type Route, unary } from './grpc-service.ts';

/** Metadata key that identifies the build that a call belongs to. */
const BUILD_ID = 'buildkit-controlapi-buildid';
const MAX_READ_BYTES = 4 * 1024 * 1024;
const MAX_ENTRIES = 10_000;

/** Returns the routes of BuildKit's gateway API, which a client calls during its build. */
export function gatewayService(builds: Builds, worker: WorkerRecord): readonly Route[] {
  const refOf = ({ metadata }: CallContext) => {
    const ref = metadata(BUILD_ID);
    if (ref !== undefined) return ref;
    throw new ShoalError(
      'invalid-argument',
      `the request does not specify a build: ${BUILD_ID} is missing`,
    );
  };
  return [
    // Respond immediately. Clients time out a ping after 15 s, even if this host is busy.
    unary(LLBBridgeService.ping, async () => ({
      frontendCaps: GATEWAY_CAPABILITIES.map((id) => ({ id, enabled: true })),
      llbCaps: BUILDER_CAPABILITIES.map((id) => ({ id, enabled: true })),
      workers: [worker],
    })),
    unary(LLBBridgeService.solve, async (request, context) =>
      responseOf(request, await builds.solve(refOf(context), request, context.signal)),
    ),
    unary(LLBBridgeService.return, async (request, context) => {
      await builds.return(refOf(context), request, context.signal);
      return {};
    }),
    // Results are fully built before they are returned, so there is nothing left to evaluate.
    unary(LLBBridgeService.evaluate, async ({ ref }) => {
      if (ref !== '') builds.result(ref);
      return {};
    }),
    unary(LLBBridgeService.inputs, async (_, context) => ({
      definitions: await builds.inputs(refOf(context), context.signal),
    })),
    unary(LLBBridgeService.readFile, async ({ ref, path, range }) =>
      builds.result(ref).withRoot(async (root) => ({
        data: await readPart(await pathIn(root, path), range?.offset ?? 0, range?.length ?? 0),
      })),
    ),
    unary(LLBBridgeService.readDir, async ({ ref, path }) =>
      builds.result(ref).withRoot(async (root) => {
        const directory = await pathIn(root, path);
        const names = (await readdir(directory)).sort();
        if (names.length > MAX_ENTRIES) throw tooLargeError(path);
        return {
          entries: await Promise.all(names.map((name) => statOf(join(directory, name), name))),
        };
      }),
    ),
    unary(LLBBridgeService.statFile, async ({ ref, path }) =>
      builds.result(ref).withRoot(async (root) => {
        // Like lstat, do not follow a symlink in the last path component.
        const directory = await pathIn(root, dirname(join('/', path)));
        const name = join('/', path).split('/').at(-1) ?? '';
        return { stat: await statOf(join(directory, name), name || '/') };
      }),
    ),
  ];
}

/** Returns the result in the format that the client supports. */
function responseOf(request: SolveRequest, result: Result): SolveResponse {
  const id = result.result?.$case === 'ref' ? result.result.value.id : '';
  if (!request.allowResultReturn) return { ref: id, result: undefined };
  if (request.allowResultArrayRef || id === '') return { ref: '', result };
  return { ref: '', result: { ...result, result: { $case: 'plainRef', value: id } } };
}

async function pathIn(root: string, path: string): Promise<string> {
  const found = await contextPath(root, path);
  if (found === undefined) {
    throw new ShoalError('not-found', `open ${path}: no such file or directory`);
  }
  return found;
}

async function readPart(path: string, offset: number, length: number): Promise<Buffer> {
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    const stat = await file.stat();
    if (!stat.isFile()) throw new ShoalError('invalid-argument', 'not a regular file');
    const wanted = Math.min(length || Number.POSITIVE_INFINITY, Math.max(0, stat.size - offset));
    if (wanted > MAX_READ_BYTES) throw tooLargeError('the file');
    const { buffer, bytesRead } = await file.read(Buffer.alloc(wanted), 0, wanted, offset);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}

async function statOf(file: string, name: string): Promise<Buffer> {
  const { mode, uid, gid, size, mtimeMs } = await lstat(file);
  const linkname = (mode & constants.S_IFMT) === constants.S_IFLNK ? await readlink(file) : '';
  const modTimeNs = Math.floor(mtimeMs) * 1_000_000;
  return writeStat({ path: name, mode: goMode(mode), uid, gid, size, modTimeNs, linkname });
}

function tooLargeError(what: string): ShoalError {
  return new ShoalError('resource-exhausted', `${what} is too large to be read in one message`);
}
