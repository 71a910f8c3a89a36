import type { RequestLine } from '../../network/proxy/haproxy/access-log.ts';
import { CLIENT_LEFT } from '../../network/proxy/haproxy/response-rules.ts';

/** By HAProxy's termination state, whose letters name the side that failed and the stage of the request. */
const STATES: Readonly<Record<string, string>> = {
  CR: 'the client disconnected before its request was complete',
  cR: 'the client did not send its request in time',
  CQ: 'the client disconnected before a task received the request',
  CC: 'the client disconnected before a task received the request',
  CH: 'the client disconnected before the task responded',
  cH: 'the client stopped sending the request body',
  CD: 'the client disconnected during the transfer',
  CL: 'the client disconnected during the transfer',
  cD: 'the client stalled during the transfer',
  cL: 'the client stalled during the transfer',
  SC: 'the task refused the connection or is unreachable',
  sC: 'the task did not accept the connection in time',
  sQ: 'the request waited too long in the queue',
  SH: 'the task closed the connection without a complete response',
  sH: "the task did not respond within the route's timeout",
  SD: 'the task closed the connection during the transfer',
  SL: 'the task closed the connection during the transfer',
  sD: 'the task stalled during the transfer',
  sL: 'the task stalled during the transfer',
  PH: 'the task sent an invalid response',
  PD: 'the body of the request or the response is malformed',
};

const NO_RESPONSE: Readonly<Record<string, string>> = { 502: 'SH', 504: 'sH' };

/** By the first letter of the other termination states. */
const CAUSES: Readonly<Record<string, string>> = {
  R: 'the proxy ran out of memory, sockets or ports',
  I: 'the proxy had an internal error',
  K: 'the proxy closed the connection',
  D: 'the task was removed',
};

/** By the status of the proxy's own response. */
const REJECTIONS: Readonly<Record<string, string>> = {
  400: 'the request is malformed, or its path is ambiguous',
  401: 'the credentials are missing or wrong',
  403: 'the route does not allow this client',
  404: 'no route matches this host name and path',
  408: 'the client did not send its request in time',
  411: 'the route limits request bodies, and the request has no Content-Length',
  413: 'the request body is too large',
  414: 'the URL is too long',
  429: 'the client sent too many requests or failed logins',
  431: 'the request headers are too large',
  [CLIENT_LEFT]: 'the client disconnected before a task received the request',
  503: 'the route has too many requests in progress',
};

/** Returns why a request failed or was rejected. Returns an empty string for a complete response of a task, and for a route's redirect. */
export function failureOf(line: RequestLine): string {
  const { state, status, server, method, connectionError, authError, path } = line;
  if (method === '' && /SSL|PROXY/.test(connectionError)) {
    const isTls = connectionError.includes('SSL');
    return isTls
      ? 'the TLS handshake failed: the host name has no certificate, or the client rejected the certificate or the protocol'
      : 'the load balancer sent no valid PROXY protocol header';
  }
  if (state === '--') return '';
  if (line.backend.startsWith('relay')) return 'the proxy could not reach its new worker';
  if (authError === 'unavailable') return 'the authentication service is unavailable';
  if (authError === 'denied') return 'the authentication service did not admit the request';
  if (state === 'SC' && server === '') return 'the service has no task that is ready';
  // Only the queue denies a request with this status. The other rules return a response, which has the state LR.
  if (state === 'PR' && status === '503')
    return 'the tasks are overloaded, so the queue rejected the request';
  // A Lua action responds if a task sends no response, so HAProxy reports a local response.
  const cause = state === 'LH' ? (NO_RESPONSE[status] ?? state) : state;
  const known = STATES[cause] ?? CAUSES[state.charAt(0)];
  if (known !== undefined) return known;
  if (/^[23]/.test(status) && /^[LP]/.test(state)) return '';
  if (status === '404' && path.startsWith('/.well-known/acme-challenge/')) {
    return 'no such ACME challenge is pending';
  }
  if (/^[LP]/.test(state)) return REJECTIONS[status] ?? 'the proxy rejected the request';
  return `the request ended abnormally (HAProxy's termination state ${state})`;
}
