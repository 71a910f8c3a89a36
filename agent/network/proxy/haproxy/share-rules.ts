import { reject } from './rule-syntax.ts';

/** The maximum number of file descriptors that HAProxy uses. The host's limit can be lower. */
export const MAX_FILES = 131_072;

/**
 * Keeps the requests of one slow route from using up all connections. A route can use half of them, and only a small share
 * once the proxy is nearly full.
 */
export function shareRule(files: number): string {
  // HAProxy accepts one client for every two descriptors.
  const above = (share: number) => `gt ${Math.floor((files / 2) * share)}`;
  const isCrowded = `{ fe_conn(http),set-var(txn.clients) -m found } { fe_conn(https),add(txn.clients) -m int ${above(3 / 4)} }`;
  return `${reject(503, 'The service has too many requests in progress.')} if { be_conn ${above(1 / 64)} } ${isCrowded} || { be_conn ${above(1 / 2)} }`;
}
