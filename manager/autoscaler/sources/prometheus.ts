import { ShoalError } from '../../../shared/errors.ts';
import { asObject } from '../../../shared/json/fields.ts';

/**
 * Extracts the value from an instant query's response (Prometheus HTTP API, `/api/v1/query`). It accepts a scalar or a
 * one-element vector, and treats an empty vector as 0. Otherwise it throws ShoalError `failed-precondition`, with the
 * server's message if the query was rejected.
 */
export function valueOfResponse(answer: unknown): number {
  const body = asObject(answer);
  if (body.status !== 'success') {
    const message = body.error;
    throw refused(
      typeof message === 'string'
        ? `the query failed: ${message}`
        : 'the response is not a valid Prometheus response',
    );
  }
  const data = asObject(body.data);
  const result: unknown = data.result;
  if (data.resultType === 'scalar') return sampleValue(result);
  if (data.resultType !== 'vector' || !Array.isArray(result)) {
    throw refused(`the query returned a ${String(data.resultType)}: expected a single value`);
  }
  if (result.length === 0) return 0;
  if (result.length > 1) {
    throw refused(
      `the query returned ${result.length} series: aggregate them into one, for example with sum()`,
    );
  }
  return sampleValue(asObject(result[0]).value);
}

/** Returns the request path of an instant query. `basePath` supports servers behind a path prefix. */
export function queryPath(basePath: string, query: string, timeoutMs: number): string {
  const parameters = new URLSearchParams({ query, timeout: `${timeoutMs}ms` });
  return `${basePath.replace(/\/+$/, '')}/api/v1/query?${parameters}`;
}

/** Parses a sample of the form `[time, "value"]`. */
function sampleValue(sample: unknown): number {
  const text: unknown = Array.isArray(sample) ? sample[1] : undefined;
  if (typeof text !== 'string' || text.trim() === '')
    throw refused('the response is not a valid Prometheus response');
  const value = Number(text);
  if (!Number.isFinite(value)) throw refused(`the query returned ${text}`);
  return value;
}

function refused(message: string): ShoalError {
  return new ShoalError('failed-precondition', message);
}
