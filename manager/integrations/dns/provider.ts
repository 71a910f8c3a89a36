import type { DnsSettings } from '../../../shared/gen/shoal/v1/dns.ts';

export const ADDRESS_TYPES = ['A', 'AAAA'] as const;
export type AddressType = (typeof ADDRESS_TYPES)[number];

/** A host name without a trailing dot, and the zone that has it. */
export type Name = Readonly<{ zone: string; host: string }>;

/** The records of exactly one name. What a wildcard would answer for it does not count. */
export type Records = Readonly<Record<AddressType, readonly string[]> & { isAlias: boolean }>;

/** Every call can be repeated. */
export interface DnsProvider {
  read(name: Name, signal: AbortSignal): Promise<Records>;
  /** Replaces the records of one type. The name never lacks both the old and the new addresses. */
  write(
    name: Name,
    type: AddressType,
    values: readonly string[],
    signal: AbortSignal,
  ): Promise<void>;
  /** Adds or removes one TXT value. A program has its own actions for that. */
  changeText?(name: Name, value: string, isAdded: boolean, signal: AbortSignal): Promise<void>;
}

/** Throws if the settings cannot be used on this manager. */
export type OpenDns = (settings: DnsSettings) => DnsProvider;

/** The provider accepts no request for a while. */
export class ThrottledError extends Error {
  readonly retryAfterMs: number;

  constructor(message: string, retryAfterMs: number) {
    super(message);
    this.retryAfterMs = retryAfterMs;
  }
}
