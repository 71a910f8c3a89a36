import type { FloatingAddress } from '../../../shared/gen/shoal/v1/address.ts';

/** The destination of an address. `id` is the provider's ID of the server, or the node's host name for a program. */
export type Server = Readonly<{ id: string; nodeAddress: string }>;

/** Routes one floating address. Every call can be repeated. */
export interface AddressProvider {
  /** Returns the ID of the server to which the address leads, or an empty string if there is none. */
  get(signal: AbortSignal): Promise<string>;
  /** Resolves when the provider reports that the assignment has finished. */
  assign(server: Server, signal: AbortSignal): Promise<void>;
}

/** Throws if the address's provider cannot be used on this manager. */
export type OpenAddressProvider = (address: FloatingAddress) => AddressProvider;
