import { StatusResponse } from '../../../../shared/gen/buildkit/control.ts';
import { joinParts, splitParts } from './parts.ts';
import type { SecretRedactor } from './secret-redactor.ts';

type Vertex = StatusResponse['vertexes'][number];

/** A build's complete progress log, prepared for storage. */
export type StoredLog = Readonly<{
  /** Length-prefixed progress messages. */
  bytes: Buffer;
  /** Final state of each step, keyed by digest. */
  steps: ReadonlyMap<string, Vertex>;
  warnings: number;
}>;

/** Prepares a log for storage. Redacts secrets by modifying `responses` in place. */
export function storedLog(
  responses: readonly StatusResponse[],
  secrets: SecretRedactor,
): StoredLog {
  const output = new Map<string, Uint8Array[]>();
  const steps = new Map<string, Vertex>();
  let warnings = 0;
  for (const response of responses) {
    warnings += response.warnings.length;
    for (const vertex of response.vertexes) {
      vertex.name = secrets.hide(vertex.name);
      vertex.error = secrets.hide(vertex.error);
      const before = steps.get(vertex.digest);
      steps.set(vertex.digest, { ...vertex, cached: vertex.cached || (before?.cached ?? false) });
    }
    for (const { vertex, stream, msg } of response.logs) {
      const key = `${stream} ${vertex}`;
      const pieces = output.get(key) ?? [];
      output.set(key, pieces);
      pieces.push(msg);
    }
  }
  for (const pieces of output.values()) secrets.redact(pieces);
  const parts = responses.map((response) => StatusResponse.encode(response).finish());
  return { bytes: joinParts(parts), steps, warnings };
}

/** Decodes the messages of a stored log. */
export function* readLog(bytes: Buffer): Generator<StatusResponse> {
  for (const part of splitParts(bytes)) yield StatusResponse.decode(part);
}
