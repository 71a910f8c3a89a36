import { ShoalError } from '../../../../shared/errors.ts';
import type {
  HttpMetric,
  PrometheusMetric,
  SourceAuth,
} from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { addressOf, parseHttpUrl } from '../../../../shared/net/address.ts';
import type { Credentials } from '../../../integrations/outbound/credentials.ts';
import type { Dialer } from '../../../integrations/outbound/io/dialer.ts';
import {
  authorizationHeader,
  HttpConnection,
  statusError,
} from '../../../integrations/outbound/io/http.ts';
import { numberAt, parseJsonPath } from '../../../model/services/json-path.ts';
import type { Connections } from '../connections.ts';
import { READ_TIMEOUT_MS } from '../intervals.ts';
import type { Source } from '../poller.ts';
import { queryPath, valueOfResponse } from '../prometheus.ts';
import { poolKey } from './pool-key.ts';

/** Maximum response size. Valid responses are small, and an endless one must not exhaust the leader's memory. */
const MAX_RESPONSE_BYTES = 1024 * 1024;

/** Returns a source that reads a number from a JSON document. */
export function httpSource(
  { url, path, auth }: HttpMetric,
  dialer: Dialer,
  connections: Connections<HttpConnection>,
): Source {
  return jsonSource(url, auth, dialer, connections, (parsed) => {
    const steps = parseJsonPath(path);
    return {
      target: `${parsed.pathname}${parsed.search}`,
      okStatus: [200],
      toValue: (document) => numberAt(document, steps),
    };
  });
}

/** Returns a source that reads the value of a Prometheus query. */
export function prometheusSource(
  { url, query, auth }: PrometheusMetric,
  dialer: Dialer,
  connections: Connections<HttpConnection>,
): Source {
  return jsonSource(url, auth, dialer, connections, ({ pathname }) => ({
    target: queryPath(pathname, query, READ_TIMEOUT_MS),
    // Prometheus reports query errors as JSON with these status codes.
    okStatus: [200, 400, 422, 503],
    toValue: valueOfResponse,
  }));
}

type Query = Readonly<{
  /** Path and query string of the request. */
  target: string;
  /** Status codes whose response body is passed to `toValue`. */
  okStatus: readonly number[];
  toValue: (document: unknown) => number;
}>;

function jsonSource(
  url: string,
  auth: SourceAuth | undefined,
  dialer: Dialer,
  connections: Connections<HttpConnection>,
  queryOf: (url: URL) => Query,
): Source {
  const lease = connections.lease();
  return {
    kind: 'gauge',
    where: URL.canParse(url) ? new URL(url).host : 'http',
    close: () => lease.close(),
    async read(signal) {
      const parsed = parseHttpUrl(url);
      const { target, okStatus, toValue } = queryOf(parsed);
      const address = addressOf(parsed);
      let credentials: Credentials | undefined;
      try {
        const known = dialer.credentials(auth);
        credentials = known;
        const dial = await dialer.resolve(address);
        const isTls = parsed.protocol === 'https:';
        const id = poolKey(dial, isTls, ...Object.values(known));
        const connection = await lease.use(id, async () => new HttpConnection(isTls, dial, known));
        const headers = {
          host: parsed.host,
          accept: 'application/json',
          'user-agent': 'shoal-autoscaler',
          ...authorizationHeader(known),
        };
        const { status, text } = await connection.get(target, headers, MAX_RESPONSE_BYTES, signal);
        if (!okStatus.includes(status)) throw statusError(status, adviceFor(status));
        return toValue(parseJson(text, status));
      } catch (error) {
        throw dialer.errorFor(error, address, credentials);
      }
    },
  };
}

function adviceFor(status: number): string {
  if (status === 401 || status === 403) return ': set a secret with the credentials';
  return status >= 300 && status < 400 ? ': redirects are not followed, so use the final URL' : '';
}

function parseJson(text: string, status: number): unknown {
  try {
    return JSON.parse(text);
  } catch {
    const suffix = status === 200 ? '' : ` (status ${status})`;
    throw new ShoalError('failed-precondition', `the response is not valid JSON${suffix}`);
  }
}
