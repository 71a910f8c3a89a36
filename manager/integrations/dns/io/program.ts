import { jsonFields } from '../../../../shared/json/fields.ts';
import type { Log } from '../../../../shared/log.ts';
import { canonicalIp } from '../../../../shared/model/node/public-addresses.ts';
import { jsonProgram } from '../../outbound/io/operator-program.ts';
import type { NameProvider } from '../provider.ts';

const TIMEOUT_MS = 60_000;

/** Returns a provider that runs the operator's program with the actions `get` and `set`. */
export function programProvider(path: string, ttl: number, log: Log): NameProvider {
  const run = jsonProgram('DNS program', path, log, TIMEOUT_MS);
  return {
    async read({ zone, host }, signal) {
      const { A, AAAA, CNAME } = jsonFields(await run('get', { zone, name: host }, signal));
      if (isAddressList(A) && isAddressList(AAAA)) return { A, AAAA, isAlias: Boolean(CNAME) };
      throw new Error(
        'for "get", the DNS program must print JSON with the address lists A and AAAA',
      );
    },
    async write({ zone, host }, type, values, signal) {
      await run('set', { zone, name: host, type, values, ttl }, signal);
    },
  };
}

function isAddressList(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((one) => typeof one === 'string' && canonicalIp(one));
}
