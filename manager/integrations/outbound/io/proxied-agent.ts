import type { Agent } from 'node:http';
import { CONNECT_LIMITS, openConnection } from '../../../../shared/io/connect.ts';
import { createAgent } from '../../../../shared/io/http-request.ts';
import { type ProxySettings, proxyFor } from '../../../../shared/model/network/http-proxy.ts';
import { tlsOptions } from './tls.ts';

const KEEP_ALIVE_MS = 2_000;

/** Returns an HTTPS agent that connects through the host's proxy if it has one. Without `caPem`, it trusts the system's roots. */
export function proxiedAgent(caPem: string, proxies: ProxySettings): Agent {
  const agent = createAgent(true, { keepAlive: true, timeout: KEEP_ALIVE_MS });
  const connect = async (host: string, port: number) => {
    const proxy = proxyFor(
      new URL(`https://${host.includes(':') ? `[${host}]` : host}:${port}`),
      proxies,
    );
    // Do not quote the proxy URL, because it can contain a password.
    if (proxy !== undefined && !URL.canParse(proxy))
      throw new Error('the proxy address is not a valid URL');
    const tls = tlsOptions(host, { ca: caPem, certificate: '' });
    const via = proxy === undefined ? undefined : new URL(proxy);
    return openConnection({ host, port, secure: true }, via, tls, CONNECT_LIMITS);
  };
  agent.createConnection = ({ host, port }, callback) => {
    const done = callback as (error: Error | null, socket?: unknown) => void;
    connect(host ?? '', Number(port)).then((socket) => done(null, socket), done);
    return undefined;
  };
  return agent;
}
