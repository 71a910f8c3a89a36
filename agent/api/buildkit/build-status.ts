import { isShoalError, messageOf } from '../../../shared/errors.ts';
import { RpcStatus } from '../../../shared/gen/buildkit/common.ts';
import { toStatus } from '../../../shared/rpc/status.ts';
import { BuildError } from '../../builder/errors.ts';

/** Type URL by which BuildKit clients recognize a source location. The `+json` suffix means that the value is JSON. */
const SOURCE_TYPE = 'github.com/moby/buildkit/errdefs.Source+json';
/** Number of context lines that are included before and after the failing lines. */
const CONTEXT_LINES = 8;
const MAX_SOURCE_BYTES = 16 * 1024;
const UNKNOWN = 2;

/**
 * Converts an error to the gRPC status for a BuildKit client, including the Dockerfile excerpt that the client
 * displays.
 */
export function buildStatus(error: unknown): RpcStatus {
  const details = error instanceof BuildError ? sourceOf(error) : [];
  // Use the gRPC code UNKNOWN where possible. For any other code, clients put the code's name in front of the message.
  const code = isShoalError(error, 'cancelled') ? toStatus(error).code : UNKNOWN;
  return { code, message: buildkitMessage(error), details };
}

/** Encodes a status for the `grpc-status-details-bin` metadata. */
export function statusDetails(status: RpcStatus): Buffer {
  return Buffer.from(RpcStatus.encode(status).finish());
}

/** Returns the error message in BuildKit's wording, which users and scripts recognize. */
function buildkitMessage(error: unknown): string {
  if (error instanceof BuildError && error.command !== undefined && error.exitCode !== undefined) {
    return `process "${error.command}" did not complete successfully: exit code: ${error.exitCode}`;
  }
  return messageOf(error);
}

function sourceOf({ source }: BuildError): RpcStatus['details'] {
  const { name, content, firstLine, lastLine } = source;
  const isNear = (line: number) =>
    line >= firstLine - CONTEXT_LINES && line <= lastLine + CONTEXT_LINES;
  // Blank the Dockerfile lines that are far from the error, to keep the gRPC status small while preserving line
  // numbers.
  const text = content.split('\n').map((line, i) => (isNear(i + 1) ? line : ''));
  const value = JSON.stringify({
    info: { filename: name, data: Buffer.from(text.join('\n')).toString('base64') },
    ranges: [{ start: { line: firstLine }, end: { line: lastLine } }],
  });
  return value.length > MAX_SOURCE_BYTES
    ? []
    : [{ typeUrl: SOURCE_TYPE, value: Buffer.from(value) }];
}
