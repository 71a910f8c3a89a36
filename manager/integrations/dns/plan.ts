// Decides what happens to the records of one host name.

import { canonicalIp } from '../../../shared/model/node/public-addresses.ts';
import { ADDRESS_TYPES, type AddressType, type Records } from './provider.ts';

export type NameFacts = Readonly<{
  host: string;
  present: Records;
  /** `DnsName.origin`. */
  origin: string;
  isAdopting: boolean;
  /** Whether the records were written with other settings, such as another TTL. */
  isOutdated: boolean;
  /** The addresses to publish. It is not empty. */
  wanted: readonly string[];
  /** All addresses that the cluster has, or that it can have published. */
  own: readonly string[];
}>;

export type Write = Readonly<{ type: AddressType; values: readonly string[] }>;

/** `origin` has to be stored before the writes. It is empty if the records are someone else's. */
export type NamePlan = Readonly<{ origin: string; writes: readonly Write[]; problem: string }>;

export function planName(facts: NameFacts): NamePlan {
  const { host, present, isAdopting, wanted, own } = facts;
  const refused = (problem: string) => ({ origin: '', writes: [], problem });
  // An alias usually points at a name that is kept. `stale-names.ts` finds one that leads to a lost node.
  if (present.isAlias) return refused('');
  const valuesOf = (type: AddressType) => present[type].map((text) => canonicalIp(text) ?? text);
  const values = ADDRESS_TYPES.flatMap(valuesOf);
  const foreign = values.find((value) => facts.origin === '' || !own.includes(value));
  if (foreign !== undefined && !isAdopting)
    return refused(
      `Shoal has not written its address ${foreign}. To replace its records, run "shoal dns adopt '${host}'"`,
    );
  const writes = ADDRESS_TYPES.flatMap((type) => {
    const [before, after] = [valuesOf(type), wanted.filter((one) => typeOf(one) === type)];
    const isSame = before.toSorted().join() === after.toSorted().join();
    return isSame && (after.length === 0 || !facts.isOutdated) ? [] : { type, values: after };
  });
  return {
    origin: foreign === undefined ? facts.origin || 'created' : 'adopted',
    // A type loses its last address only after the other type has one.
    writes: writes.sort((a, b) => b.values.length - a.values.length),
    problem: '',
  };
}

export function typeOf(address: string): AddressType {
  return address.includes(':') ? 'AAAA' : 'A';
}
