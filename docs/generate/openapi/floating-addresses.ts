import { floatingAddressJson } from '../../../agent/api/engine/routes/floating-addresses.ts';
import { ADDRESS_PROVIDERS } from '../../../shared/model/network/floating-address.ts';
import { DONE, returns, type Section } from './operation.ts';
import { array, fromCodec, ref } from './schema.ts';

export const FLOATING_ADDRESSES: Section = {
  name: 'Floating addresses',
  description: 'IP addresses that move to another node when their node is lost.',
  operations: {
    'GET /cluster/floating-addresses': {
      id: 'FloatingAddressList',
      summary: 'List the floating addresses and their holders',
      role: 'viewer',
      responses: returns(
        'The addresses, in the order in which they were added.',
        array(ref('FloatingAddress')),
      ),
    },
    'POST /cluster/floating-addresses': {
      id: 'FloatingAddressAdd',
      summary: 'Add an address, replace its settings, or end its suspension after a restore',
      role: 'admin',
      body: {
        schema: fromCodec(floatingAddressJson, {
          Address: 'An IPv4 or IPv6 address, without a prefix length.',
          Provider: `One of ${ADDRESS_PROVIDERS.join(', ')}. Empty for an address on the local network.`,
          Secret: "The name of the secret with the provider's API token.",
        }),
      },
      responses: DONE,
    },
    'DELETE /cluster/floating-addresses/{address}': {
      id: 'FloatingAddressDelete',
      summary: 'Remove an address from the nodes',
      role: 'admin',
      responses: DONE,
    },
  },
};
