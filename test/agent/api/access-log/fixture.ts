import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import type { ExecutionContext } from 'ava';
import {
  AccessLog,
  type AccessLogOptions,
} from '../../../../agent/api/access-log/io/access-log.ts';
import type { AccessQuery } from '../../../../agent/api/access-log/query.ts';
import type { AccessRecord } from '../../../../agent/api/access-log/records.ts';
import type { NodeAccessLog } from '../../../../agent/api/access-log/routes.ts';
import { HttpIngressSettings } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { silentLog } from '../../../../shared/log.ts';

export const LOGGING = HttpIngressSettings.fromPartial({ accessLog: true });

export function queryOf(fields: Partial<AccessQuery> = {}): AccessQuery {
  const everything = { filters: {}, serviceIds: undefined, after: '', until: '' };
  return { ...everything, tail: undefined, follow: false, ...fields };
}

export async function readAll(
  log: NodeAccessLog,
  fields?: Partial<AccessQuery>,
): Promise<AccessRecord[]> {
  return (await Array.fromAsync(log.read(queryOf(fields), new AbortController().signal))).flat();
}

export function temporaryDirectory(t: ExecutionContext): string {
  const directory = mkdtempSync(`${tmpdir()}/shoal-access-`);
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Opens the access log of a proxy whose launcher writes to `directory`. */
export function openAccessLog(
  t: ExecutionContext,
  directory: string,
  options: Partial<AccessLogOptions> = {},
): AccessLog {
  const log = new AccessLog({
    directory: `${directory}/access-log`,
    proxyLog: `${directory}/proxy.log`,
    hostname: 'h1',
    forwarders: { follow: () => undefined, release: async () => undefined },
    defaults: { logDriver: 'json-file', logOptions: {} },
    clock: systemClock,
    log: silentLog,
    ...options,
  });
  t.teardown(() => log.close());
  return log;
}

type Sent = Readonly<{
  service?: string;
  status?: number;
  atMs?: number;
  query?: string;
  referer?: string;
  userAgent?: string;
}>;

/** Returns the line that HAProxy prints for a request. */
export function requestLine(sequence: number, path: string, sent: Sent = {}): string {
  const {
    service,
    status = 200,
    atMs = Date.now(),
    query = '',
    referer = '',
    userAgent = '',
  } = sent;
  const text = ['GET', 'a.test', path, query, userAgent, referer, '1.1'].map(btoa).join(',');
  const owner = service === undefined ? '-' : `${service}/default`;
  const time = atMs * 1000;
  return `request1 7 http ${sequence} ${time} ${owner} b0 10.0.0.2 192.0.2.7 - - ${status} -- 3 2 0 80 120 - - - ${text} ${time}\n`;
}

/** A node with a running access log. `request` adds a line as its proxy would. */
export function loggingNode(t: ExecutionContext, options: Partial<AccessLogOptions> = {}) {
  const directory = temporaryDirectory(t);
  const spool = `${directory}/proxy.log.requests`;
  let sequence = 0;
  const node = {
    directory,
    spool,
    log: openAccessLog(t, directory, options),
    request: (path: string, sent?: Sent) =>
      appendFileSync(spool, requestLine(sequence++, path, sent)),
    lose(count: number) {
      sequence += count;
    },
    /** Replaces the log, as a restart of shoald does. */
    async restart(whileDown: () => void) {
      await node.log.close();
      whileDown();
      node.log = openAccessLog(t, directory, options);
      node.log.update({ settings: LOGGING, services: new Map() });
    },
  };
  node.log.update({ settings: LOGGING, services: new Map() });
  return node;
}
