import { jsonFields } from '../../../../shared/json/fields.ts';
import type { Log } from '../../../../shared/log.ts';
import { jsonProgram } from '../../outbound/io/operator-program.ts';
import type { AddressProvider } from '../provider.ts';

/** Some providers need a minute to route an address. */
const TIMEOUT_MS = 120_000;

/** Returns a provider that runs the operator's program with the actions `get` and `assign`. */
export function programAddress(address: string, path: string, log: Log): AddressProvider {
  const run = jsonProgram('address program', path, log, TIMEOUT_MS);
  return {
    async get(signal) {
      const { node } = jsonFields(await run('get', { address }, signal));
      if (typeof node === 'string') return node;
      throw new Error('for "get", the address program must print JSON with the string "node"');
    },
    async assign({ id, nodeAddress }, signal) {
      await run('assign', { address, node: id, nodeAddress }, signal);
    },
  };
}
