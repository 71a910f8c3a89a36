import { NO_PROXIES } from '../../../../shared/model/network/http-proxy.ts';
import type { ManagerStart } from '../../../../shared/process/manager-start.ts';
import type { LeaderDeps } from '../../../model/loop/loop.ts';
import { apiTokenOf } from '../../../model/routes/dns-credentials.ts';
import { HETZNER_API } from '../../dns/io/hetzner.ts';
import { proxiedAgent } from '../../outbound/io/proxied-agent.ts';
import type { OpenAddressProvider } from '../provider.ts';
import { DIGITALOCEAN_API, digitalOceanAddress, hetznerAddress } from './clouds.ts';
import { programAddress } from './program.ts';

export function addressProviderOpener(
  { store, clock, log }: LeaderDeps,
  { addressProgram, proxies = NO_PROXIES }: Pick<ManagerStart, 'addressProgram' | 'proxies'>,
): OpenAddressProvider {
  return ({ address, provider, secret }) => {
    if (provider === 'program') {
      if (addressProgram !== undefined) return programAddress(address, addressProgram, log);
      throw new Error(
        'address-program is not configured on the leader: set it in the shoald.yaml of each manager',
      );
    }
    const token = apiTokenOf(store, { secret }, `address ${address}`);
    const api = { token, agent: proxiedAgent('', proxies), clock };
    return provider === 'hetzner'
      ? hetznerAddress(address, { ...api, base: HETZNER_API })
      : digitalOceanAddress(address, { ...api, base: DIGITALOCEAN_API });
  };
}
